import type { IncomingMessage } from 'node:http'
import { fastifyHandler, type RawReply, type RawRequest } from '../guard/fastify.js'
import { middleware, type Middleware } from '../guard/middleware.js'
import type { Leader } from '../leaders.js'
import type { Lease, Work } from '../lease.js'
import { checkNames, clientNames, readNames, type ClientOptions, type ReadOptions } from '../options.js'
import { Settings } from '../settings.js'
import { checkServiceTtl } from '../store.js'
import { closable } from '../testing.js'
import { checkWork, finish } from '../work.js'
import { Gate } from './gate.js'
import { HttpGate, type GateOptions, type KeyOf } from './http.js'
import { Layout } from './layout.js'
import { Loads, type Readiness } from './loads.js'
import { Owners } from './owners.js'
import { checkWorkerOptions, Worker, type WorkerOptions } from './worker.js'

/**
 * Spreads the keys of a service over its processes. Each key belongs permanently to one shard. Each shard is a scope, and its leader
 * owns the shard's keys. Workers in Go, Python and Node.js can share a set.
 */
export class Shards {
  readonly #layout: Layout
  readonly #options: ClientOptions
  readonly #settings: Settings
  readonly #gate = new Gate()
  readonly #http: HttpGate
  readonly #loads: Loads
  #owners: Owners | undefined
  #isRunning = false

  /** The count is from 1 to 10,000. If the set has another one, {@link run} and {@link owner} reject with the code `conflict`. */
  constructor(readonly name: string, readonly count: number, options: ClientOptions = {}) {
    this.#layout = new Layout(name, count)
    checkNames('new Shards', options, clientNames)
    this.#options = { ...options }
    this.#settings = new Settings(options)
    checkServiceTtl(this.#settings.store)
    this.#http = new HttpGate(this.#layout, this.#gate, this.#settings.log)
    this.#loads = new Loads(name, this.#settings.process)
  }

  /** Returns the shard of a key, counting from 0. This mapping never changes, so stored data can depend on it. */
  of(key: string): number {
    return this.#layout.of(key)
  }

  /** Returns the scope of a shard, such as `shard/orders/0007`. */
  scope(shard: number): string {
    return this.#layout.scope(shard)
  }

  /** Returns whether this process serves a key now. A handover does not wait for what follows, so do work in {@link serving}. */
  owns(key: string): boolean {
    return this.#gate.serves(this.#layout.scopeOf(key))
  }

  /**
   * Resolves to the last known owner of a key, or to undefined if it has none. The first call starts a table that follows the set's
   * events, and waits until that is filled or the signal is aborted. Later calls send no request.
   */
  async owner(key: string, options: ReadOptions = {}): Promise<Leader | undefined> {
    checkNames('shards.owner', options, readNames)
    const shard = this.of(key)
    if (!this.#owners || this.#owners.isClosed) this.#owners = new Owners(this.#settings, this.#layout)
    return this.#owners.of(shard, options.signal)
  }

  /** Closes the table of {@link owner} and its stream, which a later call opens again. It does not stop {@link run}. */
  close(): void {
    this.#owners?.close()
  }

  /**
   * Declares any missing shards, and owns this process's share of them until the signal is aborted. It then serves each shard until
   * a successor is ready, so keep your server open until it resolves. It rejects with {@link Refused} if a retry would not help.
   */
  async run(options: WorkerOptions = {}): Promise<void> {
    checkWorkerOptions(options)
    if (this.#isRunning) throw new TypeError(`this process already runs the set ${this.name}; wait until that call has settled`)
    const { address } = options, settings = address === undefined ? this.#settings : new Settings({ ...this.#options, address })
    const worker = new Worker(settings, this.#layout, this.#gate, this.#loads, { ...options })
    this.#isRunning = true
    try {
      await closable(undefined, closed => worker.run(closed))
    } finally {
      this.#isRunning = false
    }
  }

  /** Calls the work if this process owns the key, and a handover waits for it. Otherwise it rejects with {@link Misrouted}. */
  async serving<T>(key: string, work: Work<T>): Promise<T> {
    checkWork(work)
    const { lease, end } = this.#gate.enter(this.#layout.scopeOf(key))
    try {
      return await finish(work(lease))
    } finally {
      end()
    }
  }

  /** Returns middleware for Express or node:http that works like {@link serving}, and answers a misrouted request with status 421. */
  middleware<R extends IncomingMessage = IncomingMessage>(keyOf: KeyOf<R>, options: GateOptions = {}): Middleware<R> {
    return middleware(this.#http.policy('shards.middleware', keyOf, options))
  }

  /** Wraps the handler of a Fastify route like {@link middleware}. TypeScript needs the route's type, as in `app.post<{ Params: P }>`. */
  fastify<Q extends RawRequest, P extends RawReply, T>(
    keyOf: KeyOf<Q>, handler: (request: Q, reply: P) => T, options?: GateOptions,
  ): (request: Q, reply: P) => Promise<Awaited<T>>
  fastify(keyOf: KeyOf<RawRequest>, handler: (request: RawRequest, reply: RawReply) => unknown, options: GateOptions = {}): unknown {
    return fastifyHandler(this.#http.policy('shards.fastify', keyOf, options), handler)
  }

  /** Returns the lease under which this set admitted a request. It throws if the set has not. In Fastify, pass `request.raw`. */
  leaseOf(request: IncomingMessage): Lease {
    return this.#http.leaseOf(request)
  }

  /** Answers a readiness probe, so that a release that cannot open shards stops its own rollout. It sends no request. */
  readiness(): Readiness {
    return this.#loads.readiness()
  }
}
