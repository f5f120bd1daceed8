import { JobWait, longestRun, type Begun } from './job-wait.js'
import { Completed, Key } from './key.js'
import type { Leadership } from './leadership.js'
import { leaseOf, type JobLease, type Work } from './lease.js'
import type { JobOptions } from './options.js'
import { recordFailure, recordSuccess, warnOnExit } from './outcome.js'
import type { Period } from './period.js'
import type { OneScope } from './scope.js'
import type { Settings } from './settings.js'
import { after, checkDuration, sleep, toDuration } from './time.js'
import { Turn } from './turn.js'
import { perform } from './work.js'

/** `ran` is false only if the key has succeeded before or elsewhere. Every other reason not to run is an error. */
export type JobResult<T> = { ran: true, result: T } | { ran: false, result?: undefined }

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
    this.#turn = new Turn(settings, scope, options)
    const period = 'start' in piece ? { period: toDuration(piece.length), schedule: piece.schedule } : {}
    this.#key = new Key(this.#turn.caller.nodes, { scope: this.#turn.scope, key: piece.key, ...period, maxAttempts: attempts })
    this.#periodStart = 'start' in piece ? new Date(piece.start) : undefined
  }

  run<T>(work: Work<T, JobLease>): Promise<JobResult<T>> {
    return this.#turn.take<JobResult<T>>(async () => {
      const early = Number(this.#periodStart) - Date.now()
      if (early > 0) await sleep(early, this.#turn.waiting)
      const begun = await new JobWait(this.settings, this.#turn, this.#key, this.options).run()
      return { ran: true, result: await this.#runAndRecord(begun, work) }
    }).catch((error: unknown) => {
      if (error instanceof Completed) return { ran: false }
      throw error
    })
  }

  async #runAndRecord<T>(begun: Begun, work: Work<T, JobLease>): Promise<T> {
    const { leadership, permission: { attempts: attempt = 0, traced } } = begun, { key, scope } = this.#key.fields
    if (this.options.overdueAfter && !traced) this.settings.log(`overdueAfter of ${scope} is ignored; upgrade all nodes to release 0.5`)
    if (this.#key.due.forgottenKeys && attempt === 1 && !this.#periodStart) {
      this.settings.log(`the cluster has forgotten old keys of ${scope}; if ${key} is one of them, it is running again`)
    }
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
      const jobLease = Object.assign(lease, { key: this.#key.fields.key, periodStart: this.#periodStart, attempt })
      const result = await perform(work, jobLease, this.settings.log, { deep: true })
      if (told()) throw leadership.stopped.reason // `while (lease.held())` returns early, and must not complete the key
      return result
    } finally {
      cancel()
    }
  }
}
