import { validateHeaderValue } from 'node:http'
import { getDefaultAutoSelectFamilyAttemptTimeout, isIP, type OnReadOpts } from 'node:net'
import { connect, type SecureContext, type TLSSocket } from 'node:tls'
import type { Answer } from './answer.js'
import type { Signal } from './latch.js'
import { Link } from './link.js'
import { lookupFor } from './lookup.js'
import { now, roughlyNow } from './time.js'

const maxIdle = 256
const probeAfter = 1000 // of silence, TCP checks that the node is still there

// Whether a connection uses the short wait: by host and port after a failure, and otherwise as the latest successful one did.
const afterFailure = new Map<string, boolean>()
let afterSuccess = true

export interface Call {
  /** It must be percent-encoded. */
  path: string
  /** With a body the call is a POST, and otherwise a GET. */
  body?: object | undefined
  headers?: Record<string, string>
  /** Uses a separate socket, so that other calls need no handshake while the node holds this one. */
  apart?: boolean | undefined
  /** The call keeps no process alive. */
  background?: boolean
  /** Is called after the TCP and the TLS handshake of a new connection, with the time since the request. */
  connected?: (took: number) => void
}

/** Sends HTTPS requests to one node, and keeps their connections for later ones. Idle connections keep no process alive. */
export class NodeAgent {
  readonly #host: string
  #idle: { link: Link, since: number }[] = [] // the latest is last
  #session: Buffer | undefined // lets a handshake resume an earlier one
  #isRetired = false

  constructor(private readonly ttl: number, protected readonly url: URL, private readonly secureContext: SecureContext | undefined) {
    this.#host = url.host
  }

  /** Resolves when the response begins. Aborting the signal also ends the response's body. */
  send(call: Call, bearer: string | undefined, signal: Signal): Promise<Answer> {
    const request = this.#format(call, bearer)
    let link
    do link = this.#idle.pop()?.link
    while (link && !link.socket.writable)
    link ??= this.#open(call)
    if (call.background) link.socket.unref()
    else link.socket.ref()
    return link.send(request, signal)
  }

  /** Closes the idle connections that have delivered nothing for a time. */
  closeIdleFor(ms: number): void {
    for (const { link, since } of this.#idle) if (now() - since >= ms) link.socket.destroy()
  }

  /** Closes the idle connections, and each of the others when its call is done. */
  retire(): void {
    this.#isRetired = true
    for (const { link } of this.#idle) link.socket.destroy()
  }

  #format({ path, body, headers }: Call, bearer: string | undefined): string {
    let head = `${body ? 'POST' : 'GET'} ${path} HTTP/1.1\r\nHost: ${this.#host}\r\n`
    if (headers ?? bearer) {
      for (const [name, value] of Object.entries({ ...headers, ...bearer && { Authorization: `Bearer ${bearer}` } })) {
        validateHeaderValue(name, value)
        head += `${name}: ${value}\r\n`
      }
    }
    if (!body) return `${head}\r\n`
    const json = JSON.stringify(body)
    return `${head}Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(json)}\r\n\r\n${json}`
  }

  #open({ connected }: Call): Link {
    const link = new Link(onread => this.#connect(onread), () => {
      socket.unref()
      if (this.#isRetired || this.#idle.length >= maxIdle) socket.destroy()
      else this.#idle.push({ link, since: roughlyNow() })
    })
    const socket: TLSSocket = link.socket.setNoDelay().setKeepAlive(true, probeAfter), began = now()
    socket.on('session', (session: Buffer) => { this.#session = session }).once('close', (failed: boolean) => {
      if (failed) this.#session = undefined
      this.#idle = this.#idle.filter(each => each.link !== link)
    })
    if (connected) for (const step of ['connect', 'secureConnect']) socket.once(step, () => { connected(now() - began) })
    return link
  }

  // Connects to the first address of a name that answers.
  //
  // The requests of a short lease would time out before Node.js tries a second address, so this moves on sooner. Node.js then
  // abandons the first address, which may only be far away. The short and the usual wait therefore take turns until one succeeds.
  #connect(onread: OnReadOpts): TLSSocket {
    const { ttl, url, secureContext } = this, host = url.hostname.replace(/^\[|\]$/g, ''), shortWait = Math.ceil(ttl / 8)
    const options = {
      host, port: Number(url.port || 443), lookup: lookupFor(ttl), secureContext, session: this.#session, onread,
      rejectUnauthorized: true, // NODE_TLS_REJECT_UNAUTHORIZED=0 changes the default, and is meant for other libraries
      ...!isIP(host) && { servername: host },
    }
    if (shortWait >= getDefaultAutoSelectFamilyAttemptTimeout()) return connect(options)
    const hurries = afterFailure.get(this.#host) ?? afterSuccess, failed = (): void => { afterFailure.set(this.#host, !hurries) }
    const socket = connect({ ...options, ...hurries && { autoSelectFamilyAttemptTimeout: shortWait } })
    return socket.once('close', failed).once('connect', () => {
      socket.off('close', failed)
      afterSuccess = hurries
    })
  }
}
