import { Latch, type Signal } from './latch.js'

const atOnce = Latch.aborted()

/** The registry cannot tell two calls of one session apart, so a pool's calls for one scope take turns. */
export class Lines<W extends { arrival: number }> {
  readonly #lines = new Map<string, { waiter: W, turn?: Latch }[]>()

  first(scope: string): W | undefined {
    return this.#lines.get(scope)?.[0]?.waiter
  }

  before(scope: string, waiter: W): W[] {
    const line = this.#lines.get(scope)?.map(each => each.waiter) ?? []
    return line.slice(0, line.indexOf(waiter))
  }

  /** The signal announces the turn. A waiter that comes back goes before those that arrived after it, except the first in line. */
  enter(scope: string, waiter: W): Signal {
    const line = this.#lines.get(scope) ?? [{ waiter }]
    let place = line.find(each => each.waiter === waiter)
    if (!place) {
      const later = line.findIndex((each, index) => index > 0 && each.waiter.arrival > waiter.arrival)
      line.splice(later < 0 ? line.length : later, 0, place = { waiter, turn: new Latch() })
    }
    this.#lines.set(scope, line)
    return place.turn ?? atOnce
  }

  leave(scope: string, waiter: W): void {
    const line = this.#lines.get(scope)?.filter(each => each.waiter !== waiter) ?? []
    if (line.length > 0) this.#lines.set(scope, line)
    else this.#lines.delete(scope)
    line[0]?.turn?.abort('first')
  }
}
