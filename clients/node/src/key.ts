import { HistoryLost, isUnsupported, LeadershipError, NoAttemptsLeft, Refused, Superseded } from './errors.js'
import { longPoll, type Nodes } from './nodes.js'
import { now, sleep } from './time.js'

const pollEvery = 1000

/** Names one piece of work, as the API does. */
export interface KeyFields {
  scope: string
  key: string
  period?: string | undefined
  schedule?: string | undefined
  maxAttempts?: number | undefined
}

export interface KeyAnswer {
  verdict: string
  revision?: number
  crowded?: boolean
  forgottenKeys?: number
}

/** Ends the wait of a call whose key has succeeded. */
export class Completed extends Error {}

/** Asks the cluster whether a key is still due. The answers only end a wait; beginning the run is what allows it. */
export class Key {
  /** The latest answer that the key is due. */
  due: Omit<KeyAnswer, 'verdict'> = {}
  readonly #nodes: Nodes

  constructor(nodes: Nodes, readonly fields: KeyFields) {
    this.#nodes = nodes
  }

  /** Throws unless the key is due. With `wait`, the node holds the call until that changes, and so releases all waiters together. */
  async check(signal: AbortSignal, wait = false): Promise<void> {
    const body = { ...this.fields, since: this.due.revision, wait: wait ? longPoll.wait : undefined }
    const answer = await this.#nodes
      .insist<KeyAnswer>({ path: '/control/jobs/await', body, cancel: [signal], ...wait && { timeout: longPoll.timeout } }, signal)
      .catch((error: unknown) => {
        if (!isUnsupported(error)) throw error
        return this.#askOldCluster(signal)
      })
    this.accept(answer)
  }

  /** Throws unless an answer says that the key is due. */
  accept(answer: KeyAnswer): void {
    if (answer.verdict !== 'due') throw this.errorOf(answer.verdict)
    this.due = answer
  }

  /** Throws as soon as the key must not run, and ends when the signal is aborted. */
  async watch(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const next = now() + pollEvery
      await this.check(signal, true)
      await sleep(next - now(), signal)
    }
  }

  errorOf(verdict: string): Error {
    const skipped = `${this.fields.key} of ${this.fields.scope} was not run`
    switch (verdict) {
      case 'completed': return new Completed()
      case 'superseded': return new Superseded(`${skipped}: a later period of the job is waiting or has begun`)
      case 'exhausted': return new NoAttemptsLeft(`${skipped}: the key has used all of its attempts without a success`)
      case 'uncertain': return new HistoryLost(`${skipped}: the cluster forgot keys during the wait; check whether this one has succeeded`)
      case 'retired': return new Refused('retiring', `${skipped}: an administrator retired the scope during the wait`)
      default: return new LeadershipError(`${skipped}: the cluster's verdict "${verdict}" is unknown; upgrade this package`)
    }
  }

  // Before protocol 5, there is only the list of completed keys.
  async #askOldCluster(signal: AbortSignal): Promise<KeyAnswer> {
    const { scope, key, maxAttempts } = this.fields
    if (maxAttempts) throw new Refused('unsupported', 'the cluster cannot limit attempts yet; upgrade all of its nodes to 0.4')
    const path = `/control/jobs?linearizable=true&scope=${encodeURIComponent(scope)}`
    const { jobs } = await this.#nodes.insist<{ jobs: { completedKeys: string[] }[] }>({ path, cancel: [signal] }, signal)
    return { verdict: jobs[0]?.completedKeys.includes(key) ? 'completed' : 'due' }
  }
}
