import type { Claim, Token } from './api.js'
import { LeaseEnded } from './errors.js'
import { Latch, type Signal } from './latch.js'
import type { Log } from './log.js'
import { settled, sleep } from './time.js'

/** One election of this process for one scope. The work sees it through a Lease. */
export class Leadership {
  readonly claim: Claim
  readonly #stopped = new Latch()
  readonly #revoked = new Latch()
  readonly #lost = new Latch()
  #controller: AbortController | undefined
  #over = false // another process may lead; during a handover, that is later than the order to stop

  constructor(readonly token: Token, private readonly leaseIsValid: () => boolean, public log: Log) {
    this.claim = { scope: token.scope, fenceToken: token.fenceToken }
  }

  /** Aborted when the work must stop. */
  get stopped(): Signal {
    return this.#stopped
  }

  /** The same for the work. Most work never asks for it. */
  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController()
      if (this.stopped.aborted) this.#controller.abort(this.stopped.reason)
    }
    return this.#controller.signal
  }

  /** Aborted when the lease or the cluster has ended the leadership. */
  get lost(): Signal {
    return this.#lost
  }

  /** Reads the clock, because a timer fires late after a pause or a blocked event loop (check-first). */
  held(): boolean {
    return this.leaseIsValid() && !this.stopped.aborted
  }

  stop(why: string): void {
    if (this.stopped.aborted) return
    this.#stopped.abort(new LeaseEnded(`this process must stop leading ${this.token.scope}: ${why}`))
    this.#controller?.abort(this.stopped.reason)
  }

  /** Stops the work because another process may lead now. It logs that once, unless the work has settled. */
  lose(why: string): void {
    const known = this.#over
    this.#over = true
    this.stop(why)
    this.#lost.abort(why)
    if (!known) this.log(`lost the lease of ${this.token.scope} under fencing token ${this.token.fenceToken}: ${why}`)
  }

  /** Stops the work, and has the scope released without waiting for it. */
  revoke(why: string): void {
    this.lose(why)
    this.#revoked.abort()
  }

  /** Resolves when the scope must be released (stop-first): to true if the work has settled, and to false if it is overdue. */
  async outlast(work: Promise<unknown>, grace: number): Promise<boolean> {
    const done = settled(work)
    await sleep(Infinity, done, this.stopped)
    await sleep(grace, done, this.#revoked)
    this.leaseIsValid() // after a pause, the work may settle before the lease's timer fires
    if (!done.aborted) this.lose('the work has not stopped in time; releasing the scope anyway')
    this.#over = true
    this.stop('the scope was released')
    return done.aborted
  }
}
