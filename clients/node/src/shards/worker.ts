import { Campaign, type Duty } from '../campaign.js'
import { isRefused, Unavailable } from '../errors.js'
import { Latch, type Signal } from '../latch.js'
import type { Leadership } from '../leadership.js'
import { leaseOf, type Lease } from '../lease.js'
import { inBursts } from '../log.js'
import { checkNames, type Names } from '../options.js'
import type { Session } from '../session.js'
import type { Settings } from '../settings.js'
import { after, checkDuration, idle, onAbort, untilAny } from '../time.js'
import { checkCallback, finish } from '../work.js'
import { Membership } from './count.js'
import type { Gate } from './gate.js'
import type { Layout } from './layout.js'
import type { LoadResult, Loads } from './loads.js'

/** The callbacks for one shard never overlap, and those for different shards run concurrently. */
export type ShardCallback = (shard: number, lease: Lease) => unknown

/** All durations are in milliseconds. */
export interface WorkerOptions {
  /**
   * Loads a shard, before its first call is admitted. The process gets more shards only as this succeeds. If it throws, the shard
   * is released and `lost` is not called. Its lease ends when the shard must be handed over.
   */
  gained?: ShardCallback | undefined
  /**
   * Runs after the last call for a shard has ended. Its lease is held only if this process still owns the shard, as in a handover.
   * The successor waits for the calls and for this function, unless the set's `grace` ends that wait.
   */
  lost?: ShardCallback | undefined
  /** The host:port at which this process accepts calls. The default is that of the set's options. */
  address?: string | undefined
  /** Starts the drain. The call resolves when that is over. */
  signal?: AbortSignal | undefined
  /**
   * How long a drain may go on serving the shards that wait for a successor. The default is 20 s, and 0 closes all at once.
   * It does not limit the wait for running calls and `lost`; the set's `grace` does.
   */
  drain?: number | undefined
  /** How long a handover lets running calls finish before their leases end. The default is 1 s. */
  linger?: number | undefined
  /**
   * How long `gained` may take before its lease ends and it counts as failed. By default there is no limit.
   * If it still has not returned, the shard is released after the set's `grace`, or else 30 s later.
   */
  openTimeout?: number | undefined
}

const workerNames: Names<WorkerOptions> = {
  gained: true, lost: true, address: true, signal: true, drain: true, linger: true, openTimeout: true,
}

export function checkWorkerOptions(options: WorkerOptions): void {
  checkNames('shards.run', options, workerNames)
  for (const name of ['gained', 'lost'] as const) if (options[name] !== undefined) checkCallback(name, options[name])
  for (const [name, least] of [['drain', 0], ['linger', 0], ['openTimeout', 1]] as const) checkDuration(name, options[name] ?? least, least)
}

/** One call of a set's run. It opens the shards that the process is elected for, and closes them. */
export class Worker {
  readonly #membership: Membership
  readonly #stopping = new Latch()
  readonly #log
  #joined = new Latch() // aborted when the current session has bound the count
  #refusal: Error | undefined

  constructor(
    private readonly settings: Settings, private readonly layout: Layout, private readonly gate: Gate, private readonly loads: Loads,
    private readonly options: WorkerOptions,
  ) {
    this.#membership = new Membership(settings, layout)
    this.#log = inBursts(settings.log)
  }

  /** `closed` stops the worker without a drain. */
  async run(closed: Signal): Promise<void> {
    const { signal, drain = 20_000 } = this.options, stopping = this.#stopping
    onAbort(closed, () => { stopping.abort() })
    try {
      await untilAny(signal ? [stopping, signal] : [stopping], giveUp => this.#membership.join(giveUp)) // so a wrong count is never elected
      await new Campaign(this.settings, this.#duty()).run(stopping, { signal, within: drain })
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
    } finally {
      stopping.abort()
      this.loads.campaigns(false)
    }
    if (this.#refusal) throw this.#refusal
  }

  #duty(): Duty {
    return {
      stands: [{ selector: { kind: 'shard', namespace: this.layout.name }, priority: undefined, reportsOpen: true }],
      began: session => void this.#join(session),
      work: (leadership, opened) => this.#lead(leadership, opened),
    }
  }

  async #join(session: Session): Promise<void> {
    const joined = this.#joined = new Latch()
    try {
      await untilAny([session.ended, this.#stopping], giveUp => this.#membership.join(giveUp, session.id))
      joined.abort('joined')
      await idle(Infinity, session.ready, session.ended)
      if (session.valid() && !this.#stopping.aborted) this.loads.campaigns(true)
    } catch (error) {
      if (isRefused(error, 'session-ended', 'not-found')) session.fail(error)
      else if (!(error instanceof Unavailable)) this.#refuse(error as Error)
    }
  }

  #refuse(error: Error): void {
    this.#refusal ??= error
    this.#stopping.abort()
  }

  async #lead(leadership: Leadership, opened: () => void): Promise<void> {
    const { scope, labels } = leadership.token, shard = this.layout.shardOf(scope)
    leadership.log = this.#log
    await idle(Infinity, this.#joined, leadership.stopped) // the set may have got another count while this process had no session
    if (!leadership.held()) return
    if (shard === undefined) return this.#holdStray(leadership, opened)
    const conflict = this.layout.conflictWith(shard, labels)
    if (conflict) this.#refuse(conflict)
    else await this.#own(shard, leadership, opened)
  }

  // A release would pass the scope from worker to worker, and count as a failure of each.
  async #holdStray(leadership: Leadership, opened: () => void): Promise<void> {
    this.#log(`ignoring ${leadership.token.scope}, which is not one of the ${this.layout.count} shards; retire it, or correct the count`)
    opened()
    await idle(Infinity, leadership.stopped)
  }

  async #own(shard: number, leadership: Leadership, opened: () => void): Promise<void> {
    const { lost, linger = 1000 } = this.options
    await this.#load(shard, leadership)
    if (leadership.held()) opened()
    await this.gate.serve(leadership, linger)
    if (!lost) return
    const closing = leadership.part(leadership.lost)
    try {
      await finish(lost(shard, leaseOf(closing).lease))
    } finally {
      closing.stop('the shard was closed')
    }
  }

  async #load(shard: number, leadership: Leadership): Promise<void> {
    const { gained, openTimeout = Infinity } = this.options, { scope } = leadership.token
    const cancel = after(openTimeout, () => {
      if (leadership.held()) this.#log(`gained has not finished for ${scope} within the openTimeout of ${openTimeout} ms`)
      leadership.fail('the shard was not opened within openTimeout')
    }, false)
    let result: LoadResult = 'failed'
    this.loads.begin()
    try {
      const { lease } = leaseOf(leadership)
      await finish(gained?.(shard, lease))
      result = 'succeeded'
    } finally {
      cancel()
      this.loads.end(scope, leadership.hasFailed ? 'failed' : leadership.held() ? result : 'cancelled')
    }
  }
}
