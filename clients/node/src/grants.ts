import type { Grant, Token, View } from './api.js'
import type { Leadership } from './leadership.js'

// Twice the number of scopes that a session can lead. The cursor excludes views from before an older release.
const maxRemembered = 32_768

/** Applies the views of one session, in whatever order they arrive (view-order). */
export class Grants {
  /** The position of the last view that was applied. */
  position = 0
  /** The revision of the last view that was applied with all its parts. */
  known = 0
  readonly #held = new Map<string, Leadership>()
  readonly #fences = new Map<string, number>() // the latest of each scope, so that a resigned one is never led again
  #unseen = new Set<string>() // held scopes that the parts of a complete view have not listed yet

  /** `cursor` is the highest revision that any node has reported. */
  constructor(public cursor: number, private readonly create: (token: Token) => Leadership) {}

  saw(revision: number): void {
    if (revision > this.cursor) this.cursor = revision
  }

  /** Returns the leaderships that the view adds. */
  apply(view: View): Leadership[] {
    if (view.revision < this.cursor) return []
    this.cursor = view.revision
    if (view.after > this.position) return []
    if (view.after === 0) this.#unseen = new Set(this.#held.keys())
    this.position = view.position
    const gained = view.grants.filter(grant => !grant.prepare).flatMap(grant => this.#take(grant) ?? [])
    if (view.more) return gained
    for (const scope of this.#unseen) this.#drop(scope)
    this.known = view.revision
    return gained
  }

  release(leadership: Leadership): void {
    if (this.#held.get(leadership.token.scope) === leadership) this.#held.delete(leadership.token.scope)
  }

  stopAll(why: string): void {
    for (const leadership of this.#held.values()) leadership.stop(why)
  }

  loseAll(why: string): void {
    for (const leadership of this.#held.values()) leadership.lose(why)
  }

  #take({ token, handOver }: Grant): Leadership | undefined {
    const { scope, fenceToken } = token
    let gained
    if (fenceToken > (this.#fences.get(scope) ?? 0)) {
      this.#drop(scope)
      this.#remember(scope, fenceToken)
      gained = this.create(token)
      this.#held.set(scope, gained)
    }
    this.#unseen.delete(scope)
    if (handOver?.final) this.#held.get(scope)?.revoke(`the deadline of a handover has passed (${handOver.reason})`)
    else if (handOver && !handOver.preparing) this.#held.get(scope)?.stop(`a handover was requested (${handOver.reason})`)
    return gained
  }

  #drop(scope: string): void {
    this.#held.get(scope)?.lose('the cluster took the scope away')
    this.#held.delete(scope)
    this.#unseen.delete(scope)
  }

  #remember(scope: string, fence: number): void {
    this.#fences.delete(scope)
    this.#fences.set(scope, fence)
    if (this.#fences.size <= maxRemembered) return
    for (const oldest of this.#fences.keys()) {
      if (!this.#held.has(oldest) && this.#fences.delete(oldest)) return
    }
  }
}
