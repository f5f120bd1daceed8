import { setImmediate } from 'node:timers'
import type { BatchCall, BatchResult } from './api.js'
import { Refused } from './errors.js'
import type { Signal } from './latch.js'
import { Nodes, refusalOf } from './nodes.js'
import type { Settings } from './settings.js'
import type { Sockets } from './sockets.js'

const maxCalls = 32 // in one request, whose body a node limits to 64 KiB by default

interface Entry {
  settings: Settings
  call: BatchCall
  giveUp: Signal
  resolve: (answer?: object) => void
  reject: (error: unknown) => void
}

/**
 * Sends the takes and resignations that a pool makes in one turn of the event loop in shared requests, because a request costs
 * more CPU time than the rest of a job. No call waits for an earlier request, and each keeps its own request id.
 */
export class Batches {
  readonly #entries: Entry[] = []
  #isRefused = false // as by a node of 1.0

  constructor(private readonly sockets: Sockets) {}

  /** Makes the first attempt of a call; see {@link SharedAttempt}. */
  attempt(settings: Settings, call: BatchCall, giveUp: Signal): Promise<object | undefined> {
    if (settings.store || this.#isRefused) return Promise.resolve(undefined)
    return new Promise((resolve, reject) => {
      if (this.#entries.push({ settings, call, giveUp, resolve, reject }) === 1) setImmediate(() => { this.#flush() })
    })
  }

  #flush(): void {
    for (let first; (first = this.#entries[0]);) {
      const entries = this.#entries.splice(0, maxCalls)
      if (entries.length === 1) first.resolve()
      else void this.#send(first.settings, entries)
    }
  }

  async #send(settings: Settings, entries: Entry[]): Promise<void> {
    let sent: Entry[] = []
    // The request may have to wait for a connection, and calls that have given up by then must stay unsent.
    const calls = { toJSON: () => (sent = entries.filter(entry => !entry.giveUp.aborted)).map(entry => entry.call) }
    try {
      const { results } = await new Nodes(settings, { uses: this.sockets, quiet: true })
        .call<{ results: BatchResult[] }>({ path: '/control/jobs/batch', body: { calls } })
      sent.forEach(({ resolve, reject }, i) => {
        const { take, resign, refusal } = results[i] ?? {}
        if (refusal) reject(refusalOf(settings, refusal))
        else if (take ?? resign) resolve(take ?? resign)
        else reject(new Error('the answer to a batch lacks the result of a call'))
      })
    } catch (error) {
      if (error instanceof Refused) this.#isRefused = true // none of the calls was executed
      else for (const { reject } of sent) reject((error as Error).cause ?? error)
    }
    for (const { resolve } of entries) resolve() // the others go alone
  }
}
