import { ChildProcess } from 'node:child_process'
import { Writable } from 'node:stream'
import { inspect, types } from 'node:util'
import type { Lease, Work } from './lease.js'
import type { Log } from './log.js'
import { isThenable, Queries } from './queries.js'

/** Refuses a function whose return would not mean that its work has ended. */
export function checkWork(work: unknown): void {
  checkCallback('the work', work)
  if (work.length > 1 && !types.isAsyncFunction(work)) {
    throw new TypeError('the work takes a second parameter, but gets no callback; use an async function of the lease')
  }
}

export function checkCallback(name: string, callback: unknown): asserts callback is (...args: never[]) => unknown {
  if (typeof callback !== 'function') {
    throw new TypeError(`${name} is not a function; pass the function itself, not the result of calling it`)
  }
  if (types.isGeneratorFunction(callback)) throw new TypeError(`${name} is a generator, which would never run; use an async function`)
}

/**
 * Awaits a result, and the promises in it if it is an array. Unlike {@link complete}, it looks no deeper, because the work for a
 * shard often returns the state of all shards, as `states.set(shard, state)` does.
 */
export async function finish<T>(work: T | PromiseLike<T>): Promise<T> {
  const result = await work, running = Array.isArray(result) ? result.filter(types.isPromise) : []
  if (running.length > 0) await Promise.allSettled(running).then(() => Promise.all(running))
  return result
}

/** Calls the work, and settles when it has run to its end, including the work in its result. See {@link complete} for `deep`. */
export async function perform<T, L extends Lease>(work: Work<T, L>, lease: L, log: Log, { deep = true } = {}): Promise<T> {
  const queries = new Queries(`the work for ${lease.scope}`, log)
  let result = await queries.call(work, lease), running: Promise<unknown>[] = []
  if (Array.isArray(result) && result.some(isThenable)) { // as from items.map(async ...)
    // A query builder runs each time that it is awaited, so the caller gets its promise instead.
    const started = result.map((part: unknown) => queries.start(part) ?? part)
    running = started.filter(types.isPromise)
    if (result.some((part, i) => part !== started[i])) result = started as Awaited<T>
  }
  if (result instanceof Writable && !result.writableFinished) {
    throw new TypeError('the work returned a stream that has not finished; await pipeline() from node:stream/promises')
  }
  return complete(result, queries, { deep, running })
}

interface Completion {
  /** Whether to look into plain objects. A lock does not, because its caller may use an object such as { server, closed } afterwards. */
  readonly deep?: boolean
  /** Promises in the result whose rejection counts even if it has already happened. */
  readonly running?: readonly Promise<unknown>[]
}

/**
 * Awaits or refuses the unfinished work in a result, within arrays, sets, maps and plain objects at any depth.
 * It waits for all promises, so that none outlives the lease, and then throws the first error.
 */
export async function complete<T>(result: T, queries: Queries, { deep = true, running = [] }: Completion = {}): Promise<T> {
  if (!deep) queries.startNoMore()
  const seen = new Set<unknown>(running), errors: unknown[] = [], levels: object[][] = []
  for (let found: unknown[] = [result], first = running; found.length > 0; first = []) {
    const parts = [...partsOf(found, seen, deep)]
    const pending = parts.filter(part => !isRejected(part)).flatMap(part => queries.start(part) ?? [])
    levels.push(parts)
    found = []
    for (const outcome of await Promise.allSettled([...first, ...pending])) {
      if (outcome.status === 'rejected') errors.push(outcome.reason)
      else found.push(outcome.value)
    }
  }
  if (errors.length > 0) throw errors[0]
  levels.flat().forEach(refuseUnfinished)
  return result
}

// Yields the objects other than collections, each once. It calls no getter of a plain object. A result can have millions of rows.
function* partsOf(values: unknown[], seen: Set<unknown>, deep: boolean): Generator<object> {
  for (const queue: Iterable<unknown>[] = [values]; queue.length > 0;) {
    for (const part of queue.pop() ?? []) {
      if (!mayHoldWork(part) || seen.has(part)) continue
      const inner = contentOf(part, deep)
      if (inner?.length === 0) continue
      seen.add(part)
      if (inner) queue.push(inner)
      else yield part
    }
  }
}

function mayHoldWork(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !(value instanceof Date)
}

function contentOf(value: object, deep: boolean): object[] | undefined {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return [...value as Iterable<unknown>].filter(mayHoldWork)
  if (isThenable(value) || !isPlain(value)) return undefined
  if (!deep) return []
  return Object.keys(value).map((key): unknown => Object.getOwnPropertyDescriptor(value, key)?.value).filter(mayHoldWork)
}

function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

// The work may have handled the rejection. If it has not, Node.js reports that, unless a handler is added here.
function isRejected(value: unknown): boolean {
  return types.isPromise(value) && /^[^{]*\{\s*<rejected>/.test(inspect(value, { depth: 0, colors: false, customInspect: false }))
}

function refuseUnfinished(part: unknown): void {
  if (types.isGeneratorObject(part) || Object.prototype.toString.call(part) === '[object Iterator Helper]') {
    throw new TypeError('the work returned a generator, which has not run; iterate over it in the work')
  }
  if (part instanceof ChildProcess && part.exitCode === null && part.signalCode === null) {
    throw new TypeError('the work returned a child process that has not exited; await its exit, and throw if it failed')
  }
}
