import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { lookupFor } from './lookup.js'
import type { Settings } from './settings.js'
import { onAbort } from './time.js'

const maxAnswer = 4 << 20 // characters

export interface Call {
  path: string
  /** With a body the call is a POST, and otherwise a GET. */
  body?: object
  headers?: Record<string, string>
}

/** The HTTPS connections to one node. */
export class Connection {
  readonly #left = new AbortController()
  #agent: Agent | undefined

  constructor(private readonly settings: Settings, readonly url: URL) {}

  /** Aborted once new calls go to another node. */
  get left(): AbortSignal {
    return this.#left.signal
  }

  /** Resolves when the response begins. Aborting the signal also ends the response's body. */
  send({ path, body, headers }: Call, signal: AbortSignal): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const forget = onAbort(signal, () => { reject(signal.reason as Error) }) // the bearer function may hang
      this.settings.bearer().then(bearer => {
        forget()
        signal.throwIfAborted()
        const lookup = lookupFor(this.settings.ttl)
        this.#agent ??= new Agent({ keepAlive: true, noDelay: true, lookup, secureContext: this.settings.tls() })
        request(new URL(path, this.url), {
          agent: this.#agent,
          signal,
          method: body ? 'POST' : 'GET',
          headers: { ...headers, ...body && { 'Content-Type': 'application/json' }, ...bearer && { Authorization: `Bearer ${bearer}` } },
        }, resolve).on('error', reject).end(body && JSON.stringify(body))
        if (this.left.aborted) this.leave()
      }).catch(reject)
    })
  }

  /** Closes the idle connections, and each of the others when its call is done. */
  leave(): void {
    this.#left.abort()
    if (!this.#agent) return
    this.#agent.keepSocketAlive = () => false
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy()
  }
}

export async function readJson(response: IncomingMessage): Promise<object> {
  let text = ''
  for await (const part of response.setEncoding('utf8') as AsyncIterable<string>) {
    text += part
    if (text.length > maxAnswer) throw new Error('the answer is larger than 4 MiB')
  }
  if (!text.trimStart().startsWith('{')) throw new Error(`the answer has status ${response.statusCode ?? 0} and is not JSON`)
  return JSON.parse(text) as object
}
