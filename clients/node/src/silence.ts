import type { Signal } from './latch.js'
import { after, onAbort } from './time.js'

/** The error of a call whose node has sent nothing in time. */
export class TimedOut extends Error {}

/** Calls `expired` after a silence of `longest` ms, or after `usual` ms once `giveUp` is aborted. */
export class Silence {
  #cancels: (() => void)[] = []

  constructor(
    private readonly limits: { usual: number, longest: number, giveUp: Signal | undefined, keepsAlive: boolean },
    private readonly expired: () => void,
  ) {
    this.restart()
  }

  restart(): void {
    const { usual, longest, giveUp, keepsAlive } = this.limits
    const extend = (): void => { this.#cancels = [after(longest - usual, this.expired, keepsAlive), onAbort(giveUp, this.expired)] }
    this.stop()
    this.#cancels = [after(usual, longest > usual ? extend : this.expired, keepsAlive)]
  }

  stop(): void {
    for (const cancel of this.#cancels) cancel()
  }
}
