/** What the package waits for: a caller's signal, or one of its own. */
export type Signal = AbortSignal | Latch

/**
 * An AbortController and its signal in one, for use inside the package. A job needs more than ten, and real ones would take
 * a large part of its CPU time. Users always get a real AbortSignal.
 */
export class Latch {
  #aborted = false
  #reason: unknown
  #listeners: Set<() => void> | undefined

  static aborted(): Signal {
    const latch = new Latch()
    latch.abort()
    return latch
  }

  get aborted(): boolean {
    return this.#aborted
  }

  /** The default is that of an AbortSignal. It is created only on demand, because it has a stack trace. */
  get reason(): unknown {
    if (this.#aborted && this.#reason === undefined) this.#reason = AbortSignal.abort().reason
    return this.#reason
  }

  /** Only the first call has an effect. */
  abort(reason?: unknown): void {
    if (this.#aborted) return
    this.#aborted = true
    this.#reason = reason
    for (const listener of this.#listeners ?? []) listener()
    this.#listeners = undefined
  }

  /** Like {@link onAbort}, for a latch that is not aborted yet. The listener must not throw. */
  listen(listener: () => void): () => void {
    const all = this.#listeners ??= new Set()
    all.add(listener)
    return () => all.delete(listener)
  }
}
