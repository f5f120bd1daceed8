import { Agent, type AgentOptions, type RequestOptions } from 'node:https'
import type { Duplex } from 'node:stream'
import { lookupFor } from './lookup.js'

const nextAddressAfter = 250 // Node.js's default

// Whether a connection uses the short wait: by host and port after a failure, and otherwise as the latest successful one did.
const afterFailure = new Map<string, boolean>()
let afterSuccess = true

/**
 * Connects to the first address of a name that answers.
 *
 * The requests of a short lease would time out before Node.js tries a second address, so this agent moves on sooner. Node.js then
 * abandons the first address, which may only be far away. The short and the usual wait therefore take turns until one succeeds.
 */
export class NodeAgent extends Agent {
  readonly #shortWait: number

  constructor(ttl: number, options: AgentOptions) {
    super({ ...options, lookup: lookupFor(ttl) })
    this.#shortWait = Math.ceil(ttl / 8)
  }

  override createConnection(options: RequestOptions, done?: (error: Error | null, socket: Duplex) => void): Duplex | null | undefined {
    if (this.#shortWait >= nextAddressAfter) return super.createConnection(options, done)
    const host = this.getName({ host: options.host, port: options.port }), hurries = afterFailure.get(host) ?? afterSuccess
    const socket = super.createConnection({ ...options, ...hurries && { autoSelectFamilyAttemptTimeout: this.#shortWait } }, done)
    const failed = (): void => { afterFailure.set(host, !hurries) }
    return socket?.once('close', failed).once('connect', () => {
      socket.off('close', failed)
      afterSuccess = hurries
    })
  }
}
