// A query builder runs each time that it is awaited, and keeps no trace of that. The package must never run one a second time.
import { types } from 'node:util'
import v8 from 'node:v8'
import type { Log } from './log.js'

const handled = new WeakSet<object>() // queries that have run, or that a warning has named

/** Decides which of the thenables that one function returns may be awaited. */
export class Queries {
  #startedNothing = false
  #observed: unknown
  #warned = false

  constructor(private readonly owner: string, private readonly log: Log) {}

  /** Calls the function. If it creates no promise besides its own result, it cannot have started a query. */
  call<A, T>(work: (argument: A) => T, argument: A): T {
    const isAsync = types.isAsyncFunction(work)
    let promises = 0
    const stop = onPromise(() => { promises++ })
    try {
      void Promise.resolve() // shows that the runtime reports promises
      const result = work(argument)
      this.#startedNothing = isAsync ? promises === 2 : promises === 1 && !isThenable(result)
      return result
    } finally {
      stop?.()
    }
  }

  /** Notes which queries run in a new transaction of knex, which has a client of its own. */
  observe(transaction: unknown): void {
    const { client } = transaction as { client?: { transacting?: boolean, runner?: (query: object) => unknown } }
    const run = client?.transacting && client.runner?.bind(client)
    if (!run) return
    this.#observed = client
    client.runner = query => {
      handled.add(query)
      return run(query)
    }
  }

  /** Returns a promise for a thenable, or undefined if the value must be left alone. */
  start(value: unknown): Promise<unknown> | undefined {
    if (!isThenable(value) || handled.has(value)) return undefined
    if (types.isPromise(value) || typeof Reflect.get(value, 'isFulfilled') === 'function') return Promise.resolve(value) // or Bluebird's
    handled.add(value)
    if (this.#startedNothing || this.#observed && Reflect.get(value, 'client') === this.#observed) return Promise.resolve(value)
    if (!this.#warned) {
      this.log(`${this.owner} returned a query that may have run already, so it is left alone; await each query, and return its result`)
    }
    this.#warned = true
    return undefined
  }
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof Reflect.get(value, 'then') === 'function'
}

function onPromise(created: () => void): (() => void) | undefined {
  try {
    return v8.promiseHooks.onInit(created) as () => void
  } catch {
    return undefined // other runtimes lack the hooks
  }
}
