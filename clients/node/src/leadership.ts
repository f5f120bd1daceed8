import type { Claim, Grant, Token } from './api.js'
import { LeaseEnded } from './errors.js'
import { Latch, type Signal } from './latch.js'
import type { Log } from './log.js'
import { after, idle, onAbort, settled, sleep } from './time.js'

/** When work counts as stuck, from the order to stop or from a time limit. */
export const stuckAfter = 30_000

/** One election of this process for one scope. The work sees it through a Lease. */
export class Leadership {
  readonly claim: Claim
  /** Whether {@link fail} has stopped the work. */
  hasFailed = false
  readonly #stopped = new Latch()
  readonly #revoked = new Latch()
  readonly #lost = new Latch()
  readonly #exceeded = new Latch()
  #handover: Latch | undefined // a pending request; it is aborted when that is cancelled
  #controller: AbortController | undefined
  #opening = false // the registry waits for the report that the shard is open
  #reported = false
  #pacedRetry = false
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

  /** Throws LeaseEnded if another process may lead by now. A mere order to stop is not a loss. */
  checkNotLost(): void {
    this.leaseIsValid() // its timer may be late
    if (!this.lost.aborted) return
    throw new LeaseEnded(`lost the lease of ${this.token.scope} before the work ended: ${String(this.lost.reason)}; ` +
      'another process may have held the lock meanwhile, so check or repeat the work')
  }

  stop(why: string): void {
    if (this.stopped.aborted) return
    this.#stopped.abort(new LeaseEnded(`this process must stop leading ${this.token.scope}: ${why}`))
    this.#controller?.abort(this.stopped.reason)
  }

  /** Stops the work because it has used up its time limit. Without a grace, the scope is released {@link stuckAfter} later. */
  exceed(why: string): void {
    this.stop(why)
    this.#exceeded.abort()
  }

  /** Like {@link exceed}, but it counts as a failure of this process, unless the work was told to stop before. */
  fail(why: string): void {
    this.hasFailed ||= this.held()
    this.exceed(why)
  }

  /** Notes what the latest view says about the scope. */
  noteGrant({ handOver, opening = false, pacedRetry = false }: Grant): void {
    if (!handOver) this.#handover?.abort()
    this.#handover = handOver ? this.#handover ?? new Latch() : undefined
    this.#opening = opening
    this.#pacedRetry = pacedRetry
  }

  /** Notes that the shard is served from now on, and returns whether the registry waits for that report. */
  noteOpened(): boolean {
    this.#reported = true
    return this.#opening
  }

  /** Whether the registry decides when a shard that has not opened is tried again, so that this process need not back off. */
  get isPaced(): boolean {
    return this.#pacedRetry && !this.#reported
  }

  /**
   * Returns the leadership of a part of the work, which may go on during a handover. It ends with the lease, and when `until` is
   * aborted with a text as its reason. The caller must in the end stop it.
   */
  part(until: Signal): Leadership {
    const part = new Leadership(this.token, this.leaseIsValid, this.log)
    onAbort(part.stopped, onAbort(until, () => { part.stop(String(until.reason)) }))
    return part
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

  /**
   * Resolves when the scope must be released (stop-first): to true if the work has settled, and to false if it is overdue.
   * It calls `report` at most once, when the work is stuck and no handover request shows that to operators.
   */
  async outlast(work: Promise<unknown>, grace: number | undefined, report: () => void): Promise<boolean> {
    const done = settled(work)
    await sleep(Infinity, done, this.stopped)
    if (!done.aborted) await this.#awaitStop(done, grace, report)
    this.leaseIsValid() // after a pause, the work may settle before the lease's timer fires
    if (!done.aborted) this.lose('the work has not stopped in time; releasing the scope anyway')
    this.#over = true
    this.stop('the scope was released')
    return done.aborted
  }

  // Only its timers keep the process alive, so work that can never settle does not do that for good.
  async #awaitStop(done: Signal, grace: number | undefined, report: () => void): Promise<void> {
    const overdue = new Latch(), ends = [done, overdue, this.#revoked], cancels: (() => void)[] = []
    const limit = (ms: number): void => { cancels.push(after(ms, () => { overdue.abort() })) }
    const isWaitedFor = (): boolean => this.leaseIsValid() && !this.#over && !ends.some(end => end.aborted)
    if (grace === undefined) cancels.push(onAbort(this.#exceeded, () => { limit(stuckAfter) }))
    else limit(grace)
    await sleep(stuckAfter, ...ends)
    if (isWaitedFor()) this.#logStuck()
    while (this.#handover && isWaitedFor()) await idle(Infinity, this.#handover, ...ends)
    if (isWaitedFor()) report()
    await idle(Infinity, ...ends)
    for (const cancel of cancels) cancel()
  }

  #logStuck(): void {
    const { scope } = this.token
    this.log(`the work for ${scope} is still running ${stuckAfter / 1000} s after it was told to stop, so its successor waits; ` +
      `end this process, or release the scope anyway, adding this program's --store and --registry, or its --cluster: ` +
      `omnirelay mesh leaders evict --scope ${scope}`)
  }
}
