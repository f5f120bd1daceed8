import { Latch, type Signal } from './latch.js'
import { idle, now } from './time.js'

const maxRequests = 16
const patience = 5000, checkEvery = 100

/**
 * Limits the requests that the calls of a process have in flight. Each needs a connection, and a burst of handshakes would
 * make them all time out, and delay the keepalives.
 */
export class Throttle {
  #active = 0
  readonly #waiting = new Set<Latch>()

  /** Waits in line, and resolves to whether the request may be sent. If so, the caller must call {@link leave}. */
  async enter(cancel: (Signal | undefined)[]): Promise<boolean> {
    if (this.#active < maxRequests) {
      this.#active++
      return true
    }
    const turn = new Latch()
    this.#waiting.add(turn)
    await idle(patience, turn, ...cancel)
    return !this.#waiting.delete(turn)
  }

  leave(): void {
    const [next] = this.#waiting
    if (next && this.#waiting.delete(next)) next.abort('its turn')
    else this.#active--
  }

  /** Delays a long poll while requests wait in line. It must not take a place, and its call may end before it is needed. */
  async giveWay(cancel: (Signal | undefined)[]): Promise<void> {
    const end = now() + patience
    while (this.#waiting.size > 0 && now() < end && !cancel.some(signal => signal?.aborted)) await idle(checkEvery, ...cancel)
  }
}
