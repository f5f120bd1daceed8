import { Agent } from 'node:https'
import { lookupFor } from './lookup.js'
import type { Settings } from './settings.js'

const longestNotice = 7 * 86_400_000 // nodes warn this early, or in the last quarter of a short lifetime
const checkEvery = 5000

/** Connects with one certificate. That one is proven, so it stays in use until shortly before the nodes would warn of it. */
export class DatedAgent extends Agent {
  readonly #end: number = Infinity
  #checkAt = Infinity
  #outdated = false

  constructor(private readonly settings: Settings) {
    const { context, validity } = settings.credentials() ?? {}
    super({ keepAlive: true, noDelay: true, lookup: lookupFor(settings.ttl), secureContext: context })
    if (!validity) return
    this.#end = validity.end
    this.#checkAt = validity.end - Math.min(longestNotice, (validity.end - validity.start) / 4) * (1.125 + Math.random() / 8)
  }

  /** Whether calls should use new connections, because the certificate was renewed. */
  get outdated(): boolean {
    if (!this.#outdated && Date.now() >= this.#checkAt) {
      const current = this.settings.credentials()?.validity
      this.#checkAt = Date.now() + checkEvery
      this.#outdated = current !== undefined && current.start <= Date.now() && current.end > this.#end
    }
    return this.#outdated
  }
}
