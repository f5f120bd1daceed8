import { Client, type Scopes } from './client.js'
import type { JobResult } from './job.js'
import type { Leader } from './leaders.js'
import type { JobLease, Work } from './lease.js'
import type { ClientOptions, JobOptions, LeadOptions, PeriodOptions, ReadOptions, RunOptions } from './options.js'
import type { OneScope } from './scope.js'
import type { LeadershipEvent } from './watch.js'

/** {@link Client.run} on a client for this call alone. */
export async function run(scopes: Scopes, work: Work, options?: ClientOptions & RunOptions): Promise<void> {
  return new Client(options).run(scopes, work, options)
}

/** {@link Client.lead} on a client for this call alone. */
export async function lead<T>(scope: OneScope, work: Work<T>, options?: ClientOptions & LeadOptions): Promise<T> {
  return new Client(options).lead(scope, work, options)
}

/** {@link Client.once} on a client for this call alone. */
export async function once<T>(
  scope: OneScope, key: string, work: Work<T, JobLease>, options?: ClientOptions & JobOptions,
): Promise<JobResult<T>> {
  return new Client(options).once(scope, key, work, options)
}

/** {@link Client.oncePer} on a client for this call alone. */
export async function oncePer<T>(
  scope: OneScope, period: number | string, work: Work<T, JobLease>, options?: ClientOptions & PeriodOptions,
): Promise<JobResult<T>> {
  return new Client(options).oncePer(scope, period, work, options)
}

/** {@link Client.leader} on a client for this call alone. */
export async function leader(scope: string, options?: ClientOptions & ReadOptions): Promise<Leader | undefined> {
  return new Client(options).leader(scope, options)
}

/** {@link Client.watch} on a client for this call alone. */
export function watch(pattern?: string, options?: ClientOptions & ReadOptions): AsyncGenerator<LeadershipEvent, void> {
  return new Client(options).watch(pattern, options)
}
