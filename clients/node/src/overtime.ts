// How long a call may outlast its timeout to finish its first try, a take that it has sent, or its release. It may do so only
// while the registry keeps answering (internal/network/overtime).
import type { Signal } from './latch.js'
import { now, roughlyNow, sleep } from './time.js'

/** How long a call waits for a pending request after its cancellation, or after its timeout if the registry is silent. */
export const lateBy = 250
/** The longest overtime, and the part of it in which a take may be sent. */
export const overtime = 5000, sendsWithin = 2000
/** How long the registry may take for its next answer. It is above a round trip of 300 ms, and below half a second. */
export const silence = 400

const askEvery = 25, askWithin = 100

/** Returns how long to wait for the answer to a last request, given how long an earlier request took. */
export function patienceAfter(took: number): number {
  return Math.min(Math.max(1.5 * took, lateBy), silence)
}

/** Knows whether the registry of a pool keeps answering. */
export class Contact {
  #until = 0
  #askAt = 0
  #staleAt = 0 // when the child's latest answer is too old to give up on, as after a stall of this process

  heard(remaining = silence): void {
    this.#until = Math.max(this.#until, roughlyNow() + remaining)
  }

  /** A node that cannot serve completes handshakes too, so each step shows only how far away the next answer is. */
  connected(took: number): void {
    this.heard(Math.min(3 * took, silence))
  }

  /**
   * Waits until `least`, and then while the registry keeps answering, but not beyond `limit`. In direct mode, `ask` gets the
   * remaining time from the child process, which alone sees the store.
   */
  async outwait(least: number, limit: number, ask: (() => Promise<number>) | undefined, ...signals: Signal[]): Promise<void> {
    await sleep(least - lateBy - now() + askEvery, ...signals)
    while (!signals.some(signal => signal.aborted)) {
      const left = Math.max(least, Math.min(this.#until, limit)) - now()
      if (left <= 0) {
        if (!ask || now() < this.#staleAt || now() >= limit) return
        this.#staleAt = Infinity
        this.heard(askWithin)
      }
      if (ask && now() >= this.#askAt) void this.#refresh(ask)
      await sleep(ask ? Math.min(left, askEvery) : left, ...signals)
    }
  }

  async #refresh(ask: () => Promise<number>): Promise<void> {
    const asked = now()
    this.#askAt = Infinity
    this.heard(await ask().catch(() => 0))
    this.#staleAt = asked + askWithin
    this.#askAt = now() + askEvery / 2
  }
}
