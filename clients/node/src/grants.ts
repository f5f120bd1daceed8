import type { Claim, Grant, Token, View } from './api.js'
import type { Leadership } from './leadership.js'

// Twice the number of scopes that a session can lead. The cursor excludes views from before an older release.
const maxRemembered = 32_768

/** The latest leadership of a scope, so that a resigned one is never led again. */
interface Latest {
  fence: number
  /** Views before this revision do not show it yet. */
  takenAt: number
  /** Views from this revision on should no longer show it. */
  releasedAt: number
}

/** Applies the views of one session, in whatever order they arrive (view-order). */
export class Grants {
  /** The position of the last view that was applied. */
  position = 0
  /** The revision of the last view that was applied with all its parts. */
  known = 0
  /** The revision of the latest take, which views may not have reached yet. */
  adopted = 0
  /** Is called if a view still shows a leadership that was spent, as after a lost write. */
  lingers: ((claim: Claim) => void) | undefined
  #applied = 0 // the revision of the last part of a view
  readonly #held = new Map<string, Leadership>()
  readonly #fences = new Map<string, Latest>()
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
    this.#applied = view.revision
    const isShown = (scope: string): boolean => view.revision >= (this.#fences.get(scope)?.takenAt ?? 0)
    if (view.after === 0) this.#unseen = new Set([...this.#held.keys()].filter(isShown))
    this.position = view.position
    const gained = view.grants.filter(grant => !grant.prepare).flatMap(grant => this.#take(grant, 0) ?? [])
    if (view.more) return gained
    for (const scope of this.#unseen) this.#drop(scope)
    this.known = view.revision
    return gained
  }

  /** Returns the leadership that the answer to a take adds. */
  adopt(grant: Grant, revision: number): Leadership | undefined {
    this.adopted = Math.max(this.adopted, revision)
    return revision > this.#applied ? this.#take(grant, revision) : undefined
  }

  /** Releases a leadership, which views may not have shown yet. */
  spend({ scope, fenceToken: fence }: Claim, releasedAt: number): void {
    if (fence < (this.#fences.get(scope)?.fence ?? 0)) return
    this.#held.delete(scope)
    this.#remember(scope, { fence, takenAt: 0, releasedAt })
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

  #take(grant: Grant, takenAt: number): Leadership | undefined {
    const { token, handOver } = grant, { scope, fenceToken } = token
    const { fence = 0, releasedAt = Infinity } = this.#fences.get(scope) ?? {}
    if (fenceToken < fence) return undefined
    if (fenceToken === fence && this.#applied >= releasedAt) this.lingers?.({ scope, fenceToken })
    let gained
    if (fenceToken > fence) {
      this.#drop(scope)
      this.#remember(scope, { fence: fenceToken, takenAt, releasedAt: Infinity })
      gained = this.create(token)
      this.#held.set(scope, gained)
    }
    this.#unseen.delete(scope)
    this.#held.get(scope)?.noteGrant(grant)
    if (handOver?.final) this.#held.get(scope)?.revoke(`the deadline of a handover has passed (${handOver.reason})`)
    else if (handOver && !handOver.preparing) this.#held.get(scope)?.stop(`a handover was requested (${handOver.reason})`)
    return gained
  }

  #drop(scope: string): void {
    this.#held.get(scope)?.lose('the cluster took the scope away')
    this.#held.delete(scope)
    this.#unseen.delete(scope)
  }

  #remember(scope: string, latest: Latest): void {
    this.#fences.delete(scope)
    this.#fences.set(scope, latest)
    if (this.#fences.size <= maxRemembered) return
    for (const oldest of this.#fences.keys()) {
      if (!this.#held.has(oldest) && this.#fences.delete(oldest)) return
    }
  }
}
