export { lead, leader, once, oncePer, run, watch } from './calls.js'
export { Client, type Scopes } from './client.js'
export {
  Busy, GaveUp, GuardNotReady, HistoryLost, LeadershipError, LeaseEnded, NoAttemptsLeft, NotRecorded, Refused, StaleToken, Superseded,
} from './errors.js'
export { Guard, type GuardOptions } from './guard/guard.js'
export { authorityOf, type Authority, type Middleware, type ScopeOf } from './guard/middleware.js'
export type { JobResult } from './job.js'
export type { Leader } from './leaders.js'
export type { JobLease, Lease, Work } from './lease.js'
export type { Log } from './log.js'
export type { ClientOptions, JobOptions, LeadOptions, PeriodOptions, ReadOptions, RunOptions } from './options.js'
export type { OneScope, Scope } from './scope.js'
export type { LeadershipEvent } from './watch.js'
