import { Busy, isRefused, Unavailable } from './errors.js'
import { Completed, Key } from './key.js'
import type { Leadership } from './leadership.js'
import { leaseOf, type JobLease, type Work } from './lease.js'
import type { JobOptions } from './options.js'
import { recordFailure, recordSuccess, warnOnExit } from './outcome.js'
import type { Period } from './period.js'
import type { OneScope } from './scope.js'
import type { Settings } from './settings.js'
import { after, checkDuration, onAbort, sleep, toDuration } from './time.js'
import { Turn, type Elected } from './turn.js'
import { complete, perform } from './work.js'

/** `ran` is false only if the key has succeeded before or elsewhere. Every other reason not to run is an error. */
export type JobResult<T> = { ran: true, result: T } | { ran: false, result?: undefined }

interface BeginAnswer {
  completed: boolean
  verdict?: string
  attempts?: number
  traced?: boolean
}

const longestRun = 100 * 365 * 86_400_000

/** One call of once or oncePer. */
export class Job {
  readonly #turn: Turn
  readonly #key: Key
  readonly #periodStart: Date | undefined

  constructor(private readonly settings: Settings, scope: OneScope, piece: { key: string } | Period, private readonly options: JobOptions) {
    const { attempts, maxRunTime, overdueAfter } = options
    if (attempts !== undefined && !(Number.isInteger(attempts) && attempts >= 1 && attempts < 2 ** 31)) {
      throw new RangeError(`invalid attempts ${attempts}; use a whole number of at least 1, or leave it out for no limit`)
    }
    if (maxRunTime !== undefined) checkDuration('maxRunTime', maxRunTime, 1, longestRun)
    if (overdueAfter !== undefined) checkDuration('overdueAfter', overdueAfter, 1000, longestRun)
    this.#turn = new Turn(settings, scope, options, true)
    const period = 'start' in piece ? { period: toDuration(piece.length), schedule: piece.schedule } : {}
    this.#key = new Key(settings, { scope: this.#turn.scope, key: piece.key, ...period, maxAttempts: attempts })
    this.#periodStart = 'start' in piece ? new Date(piece.start) : undefined
  }

  run<T>(work: Work<T, JobLease>): Promise<JobResult<T>> {
    return this.#turn.take<JobResult<T>>(async () => {
      const begun = await this.#awaitRun().finally(() => { this.#key.close() })
      return { ran: true, result: await this.#runAndRecord(begun, work) }
    }).catch((error: unknown) => {
      if (error instanceof Completed) return { ran: false }
      throw error
    })
  }

  async #awaitRun(): Promise<Elected & { attempt: number }> {
    const turn = this.#turn, key = this.#key, watching = new AbortController()
    onAbort(turn.waiting, () => { watching.abort() })
    try {
      const early = Number(this.#periodStart) - Date.now()
      if (early > 0) await sleep(early, turn.waiting)
      await key.check(turn.waiting)
      // A caller that does not wait must not supersede those that do.
      if (this.options.wait !== false) {
        key.watch(watching.signal).catch((error: unknown) => { if (!watching.signal.aborted) turn.endWait(error) })
      } else if (key.due.crowded) {
        throw new Busy(`a run of ${turn.scope} is in progress`)
      }
      while (key.due.crowded && !turn.waiting.aborted) await sleep(1000, turn.waiting)
      for (;;) {
        const elected = await turn.elect()
        const attempt = await this.#begin(elected)
        if (attempt !== undefined) return { ...elected, attempt }
      }
    } catch (error) {
      if (error instanceof Busy) await key.check(turn.waiting) // the other leader may have completed the key
      throw error
    } finally {
      watching.abort()
    }
  }

  // Resolves to the number of the attempt, or to undefined if the leadership has ended.
  async #begin({ leadership, session }: Elected): Promise<number | undefined> {
    const { maxRunTime, overdueAfter } = this.options, key = this.#key
    const times = { maxRunTime: maxRunTime && toDuration(maxRunTime), overdueAfter: overdueAfter && toDuration(overdueAfter) }
    const body = { ...leadership.claim, ...key.fields, since: key.due.revision, ...times }
    const forget = onAbort(this.#turn.waiting, () => { leadership.stop('the wait has ended') })
    try {
      const { completed, verdict, traced, attempts = 0 } = await this.#turn.member.nodes
        .command<BeginAnswer>(`${session.path}/begin`, body, leadership.stopped, ['schedule', 'since', 'maxRunTime', 'overdueAfter'])
      if (completed) throw key.errorOf(verdict || 'completed')
      if (overdueAfter && !traced) this.settings.log(`overdueAfter of ${body.scope} is ignored; upgrade all nodes to release 0.5`)
      if (key.due.forgottenKeys && attempts === 1 && !this.#periodStart) {
        this.settings.log(`the cluster has forgotten old keys of ${body.scope}; if ${body.key} is one of them, it is running again`)
      }
      return leadership.held() ? attempts : undefined
    } catch (error) {
      if (error instanceof Unavailable || isRefused(error, 'not-leader', 'session-ended', 'not-found')) return undefined
      throw error
    } finally {
      forget()
    }
  }

  async #runAndRecord<T>(begun: Elected & { attempt: number }, work: Work<T, JobLease>): Promise<T> {
    const { leadership, attempt } = begun, { key, scope } = this.#key.fields
    const forget = warnOnExit(() => { this.settings.log(`the process exited before ${key} of ${scope} was recorded, so it may run again`) })
    try {
      const result = await this.#turn.hold(leadership, this.#perform(leadership, attempt, work)).catch(async (error: unknown) => {
        await recordFailure(this.#turn, begun, error)
        throw error
      })
      await recordSuccess(this.#turn, begun)
      return result
    } finally {
      forget()
    }
  }

  async #perform<T>(leadership: Leadership, attempt: number, work: Work<T, JobLease>): Promise<T> {
    const { maxRunTime = Infinity } = this.options, { lease, told } = leaseOf(leadership)
    const cancel = after(maxRunTime, () => { leadership.stop(`the run exceeded its maxRunTime of ${maxRunTime} ms`) })
    try {
      const result = await perform(work, Object.assign(lease, { key: this.#key.fields.key, periodStart: this.#periodStart, attempt }))
        .then(complete)
      if (told()) throw leadership.stopped.reason // `while (lease.held())` returns early, and must not complete the key
      return result
    } finally {
      cancel()
    }
  }
}
