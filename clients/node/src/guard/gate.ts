import { StaleToken } from '../errors.js'

/** One admitted request or action. */
export interface Action {
  /** Aborted with {@link StaleToken} when a higher fence arrives. */
  signal: AbortSignal
  end: () => void
}

/** What one process knows about one scope: its high-water mark, and the actions that are running. */
export class Gate {
  mark = 0
  /** Resolves when the mark is saved and nothing runs under a lower fence in any process. Undefined if that has not begun. */
  opening: Promise<void> | undefined
  open = false
  /** The actions that wait or run. The gate must be kept while there are any. */
  users = 0
  readonly #running = new Set<{ fence: number, controller: AbortController, ended: Promise<void> }>()

  constructor(private readonly scope: string) {}

  check(fence: number): void {
    if (fence < this.mark) throw new StaleToken(this.scope, fence, this.mark)
  }

  /** Refuses lower fences from now on, and tells their actions to stop. */
  raise(fence: number): void {
    if (fence <= this.mark) return
    this.mark = fence
    this.open = false
    this.opening = undefined
    for (const action of this.#running) action.controller.abort(new StaleToken(this.scope, action.fence, fence))
  }

  /** Resolves when the actions under lower fences have ended. */
  async drain(fence: number): Promise<void> {
    await Promise.all([...this.#running].filter(action => action.fence < fence).map(action => action.ended))
  }

  begin(fence: number): Action {
    let resolve: () => void
    const action = { fence, controller: new AbortController(), ended: new Promise<void>(done => { resolve = done }) }
    this.#running.add(action)
    this.users++
    return {
      signal: action.controller.signal,
      end: () => {
        if (this.#running.delete(action)) this.users--
        resolve()
      },
    }
  }
}
