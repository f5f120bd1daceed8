import { request, type Agent } from 'node:https'
import type { Answer } from './answer.js'
import { DatedAgent } from './certificate.js'
import { ask, child } from './child.js'
import { Latch, type Signal } from './latch.js'
import type { Settings } from './settings.js'
import { retire, type Sockets } from './sockets.js'
import type { Store } from './store.js'
import { now, onAbort } from './time.js'

export interface Call {
  path: string
  /** With a body the call is a POST, and otherwise a GET. */
  body?: object
  headers?: Record<string, string>
  /** Uses a separate socket, so that other calls need no handshake while the node holds this one. */
  apart?: boolean
  /** The call keeps no process alive. */
  background?: boolean
  /** Is called after the TCP and the TLS handshake of a new connection, with the time since the request. */
  connected?: (took: number) => void
}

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
    return store ? sendToChild(store, call, signal) : this.#sendToNode(call, signal)
  }

  #sendToNode({ path, body, headers, apart, background, connected }: Call, signal: Signal): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const forget = onAbort(signal, () => { reject(signal.reason as Error) }) // the bearer function may hang
      this.settings.bearer().then(bearer => {
        forget()
        if (signal.aborted) throw signal.reason
        const sent = request(new URL(path, this.url), {
          agent: this.#agent(apart),
          method: body ? 'POST' : 'GET',
          headers: { ...headers, ...body && { 'Content-Type': 'application/json' }, ...bearer && { Authorization: `Bearer ${bearer}` } },
        }, response => {
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: response })
        }).on('socket', socket => {
          if (background) socket.unref()
          if (!connected || !socket.connecting) return
          const began = now()
          for (const step of ['connect', 'secureConnect']) socket.once(step, () => { connected(now() - began) })
        }).on('error', reject)
        sent.on('close', onAbort(signal, () => sent.destroy(new Error('the request was aborted')))).end(body && JSON.stringify(body))
        if (this.left.aborted) this.leave()
      }).catch(reject)
    })
  }

  /** Closes the idle connections, and each of the others when its call is done. */
  leave(): void {
    this.#left.abort()
    Object.values<Agent>(this.#agents ?? {}).forEach(retire)
  }

  #agent(apart = false): Agent {
    const create = (): DatedAgent => new DatedAgent(this.settings, this.url)
    if (this.outdated) {
      Object.values<Agent>(this.#agents ?? {}).forEach(retire)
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
