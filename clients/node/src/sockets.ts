import type { DatedAgent } from './certificate.js'
import { Contact } from './overtime.js'
import { Throttle } from './throttle.js'

/** The HTTPS connections that several calls share. Idle ones do not keep the process alive. */
export class Sockets {
  /** The index of the node that has most recently taken over. */
  preferred: number | undefined
  readonly throttle = new Throttle()
  readonly contact = new Contact()
  readonly #agents = new Map<string, DatedAgent>()

  agent(url: URL, create: () => DatedAgent): DatedAgent {
    if (this.#agents.get(url.origin)?.outdated) this.clear()
    const agent = this.#agents.get(url.origin) ?? create()
    this.#agents.set(url.origin, agent)
    return agent
  }

  /** Closes the idle connections that have delivered nothing for a time. */
  closeIdleFor(ms: number): void {
    for (const agent of this.#agents.values()) agent.closeIdleFor(ms)
  }

  /** Makes later calls connect again, with the current certificates. */
  clear(): void {
    for (const agent of this.#agents.values()) agent.retire()
    this.#agents.clear()
  }
}
