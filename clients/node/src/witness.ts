import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { dirname } from 'node:path'
import type { Log } from './log.js'

const machineSocket = '/run/omnirelay/witness.sock'

/** The secret with which a witness, or the child of direct mode, ends the sessions of this process. */
export const exitKey = randomBytes(32).toString('hex')

/** The label that entrusts a session to them. */
export const exitLabel = { 'exit-digest': createHash('sha256').update(exitKey).digest('hex') }

/** Lets the host's witness report the exit of this process, so that a successor need not wait (docs/build/failover.md). */
export class Witness {
  static readonly #byPath = new Map<string, Witness>()

  #socket: Socket | undefined
  #warned = false

  /** Returns the witness that all clients of this process share, or undefined if there is none. */
  static at(path = existsSync(dirname(machineSocket)) ? machineSocket : 'off'): Witness | undefined {
    if (path !== 'off' && !Witness.#byPath.has(path)) Witness.#byPath.set(path, new Witness(path))
    return Witness.#byPath.get(path)
  }

  private constructor(private readonly path: string) {}

  /** Connects, or connects again if the witness has restarted. The socket does not keep the process alive. */
  connect(log: Log): void {
    if (this.#socket) return
    const warn = (why: string): void => {
      if (!this.#warned) log(`no witness watches this process, so after a crash its successor waits for the lease: ${why}`)
      this.#warned = true
    }
    this.#socket = connect({ path: this.path }).unref().setEncoding('utf8')
      .on('data', (answer: string) => { if (answer.startsWith('error')) warn(answer.trim()) })
      .on('error', error => { warn(error.message) })
      .on('close', () => { this.#socket = undefined })
    this.#socket.write(`watch ${exitKey} ${process.pid}\n`)
  }
}
