import { ChildProcess } from 'node:child_process'
import { Writable } from 'node:stream'
import { types } from 'node:util'
import type { Lease, Work } from './lease.js'

/** Refuses a function whose return would not mean that its work has ended. */
export function checkWork(work: unknown): void {
  if (typeof work !== 'function') throw new TypeError('the work is not a function; pass the function itself, not the result of calling it')
  if (types.isGeneratorFunction(work)) throw new TypeError('the work is a generator, which would never run; use an async function')
  if (work.length > 1 && !types.isAsyncFunction(work)) {
    throw new TypeError('the work takes a second parameter, but gets no callback; use an async function of the lease')
  }
}

/** Calls the work, and settles when it has run to its end. */
export async function perform<T, L extends Lease>(work: Work<T, L>, lease: L): Promise<T> {
  const result = await work(lease)
  if (Array.isArray(result) && result.some(types.isPromise)) { // as from items.map(async ...)
    await Promise.allSettled(result)
    await Promise.all(result)
  }
  if (types.isGeneratorObject(result)) throw new TypeError('the work returned a generator, which has not run; iterate over it in the work')
  if (result instanceof ChildProcess && result.exitCode === null && result.signalCode === null) {
    throw new TypeError('the work returned a child process that has not exited; await its exit, and throw if it failed')
  }
  if (result instanceof Writable && !result.writableFinished) {
    throw new TypeError('the work returned a stream that has not finished; await pipeline() from node:stream/promises')
  }
  return result
}
