// The calls that tests need.
import { closeChildren } from './child.js'
import { endCleanUps } from './clean-up.js'
import { LeadershipError } from './errors.js'
import { Latch, type Signal } from './latch.js'
import { working } from './lease.js'
import { closePools } from './pool.js'
import { now, onAbort, settled, sleep } from './time.js'

const stopWithin = 5000

const calls = new Map<Latch, Promise<unknown>>()

/** Makes a call with a signal that is aborted by the caller's own, and by {@link close}. */
export async function closable<T>(signal: Signal | undefined, call: (signal: Signal) => Promise<T>): Promise<T> {
  const stop = new Latch(), forget = onAbort(signal, () => { stop.abort(signal?.reason) })
  try {
    const pending = call(stop)
    calls.set(stop, pending)
    return await pending
  } finally {
    calls.delete(stop)
    forget()
  }
}

/**
 * Closes this thread's sessions, connections and child processes, which empties its `memory://` stores.
 *
 * Calls in progress are stopped, and get 5 s to settle. End every watch first. A later call connects again.
 */
export async function close(): Promise<void> {
  for (const stop of calls.keys()) stop.abort(new LeadershipError('close() was called'))
  const end = now() + stopWithin
  for (let round = 0; round < 2; round++) await sleep(end - now(), settled(Promise.allSettled(calls.values()))) // then their releases
  await closePools()
  endCleanUps()
  await closeChildren()
}

/**
 * Tells this process's work on a scope to stop, as a requested handover does, so that a test can see it stop.
 * The lease is not lost, so `lead` still settles as its work does. `run` campaigns again.
 */
export function endLease(scope: string): void {
  const held = [...working].filter(leadership => leadership.token.scope === scope)
  if (held.length === 0) throw new LeadershipError(`no work in this process holds a lease on ${scope}; wait until the work has started`)
  for (const leadership of held) leadership.stop('endLease was called')
}
