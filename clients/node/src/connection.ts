import type { Call } from './agent.js'
import type { Answer } from './answer.js'
import { DatedAgent } from './certificate.js'
import { ask, child } from './child.js'
import { Latch, type Signal } from './latch.js'
import type { Settings } from './settings.js'
import type { Sockets } from './sockets.js'
import type { Store } from './store.js'
import { onAbort } from './time.js'

/** The HTTPS connections to one node, or in direct mode the way to the child process. */
export class Connection {
  readonly #left = new Latch()
  #agents: Record<'shared' | 'apart', DatedAgent> | undefined

  constructor(readonly settings: Settings, readonly url: URL, private readonly sockets?: Sockets) {}

  /** Aborted once new calls go to another node. */
  get left(): Signal {
    return this.#left
  }

  /** Whether its own sockets have a certificate that was renewed since. The next call replaces them. */
  get outdated(): boolean {
    return this.#agents?.shared.outdated ?? false
  }

  /** Resolves when the response begins. Aborting the signal also ends the response's body. */
  send(call: Call, signal: Signal): Promise<Answer> {
    const { store } = this.settings
    if (store) return sendToChild(store, call, signal)
    if (!this.settings.hasBearer) return this.#sendToNode(call, undefined, signal)
    return this.#bearer(signal).then(bearer => this.#sendToNode(call, bearer, signal))
  }

  #sendToNode(call: Call, bearer: string | undefined, signal: Signal): Promise<Answer> {
    if (signal.aborted) return Promise.reject(signal.reason as Error)
    const answer = this.#agent(call.apart).send(call, bearer, signal)
    if (this.left.aborted) this.leave()
    return answer
  }

  // The bearer function may hang.
  #bearer(signal: Signal): Promise<string | undefined> {
    return new Promise((resolve, reject) => {
      const forget = onAbort(signal, () => { reject(signal.reason as Error) })
      this.settings.bearer().finally(forget).then(resolve, reject)
    })
  }

  /** Closes the idle connections, and each of the others when its call is done. */
  leave(): void {
    this.#left.abort()
    this.#retire()
  }

  #retire(): void {
    this.#agents?.shared.retire()
    this.#agents?.apart.retire()
  }

  #agent(apart = false): DatedAgent {
    const create = (): DatedAgent => new DatedAgent(this.settings, this.url)
    if (this.outdated) {
      this.#retire()
      this.#agents = undefined
    }
    return this.sockets?.agent(this.url, create) ?? (this.#agents ??= { shared: create(), apart: create() })[apart ? 'apart' : 'shared']
  }
}

function sendToChild(store: Store, { path, body, headers }: Call, signal: Signal): Promise<Answer> {
  const request = { ':path': path, ':method': body ? 'POST' : 'GET', ...body && { 'Content-Type': 'application/json' } }
  return new Promise((resolve, reject) => {
    if (signal.aborted) throw signal.reason
    const forget = onAbort(signal, () => { reject(signal.reason as Error) }) // the child may be slow to start
    child(store.program, store.registry).finally(forget).then(session => {
      if (signal.aborted) throw signal.reason
      return ask(session, { ...request, ...headers, ...store.headers }, body && JSON.stringify(body), signal)
    }).then(resolve, reject)
  })
}
