import type { Agent } from 'node:https'
import { Throttle } from './throttle.js'

/** The HTTPS connections that several calls share. Idle ones do not keep the process alive. */
export class Sockets {
  /** The index of the node that has most recently taken over. */
  preferred: number | undefined
  readonly throttle = new Throttle()
  readonly #agents = new Map<string, Agent>()

  agent(url: URL, create: () => Agent): Agent {
    const agent = this.#agents.get(url.origin) ?? create()
    this.#agents.set(url.origin, agent)
    return agent
  }

  /** Makes later calls connect again, with the current certificates. */
  clear(): void {
    this.#agents.forEach(retire)
    this.#agents.clear()
  }
}

/** Closes the idle connections, and each of the others when its call is done. */
export function retire(agent: Agent): void {
  agent.keepSocketAlive = () => false
  for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy()
}
