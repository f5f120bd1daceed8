import type { IncomingMessage } from 'node:http'
import { resolve } from 'node:path'
import { GuardNotReady, messageOf } from '../errors.js'
import { safeLog, type Log } from '../log.js'
import { checkNames, type Names } from '../options.js'
import { Queries } from '../queries.js'
import { checkScopeId } from '../scope.js'
import { checkDuration, settled, sleep } from '../time.js'
import { complete } from '../work.js'
import { guardPolicy, type Context, type ScopeOf } from './authority.js'
import { fastifyHandler, type RawReply, type RawRequest } from './fastify.js'
import { Gate, type Action } from './gate.js'
import { raiseMark } from './marks.js'
import { middleware, type Middleware } from './middleware.js'
import { Peers } from './peers.js'

const maxGates = 16_384 // beyond that, idle scopes are read from disk again

export interface GuardOptions {
  /** How long a new leader waits for the requests of former leaders before it is told to retry. The default is 5 s. */
  patience?: number | undefined
  /**
   * How long a request counts as running after its client has gone. By default there is no limit, except 30 s for an unfinished
   * upload or a response that has begun, whose handler may be waiting for that client.
   */
  abandonAfter?: number | undefined
  /** Receives warnings. The default writes them to standard error. */
  log?: Log | undefined
}

/** Ensures that once something has run under one fencing token, nothing runs under a lower token of that scope. */
export class Guard {
  readonly #directory: string
  readonly #patience: number
  readonly #context: Context
  readonly #log: Log
  readonly #peers: Peers
  readonly #gates = new Map<string, Gate>()
  #closed = false

  /** The directory keeps the high-water marks, and must be on a local disk. The processes that share it act as one guard. */
  constructor(directory: string, options: GuardOptions = {}) {
    checkNames('new Guard', options, { patience: true, abandonAfter: true, log: true } satisfies Names<GuardOptions>)
    if (process.platform === 'win32') throw new Error('this guard needs Unix sockets; on Windows, use the PostgreSQL guard')
    if (!directory) throw new TypeError('the guard needs a directory for its high-water marks, such as /var/lib/ledger/marks')
    this.#directory = resolve(directory)
    this.#patience = checkDuration('patience', options.patience ?? 5000, 1)
    this.#log = safeLog(options.log)
    const abandonAfter = options.abandonAfter ?? undefined
    if (abandonAfter !== undefined) checkDuration('abandonAfter', abandonAfter, 0)
    this.#context = { enter: (scope, fence) => this.#enter(scope, fence), abandonAfter, log: this.#log }
    this.#peers = new Peers(this.#directory, async (scope, fence) => {
      const gate = this.#gates.get(scope)
      gate?.raise(fence)
      await gate?.drain(fence)
    })
  }

  /** Returns Express or Connect middleware that admits only the current leader of a scope, until the request's work has ended. */
  middleware<R extends IncomingMessage = IncomingMessage>(scope: string | ScopeOf<R>): Middleware<R> {
    return middleware(guardPolicy(toScopeOf(scope), this.#context))
  }

  /** Wraps the handler of a Fastify route, so that it runs only for the current leader of a scope. */
  fastify<H extends (request: never, reply: never) => unknown>(scope: string, handler: H): H
  /** With a scope function, TypeScript needs the route's type argument, as in `app.post<{ Params: P }>`. */
  fastify<Q extends RawRequest, P extends RawReply, T>(
    scope: string | ScopeOf<Q>, handler: (request: Q, reply: P) => T,
  ): (request: Q, reply: P) => Promise<Awaited<T>>
  fastify(scope: string | ScopeOf<RawRequest>, handler: (request: RawRequest, reply: RawReply) => unknown): unknown {
    return fastifyHandler(guardPolicy(toScopeOf(scope), this.#context), handler)
  }

  /** Calls an action under a fence, or throws {@link StaleToken} or {@link GuardNotReady}. A higher fence aborts the signal and waits. */
  async do<T>(scope: string, fence: number, action: (signal: AbortSignal) => T | PromiseLike<T>): Promise<T> {
    if (!Number.isSafeInteger(fence) || fence < 1) throw new RangeError(`invalid fence ${fence}; use a whole number from 1 to 2^53-1`)
    const { signal, end } = await this.#enter(checkScopeId(scope), fence)
    try {
      signal.throwIfAborted()
      return await complete(await action(signal), new Queries(`the action for ${scope}`, this.#log), { deep: false })
    } finally {
      end()
    }
  }

  /** Refuses further actions, waits for the running ones, and leaves the directory. A process can also exit without this. */
  async close(): Promise<void> {
    this.#closed = true
    await Promise.all([...this.#gates.values()].map(gate => gate.drain(Infinity)))
    await this.#peers.close()
  }

  async #enter(scope: string, fence: number): Promise<Action> {
    const gate = this.#gate(scope)
    gate.check(fence)
    gate.raise(fence)
    if (!gate.open) {
      gate.users++
      await sleep(this.#patience, settled(gate.opening ??= this.#open(gate, scope, fence)))
      gate.users--
      gate.check(fence)
    }
    if (this.#closed) throw new GuardNotReady('the guard is closed')
    if (gate.open) return gate.begin(fence)
    throw new GuardNotReady(gate.opening ? `a former leader of ${scope} is still being served` : 'the guard cannot save its mark')
  }

  async #open(gate: Gate, scope: string, fence: number): Promise<void> {
    try {
      await this.#peers.listening
      gate.raise(await raiseMark(this.#directory, scope, fence))
      if (gate.mark === fence) await this.#peers.announce(scope, fence)
      if (gate.mark === fence) gate.open = true
    } catch (error) {
      if (gate.mark === fence) gate.opening = undefined // the next request tries again
      this.#log(`the guard cannot admit fence ${fence} of ${scope}: ${messageOf(error)}`)
    }
  }

  #gate(scope: string): Gate {
    let gate = this.#gates.get(scope)
    if (gate) return gate
    if (this.#gates.size >= maxGates) for (const [id, { users }] of this.#gates) if (users === 0) this.#gates.delete(id)
    this.#gates.set(scope, gate = new Gate(scope))
    return gate
  }
}

function toScopeOf<R>(scope: string | ScopeOf<R>): ScopeOf<R> {
  if (typeof scope === 'function') return scope
  checkScopeId(scope)
  return () => scope
}
