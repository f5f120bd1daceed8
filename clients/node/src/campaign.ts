import { LeaseEnded, Unavailable } from './errors.js'
import { Latch, type Signal } from './latch.js'
import type { Leadership } from './leadership.js'
import { Member } from './member.js'
import { Resignations } from './resignations.js'
import type { Stand } from './scope.js'
import type { Session } from './session.js'
import type { Settings } from './settings.js'
import { StuckWork } from './stuck.js'
import { after, jitter, now, onAbort, settled, sleep } from './time.js'

const tooShort = 200 // work that returns sooner is backed off like work that failed
const firstPause = 100, longestPause = 30_000
const maxPauses = 16_384

// A LeaseEnded with a cause stands for another error, such as that of a database.
function onlySaysStop(error: unknown): boolean {
  return error instanceof LeaseEnded ? error.cause === undefined : (error as Error | undefined)?.name === 'AbortError'
}

/** What a campaign is for. */
export interface Duty {
  stands: Stand[]
  /** If a candidacy reports open shards, the work must call `opened` once it serves its shard. */
  work(leadership: Leadership, opened: () => void): Promise<unknown>
  /** Is called for each session. */
  began?(session: Session): void
}

/** An orderly stop, in which each scope is led until the registry asks for it. */
export interface Drain {
  signal: Signal | undefined
  within: number
}

/** One call of run: it campaigns for scopes in one session after another, and calls the work for each election. */
export class Campaign {
  readonly #member: Member
  readonly #stuck: StuckWork
  readonly #stopping = new Latch()
  readonly #working = new Set<Promise<unknown>>()
  readonly #busy = new Set<string>() // scopes whose work is running or backing off
  readonly #resting = new Set<string>() // those for which the cluster was asked not to elect this session
  readonly #pauses = new Map<string, number>()
  #session: Session | undefined
  #resignations: Resignations | undefined

  constructor(private readonly settings: Settings, private readonly duty: Duty) {
    this.#member = new Member(settings)
    this.#stuck = new StuckWork(settings, duty.stands, this.#stopping)
  }

  /** The signal stops all work at once, also during a drain. */
  async run(signal: Signal | undefined, drain?: Drain): Promise<void> {
    const cancels = [onAbort(signal, () => { this.#stopping.abort() })]
    if (drain) cancels.push(onAbort(drain.signal, () => void this.#drain(drain.within)))
    try {
      while (!this.#stopping.aborted) await this.#useSession()
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
    } finally {
      for (const cancel of cancels) cancel()
      this.#stopping.abort()
      await Promise.all(this.#working)
      await this.#member.close(this.#resignations?.failures())
    }
  }

  async #useSession(): Promise<void> {
    const elected = (leadership: Leadership): void => void this.#lead(leadership, session, resignations)
    const session = this.#session = await this.#member.open(this.duty.stands, this.#stopping, elected)
    const resignations = this.#resignations = new Resignations(this.#member.nodes, session)
    this.duty.began?.(session)
    await sleep(Infinity, session.ended, this.#stopping)
    session.grants.stopAll('the campaign was stopped')
    if (session.failure) throw session.failure
    // Replacing the session releases its scopes, so the work gets the rest of the lease to stop (stop-first).
    while (this.#working.size > 0 && now() < session.expiry && !this.#stopping.aborted) {
      await sleep(session.expiry - now(), settled(Promise.all(this.#working)), this.#stopping)
    }
  }

  // It also waits for the answers to the resignations. If the close overtook them, the registry would ignore who has prepared.
  async #drain(within: number): Promise<void> {
    const session = this.#session, resignations = this.#resignations, stopping = this.#stopping
    const stop = (): void => { stopping.abort() }
    if (within > 0 && session?.valid() && resignations) {
      onAbort(stopping, onAbort(session.ended, stop))
      onAbort(stopping, after(within, () => {
        this.settings.log(`the drain has not ended within ${within} ms; releasing the remaining scopes`)
        stop()
      }))
      const isDraining = await this.#member.drain(session, this.duty.stands, stopping)
      while (isDraining && !stopping.aborted && (this.#working.size > 0 || resignations.pending)) {
        await sleep(Infinity, stopping, settled(Promise.all([...this.#working, resignations.pending])))
      }
    }
    stop()
  }

  async #lead(leadership: Leadership, session: Session, resignations: Resignations): Promise<void> {
    const { scope } = leadership.token, stopping = this.#stopping
    const resign = (rest: boolean): void => {
      if (rest) this.#resting.add(scope)
      if (leadership.hasFailed) resignations.markFailed(leadership)
      resignations.resign(leadership, rest || stopping.aborted)
    }
    if (stopping.aborted || this.#busy.has(scope) || !leadership.held()) {
      resign(this.#busy.has(scope))
      return
    }
    this.#busy.add(scope)
    const work = this.#work(leadership, resignations)
    this.#working.add(work)
    const reports: Promise<void>[] = [] // one that is still on its way would stop a new leadership too
    const report = (): void => { reports.push(this.#stuck.report(session, leadership.token, settled(work))) }
    const inTime = await leadership.outlast(work, this.settings.grace, report)
    resign(!inTime || reports.length > 0 || await work > 0)
    const pause = await work
    this.#working.delete(work)
    await Promise.all(reports)
    if (pause > 0) await sleep(jitter(pause), stopping)
    this.#busy.delete(scope)
    if (this.#resting.delete(scope) && !this.#stopping.aborted) this.#resignations?.ready(scope)
  }

  // Resolves to how long to back off before the next election.
  async #work(leadership: Leadership, resignations: Resignations): Promise<number> {
    const { scope } = leadership.token, began = now()
    let failed = false
    try {
      await this.duty.work(leadership, () => { resignations.opened(leadership) })
    } catch (error) {
      if (leadership.held() && !this.#stopping.aborted) resignations.markFailed(leadership)
      failed = leadership.held() || !onlySaysStop(error)
      if (failed) this.settings.log(`the work for ${scope} failed`, error)
    }
    const lasted = now() - began, previous = lasted > longestPause ? undefined : this.#pauses.get(scope)
    this.#pauses.delete(scope)
    const backsOff = leadership.hasFailed || leadership.held() && (failed || lasted < tooShort)
    if (!backsOff || leadership.isPaced) return 0
    const pause = previous ? Math.min(2 * previous, longestPause) : firstPause
    if (this.#pauses.size >= maxPauses) this.#pauses.clear()
    this.#pauses.set(scope, pause)
    return pause
  }
}
