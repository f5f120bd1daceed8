// The rules are those of the Go SDK's route.Gate.
import { Misrouted } from '../errors.js'
import { Latch, type Signal } from '../latch.js'
import type { Leadership } from '../leadership.js'
import { leaseOf, type Lease } from '../lease.js'
import { idle, onAbort, sleep } from '../time.js'

const early = 1000 // how long a call waits for a shard to open, because its caller may hear of the election first

/** One admitted call. Its shard is not handed over before `end`. */
export interface Call {
  lease: Lease
  /** Aborted with the lease. */
  signal: Signal
  end: () => void
}

/** The calls under one leadership. */
class Service {
  readonly #cut = new Latch()
  readonly #finished = new Latch()
  #calls = 0

  constructor(readonly leadership: Leadership) {
    onAbort(leadership.lost, () => { this.#cut.abort(leadership.lost.reason) })
  }

  begin(): Call {
    const part = this.leadership.part(this.#cut)
    let hasEnded = false
    this.#calls++
    const end = (): void => {
      if (hasEnded) return
      hasEnded = true
      part.stop('the call has ended')
      if (--this.#calls === 0 && this.leadership.stopped.aborted) this.#finished.abort('finished')
    }
    return { lease: leaseOf(part).lease, signal: part.stopped, end }
  }

  /** Resolves when the calls have ended. It tells them to stop once they have had their time. */
  async finish(linger: number): Promise<void> {
    if (this.#calls === 0) return
    await sleep(linger, this.#finished)
    this.#cut.abort(`the shard is being released, and its running calls have had ${linger} ms to finish`)
    await idle(Infinity, this.#finished)
  }
}

/** Admits calls only for the shards that this process leads and has opened. */
export class Gate {
  readonly #served = new Map<string, Service>()
  readonly #awaited = new Map<string, Latch>() // by scope; aborted when it is served
  #ended = 0 // the highest fence that is no longer served

  /** Admits calls until the leadership must stop, and resolves when all of them have ended. */
  async serve(leadership: Leadership, linger: number): Promise<void> {
    const { scope, fenceToken } = leadership.token, service = new Service(leadership)
    this.#served.set(scope, service)
    this.#awaited.get(scope)?.abort('served')
    this.#awaited.delete(scope)
    await idle(Infinity, leadership.stopped)
    this.#served.delete(scope)
    this.#ended = Math.max(this.#ended, fenceToken)
    await service.finish(linger)
  }

  serves(scope: string): boolean {
    return this.#served.get(scope)?.leadership.held() ?? false
  }

  /** Admits a call under a fence, or under any if that is 0. Otherwise it throws Misrouted. */
  enter(scope: string, fence = 0): Call {
    const service = this.#served.get(scope)
    if (service?.leadership.held() && [0, service.leadership.token.fenceToken].includes(fence)) return service.begin()
    throw new Misrouted(scope, fence)
  }

  /** Waits briefly if the leadership under a fence may be about to begin. Fences rise across all scopes. */
  async awaitOpening(scope: string, fence: number): Promise<void> {
    if (this.#served.has(scope) || fence <= this.#ended) return
    const opened = this.#awaited.get(scope) ?? new Latch()
    this.#awaited.set(scope, opened)
    await sleep(early, opened)
  }
}
