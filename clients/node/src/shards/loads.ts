/** Says whether a new worker may replace an old one. */
export interface Readiness {
  ready: boolean
  /** The status for a readiness probe. */
  status: 200 | 503
  /** `ready`, or the reason why the worker is not. */
  text: string
}

/** A load that was cancelled says nothing about the worker. */
export type LoadResult = 'succeeded' | 'failed' | 'cancelled'

const campaigning = new Set<Loads>()

/** Follows the calls of `gained` for one set until a shard has opened (docs/reference/shards.md). */
export class Loads {
  #running = 0
  #failure = ''
  #hasOpened = false

  constructor(private readonly name: string, private readonly process: string) {}

  /** A worker campaigns from its first lease until its run ends. */
  campaigns(does: boolean): void {
    if (does) campaigning.add(this)
    else campaigning.delete(this)
  }

  begin(): void {
    this.#running++
  }

  end(scope: string, result: LoadResult): void {
    this.#running--
    if (result === 'succeeded') this.#hasOpened = true
    if (result === 'failed') this.#failure = `gained failed or timed out for ${scope}; see the worker's log`
  }

  readiness(): Readiness {
    const why = this.#obstacle()
    if (why) return { ready: false, status: 503, text: `no shard of ${this.name} has opened: ${why}` }
    return { ready: true, status: 200, text: 'ready' }
  }

  // The failures in the process's other sets count too, because they can keep this set's shards away.
  #obstacle(): string | undefined {
    if (this.#hasOpened) return undefined
    if (!campaigning.has(this)) return 'the worker is not campaigning'
    const unproven = [this, ...campaigning].filter(set => set.process === this.process && !set.#hasOpened)
    return unproven.map(set => set.#failure || (set.#running > 0 ? 'gained is still running' : '')).find(Boolean)
  }
}
