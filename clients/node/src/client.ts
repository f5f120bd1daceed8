import { Campaign, type Duty } from './campaign.js'
import { GaveUp, Unavailable } from './errors.js'
import { Job, type JobResult } from './job.js'
import { readLeader, type Leader } from './leaders.js'
import { leaseOf, type JobLease, type Work } from './lease.js'
import { Nodes } from './nodes.js'
import { checkNames, clientNames, jobNames, lockNames, periodNames, readNames, runNames } from './options.js'
import type { ClientOptions, JobOptions, LockOptions, PeriodOptions, ReadOptions, RunOptions } from './options.js'
import { periodAt } from './period.js'
import { checkScopeId, standFor, type OneScope, type Scope } from './scope.js'
import { Settings } from './settings.js'
import { checkServiceTtl } from './store.js'
import { closable } from './testing.js'
import { Turn } from './turn.js'
import { events, type LeadershipEvent } from './watch.js'
import { checkWork, perform } from './work.js'

export type Scopes = string | Scope | readonly (string | Scope)[]

/** Holds the options for several calls. It needs no closing. Jobs and locks with equal options share a session and connections. */
export class Client {
  readonly #settings: Settings

  /** Finds the program of direct mode, or reads the cluster file and the certificates. It throws if that fails. */
  constructor(options: ClientOptions = {}) {
    checkNames('new Client', options, clientNames)
    this.#settings = new Settings(options)
  }

  /** The name of this process in tokens and events. */
  get process(): string {
    return this.#settings.process
  }

  /**
   * Campaigns for scopes, and calls the work for each scope whenever this process leads it.
   *
   * When the work settles, the scope is released and the campaign continues. An error from the work is logged. The call
   * resolves once the signal is aborted and all work has settled, and rejects with {@link Refused} if the campaign is not allowed.
   */
  async run(scopes: Scopes, work: Work, options: RunOptions = {}): Promise<void> {
    checkNames('client.run', options, runNames)
    checkServiceTtl(this.#settings.store)
    checkWork(work)
    const stands = [scopes].flat().map(scope => standFor(scope, options.kind))
    if (stands.length === 0) throw new TypeError('the list of scopes is empty; give at least one, such as billing/eu')
    const duty: Duty = { stands, work: leadership => perform(work, leaseOf(leadership).lease, this.#settings.log) }
    await closable(options.signal, signal => new Campaign(this.#settings, duty).run(signal))
  }

  /**
   * Uses a scope as a lock: waits to lead it, calls the work once, releases the scope, and settles as the work did.
   *
   * If the lease was lost before the work returned, the call rejects with {@link LeaseEnded}, because another process may have
   * held the lock meanwhile. A requested handover or an aborted signal only tells the work to stop, and is not an error.
   */
  async lead<T>(scope: OneScope, work: Work<T>, options: LockOptions = {}): Promise<T> {
    checkNames('client.lead', options, lockNames)
    checkServiceTtl(this.#settings.store)
    checkWork(work)
    return new Turn(this.#settings, scope, options).take(async ({ leadership }) => {
      const result = await perform(work, leaseOf(leadership).lease, this.#settings.log, { deep: false })
      leadership.checkNotLost()
      return result
    })
  }

  /**
   * Runs the work to success once for a key, across all processes.
   *
   * If the work throws, the run is recorded as failed and the call rejects. Another caller may then run the key. The same holds if
   * the work returns after a stop that it can have seen, through its lease or the call's signal, unless it has called
   * {@link JobLease.markFinished}. A process that dies after the work's effect and before the record causes a second run.
   */
  async once<T>(scope: OneScope, key: string, work: Work<T, JobLease>, options: JobOptions = {}): Promise<JobResult<T>> {
    checkNames('client.once', options, jobNames)
    if (typeof key !== 'string' || !key) throw new TypeError('the key must be a string that names the piece of work, such as v42')
    checkWork(work)
    return new Job(this.#settings, scope, { key }, options).run(work)
  }

  /** Like {@link once}, with the start of the current period as the key. A period is milliseconds, or like `15m`, `1d`, `1w` or `1mo`. */
  async oncePer<T>(scope: OneScope, period: number | string, work: Work<T, JobLease>, options: PeriodOptions = {}): Promise<JobResult<T>> {
    checkNames('client.oncePer', options, periodNames)
    checkWork(work)
    return new Job(this.#settings, scope, periodAt(Date.now(), period, options.timeZone), options).run(work)
  }

  /** Resolves to the current leader of a scope, or to undefined if it has none. */
  async leader(scope: string, options: ReadOptions = {}): Promise<Leader | undefined> {
    checkNames('client.leader', options, readNames)
    const { signal } = options, nodes = new Nodes(this.#settings)
    try {
      return (await readLeader(nodes, checkScopeId(scope), signal)).leader
    } catch (error) {
      throw error instanceof Unavailable ? new GaveUp(`gave up reading the leader of ${scope}`, { cause: signal?.reason }) : error
    } finally {
      nodes.close()
    }
  }

  /**
   * Yields a `SNAPSHOT` event for each leader, an `OBSERVED` event with the reason `snapshot-end`, and then every change.
   * If changes were missed, it yields an `OBSERVED` event with the reason `resync`, and a new snapshot.
   *
   * The pattern is a scope, a prefix such as `billing/*`, or empty for all scopes. The signal ends the iteration.
   */
  watch(pattern = '', options: ReadOptions = {}): AsyncGenerator<LeadershipEvent, void> {
    checkNames('client.watch', options, readNames)
    return events(this.#settings, pattern, options.signal)
  }
}
