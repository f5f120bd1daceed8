import { GaveUp, Unavailable } from '../errors.js'
import { Latch, type Signal } from '../latch.js'
import type { Leader } from '../leaders.js'
import type { Settings } from '../settings.js'
import { closable } from '../testing.js'
import { idle, onAbort, sleep } from '../time.js'
import { events, type LeadershipEvent } from '../watch.js'
import { checkCount } from './count.js'
import type { Layout } from './layout.js'

const askAgainAfter = 1000

/** The owners of a set's shards, as its events report them. It keeps the last known ones in an outage, and keeps no process alive. */
export class Owners {
  readonly #closed = new Latch()
  readonly #checked = new Latch()
  readonly #filled = new Latch()
  #redeclared = new Latch() // aborted when the count may have changed since the latest check
  #leaders = new Map<string, Leader>()
  #snapshot = new Map<string, Leader>() // which has not ended yet
  #countRefusal: Error | undefined
  #streamRefusal: Error | undefined

  constructor(private readonly settings: Settings, private readonly layout: Layout) {
    void closable(undefined, signal => {
      onAbort(signal, () => { this.close() })
      return Promise.all([this.#keepChecked(), this.#follow()])
    })
  }

  get isClosed(): boolean {
    return this.#closed.aborted
  }

  close(): void {
    this.#closed.abort('closed')
  }

  /** Waits only until the count has been checked and the first snapshot has arrived. */
  async of(shard: number, signal: Signal | undefined): Promise<Leader | undefined> {
    const scope = this.layout.scope(shard)
    for (const step of [this.#checked, this.#filled]) {
      if (!step.aborted) await sleep(Infinity, step, this.#closed, signal)
      if (!step.aborted) throw new GaveUp(`gave up finding the owner of ${scope}`, { cause: signal?.reason })
      if (this.#countRefusal) throw this.#countRefusal
    }
    const leader = this.#leaders.get(scope), refusal = this.#streamRefusal ?? (leader && this.layout.conflictWith(shard, leader.labels))
    if (refusal) throw refusal
    return leader
  }

  async #keepChecked(): Promise<void> {
    while (!this.isClosed) {
      const redeclared = this.#redeclared = new Latch()
      try {
        await checkCount(this.settings, this.layout, this.#closed)
        this.#countRefusal = undefined
      } catch (error) {
        if (error instanceof Unavailable) return
        this.#countRefusal = error as Error
      }
      this.#checked.abort('checked')
      await idle(askAgainAfter, this.#closed)
      if (!this.#countRefusal) await idle(Infinity, redeclared, this.#closed)
    }
  }

  // A refusal can pass, as when a grant is added.
  async #follow(): Promise<void> {
    while (!this.isClosed) {
      try {
        for await (const event of events(this.settings, `${this.layout.prefix}*`, this.#closed, { background: true })) this.#apply(event)
      } catch (error) {
        this.#streamRefusal = error as Error
        this.#snapshot.clear()
        this.#filled.abort('refused')
        await idle(askAgainAfter, this.#closed)
      }
    }
  }

  #apply({ kind, scope, leader, reason }: LeadershipEvent): void {
    if (kind === 'SNAPSHOT' && leader) this.#snapshot.set(scope, leader)
    else if (kind === 'ELECTED' && leader) this.#leaders.set(scope, leader)
    else if (['STEPPED_DOWN', 'EXPIRED', 'LOST'].includes(kind)) this.#leaders.delete(scope)
    else if (['SCOPE_DECLARED', 'SCOPE_RETIRED'].includes(kind)) this.#redeclared.abort(kind)
    else if (kind === 'OBSERVED' && reason === 'resync') this.#snapshot.clear()
    else if (kind === 'OBSERVED' && reason === 'snapshot-end') this.#useSnapshot()
  }

  #useSnapshot(): void {
    if (this.#filled.aborted) this.#redeclared.abort('events were missed')
    this.#leaders = this.#snapshot
    this.#snapshot = new Map()
    this.#streamRefusal = undefined
    this.#filled.abort('filled')
  }
}
