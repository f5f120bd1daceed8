import type { KeyAnswer } from './api.js'
import { HistoryLost, LeadershipError, NoAttemptsLeft, Refused, Superseded } from './errors.js'
import { toDuration } from './time.js'

export const longestRun = 100 * 365 * 86_400_000

/** Names one piece of work, as the API does. */
export interface KeyFields {
  scope: string
  key: string
  period?: string | undefined
  schedule?: string | undefined
  maxAttempts?: number | undefined
}

/** Ends the wait of a call whose key has succeeded. */
export class Completed extends Error {}

/** One piece of work, and the cluster's verdict on it. That only ends a wait; beginning the run is what allows it. */
export class Key {
  /** The latest answer that the key is due. */
  due: Omit<KeyAnswer, 'verdict'> = {}

  constructor(
    readonly fields: KeyFields, readonly times: Record<'maxRunTime' | 'overdueAfter', string | undefined>, readonly periodStart?: Date,
  ) {}

  /** Throws unless an answer says that the key is due. */
  accept(answer: KeyAnswer): void {
    if (answer.verdict !== 'due') throw this.errorOf(answer.verdict)
    this.due = answer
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
}

/** Formats an optional duration for the API. */
export function ifSet(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : toDuration(Math.min(ms, longestRun))
}
