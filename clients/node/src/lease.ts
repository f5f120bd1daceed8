import type { Leadership } from './leadership.js'
import { onAbort, sleep } from './time.js'

/** The right to act as the leader of one scope. Once it has ended, it never resumes. */
export interface Lease {
  readonly scope: string
  /** The fencing token. Send it with every write. It is below 2^53, but can exceed 32 bits. */
  readonly fence: number
  /** How many elections the scope has had. */
  readonly term: number
  /** The HTTP headers that carry the fencing token to a guard. */
  readonly headers: Readonly<Record<string, string>>
  /** Aborted with {@link LeaseEnded} when the work must stop. It can be late after a blocked event loop; `held` cannot. */
  readonly signal: AbortSignal
  /** Returns whether the work may go on. It reads the clock, so call it before every action. */
  readonly held: () => boolean
  /** Throws {@link LeaseEnded} unless the work may go on. */
  readonly check: () => void
  /** Sleeps, but wakes when the work must stop. Without `ms`, it sleeps until then. Resolves to `held()`. */
  readonly sleep: (ms?: number) => Promise<boolean>
}

/** The lease of one run of a job. */
export interface JobLease extends Lease {
  readonly key: string
  /** When the period began, or undefined for a named key. Use it instead of the current time, because a run may begin late. */
  readonly periodStart: Date | undefined
  /** 1 for the first run of the key, then 2, and so on. */
  readonly attempt: number
  /** Says that all of the work is done, so that a normal return is a success even if the run was told to stop. A throw still fails it. */
  readonly markFinished: () => void
}

/** What a leader does. The promise must settle only after all of the work has stopped. */
export type Work<T = unknown, L extends Lease = Lease> = (lease: L) => T | PromiseLike<T>

/** The leaderships whose work has started, and has not been told to stop. */
export const working = new Set<Leadership>()

/** Returns the lease of a leadership, and a function that reports whether the work can see a stop through it. */
export function leaseOf(leadership: Leadership): { lease: Lease, isInformed: () => boolean } {
  const { token: { scope, fenceToken: fence, term, leaderId }, stopped } = leadership
  working.add(leadership)
  onAbort(stopped, () => working.delete(leadership))
  let informed = false // the work has seen the lease end, or has the signal
  const held = (): boolean => {
    const valid = leadership.held()
    informed ||= !valid
    return valid
  }
  const lease: Lease = {
    scope, fence, term, held,
    headers: Object.freeze({
      'leadership-scope': scope, 'leadership-fence': String(fence), 'leadership-term': String(term), 'leadership-leader': leaderId,
    }),
    get signal() {
      informed = true
      leadership.held() // aborts the signal if its timer is late
      return leadership.signal
    },
    check() {
      if (!held()) throw stopped.reason
    },
    async sleep(ms = Infinity) {
      await sleep(ms, stopped)
      return held()
    },
  }
  return { lease, isInformed: () => informed }
}
