/** The base class of this package's errors. */
export class LeadershipError extends Error {
  override name = 'LeadershipError'
}

/** The cluster refused a request, and a retry would not help. */
export class Refused extends LeadershipError {
  override name = 'Refused'

  constructor(
    /** One of the codes in docs/reference/errors.md, such as `denied`. */
    readonly code: string,
    detail: string,
    /** The request field that caused the refusal, or an empty string. */
    readonly field = '',
  ) {
    super([code, field, detail].filter(Boolean).join(': '))
  }
}

/** The work must stop. This is the reason of a lease's signal, and what {@link Lease.check} throws. */
export class LeaseEnded extends LeadershipError {
  override name = 'LeaseEnded'
}

/** Another process leads the scope, and `wait` is false. The work was not called. */
export class Busy extends LeadershipError {
  override name = 'Busy'
}

/**
 * The caller's signal or timeout ended the wait, or `wait` is false and a cordon or a limit is in the way.
 * The work was not called, and may not have been done elsewhere either.
 */
export class GaveUp extends LeadershipError {
  override name = 'GaveUp'
}

/** The work succeeded, but the cluster did not confirm the record in time, or a later run had begun. The key may run again. */
export class NotRecorded extends LeadershipError {
  override name = 'NotRecorded'
}

/** A later period of the job is waiting or has begun. The work was not called. */
export class Superseded extends LeadershipError {
  override name = 'Superseded'
}

/** The key has used all of its attempts without a success. The work was not called. */
export class NoAttemptsLeft extends LeadershipError {
  override name = 'NoAttemptsLeft'
}

/** The cluster forgot keys of the job during the wait, so the key may have succeeded. The work was not called. */
export class HistoryLost extends LeadershipError {
  override name = 'HistoryLost'
}

/** A guard refused a fencing token, because the scope has a newer leader. */
export class StaleToken extends LeadershipError {
  override name = 'StaleToken'

  constructor(readonly scope: string, readonly fence: number, readonly required: number) {
    super(`stale leader of "${scope}": fence ${fence}, at least ${required} is required`)
  }
}

/** A guard cannot admit a fencing token yet. Nothing ran, so the caller can retry. */
export class GuardNotReady extends LeadershipError {
  override name = 'GuardNotReady'
}

/** This process does not serve the shard of a key, or not under the fencing token that the call names. Nothing ran, so call the owner. */
export class Misrouted extends LeadershipError {
  override name = 'Misrouted'

  /** The fence is 0 if the call named none. */
  constructor(readonly scope: string, readonly fence = 0) {
    super(`"${scope}" is not served here${fence ? ` under fence ${fence}: call its current leader` : ': call its leader'}`)
  }
}

/** The outcome of a request is unknown, or the request may succeed later. Callers of the package never see this error. */
export class Unavailable extends Error {}

export function isRefused(error: unknown, ...codes: string[]): error is Refused {
  return error instanceof Refused && codes.includes(error.code)
}

export function messageOf(error: unknown): string {
  if (error instanceof AggregateError && !error.message) return error.errors.map(messageOf).join('; ')
  return error instanceof Error ? error.message : String(error)
}
