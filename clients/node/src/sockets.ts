import type { Agent } from 'node:https'
import type { Socket } from 'node:net'
import type { DatedAgent } from './certificate.js'
import { Contact } from './overtime.js'
import { Throttle } from './throttle.js'
import { now, roughlyNow } from './time.js'

/** The HTTPS connections that several calls share. Idle ones do not keep the process alive. */
export class Sockets {
  /** The index of the node that has most recently taken over. */
  preferred: number | undefined
  readonly throttle = new Throttle()
  readonly contact = new Contact()
  readonly #agents = new Map<string, DatedAgent>()
  readonly #idleSince = new WeakMap<Socket, number>()

  agent(url: URL, create: () => DatedAgent): Agent {
    if (this.#agents.get(url.origin)?.outdated) this.clear()
    const agent = this.#agents.get(url.origin) ?? create().on('free', (socket: Socket) => this.#idleSince.set(socket, roughlyNow()))
    this.#agents.set(url.origin, agent)
    return agent
  }

  /** Closes the idle connections that have delivered nothing for a time. */
  closeIdleFor(ms: number): void {
    for (const socket of [...this.#agents.values()].flatMap(agent => Object.values(agent.freeSockets).flat())) {
      if (socket && now() - (this.#idleSince.get(socket) ?? 0) >= ms) socket.destroy()
    }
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
