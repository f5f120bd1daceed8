import type { Opened } from './api.js'
import type { Leadership } from './leadership.js'
import type { Log } from './log.js'
import { Nodes } from './nodes.js'
import { Resignations } from './resignations.js'
import { Session } from './session.js'
import type { Settings } from './settings.js'
import type { Sockets } from './sockets.js'
import { afterIdle, now, onAbort, within } from './time.js'

/** How long an unused session or pool stays open. */
export const keepIdle = 2000

const room = 16_000 // bytes; a session may have 256 selectors of 16 KiB in all
const closeWithin = 5000

/** A call's part in a session. */
export interface Seat {
  shared: SharedSession
  /** It is empty if the call only reports a result. */
  scope: string
  size: number
  log: Log
  stands: boolean
  /** The fencing token of the run that the call has taken. */
  taken?: number | undefined
  /** The latest leadership. `won` is aborted with the first. */
  leadership?: Leadership | undefined
  won: AbortController
}

/** A pending take. The sessions under which it may begin a run stay open until it is answered. */
export interface Offer {
  scope: string
  size: number
  opening: string
  sessions: number[]
}

interface Owner {
  sockets: Sockets
  offers: Set<Offer>
  closed(shared: SharedSession): void
}

/** Renews one session for the calls that have seats in it, and gives each the elections for its own scope. */
export class SharedSession {
  readonly session: Session
  readonly #nodes: Nodes
  readonly #resignations: Resignations
  readonly #seats = new Set<Seat>()
  readonly #unclaimed = new Map<string, Leadership>()
  #retired: boolean
  #closed: Promise<void> | undefined
  #cancelIdle: (() => void) | undefined

  constructor(settings: Settings, private readonly owner: Owner, readonly opened: Opened, readonly opening: string) {
    const log: Log = message => { for (const each of new Set([...this.#seats].map(seat => seat.log))) each(message) }
    this.#nodes = new Nodes(settings, { steers: owner.sockets, log })
    this.session = new Session(settings, this.#nodes, opened, leadership => { this.#deliver(leadership) })
    this.#resignations = new Resignations(this.#nodes, this.session)
    this.#retired = !opened.memberId // a node before 0.6 may report elections only with keepalives
    onAbort(this.session.ended, () => { queueMicrotask(() => void this.retire()) })
  }

  offers(): Offer[] {
    return [...this.owner.offers].filter(offer => offer.opening === this.opening || offer.sessions.includes(this.opened.session))
  }

  hasRoom(size: number): boolean {
    const used = [...this.#seats, ...this.offers()].reduce((sum, each) => sum + each.size, 0)
    return !this.#retired && this.session.valid() && used + size <= room
  }

  /** Whether the session closes as soon as its one seat is removed. */
  get isEnding(): boolean {
    return this.#retired && this.#seats.size === 1 && this.offers().length === 0
  }

  add(seat: Seat): void {
    this.#cancelIdle?.()
    this.#seats.add(seat)
    const early = this.#unclaimed.get(seat.scope)
    if (early && this.#unclaimed.delete(seat.scope)) this.#deliver(early)
  }

  remove(seat: Seat, giveUp?: AbortSignal): Promise<void> {
    this.#seats.delete(seat)
    if (seat.leadership) this.#unclaimed.set(seat.scope, seat.leadership)
    if (this.#seats.size === 0) this.#cancelIdle = afterIdle(keepIdle, () => void this.retire())
    return this.review(giveUp)
  }

  /** Takes no new calls, and closes the session after the last one. */
  retire(): Promise<void> {
    this.#retired = true
    return this.review()
  }

  /** Releases the scopes that were won for calls that have left, and closes the session if that is due. It never rejects. */
  async review(giveUp?: AbortSignal): Promise<void> {
    for (const [scope, leadership] of this.#unclaimed) {
      if (this.offers().some(offer => offer.scope === scope)) continue
      this.#unclaimed.delete(scope)
      this.#retired = true // a candidacy may be left too, so the session must rest from the scope
      this.#resignations.resign(leadership, true)
    }
    if (!this.#retired || this.#seats.size > 0 || this.offers().length > 0) return
    await (this.#closed ??= giveUp ? this.#close(giveUp) : within(this.patience, signal => this.#close(signal)))
  }

  /** How long to try to release something. If no node confirms that, the session expires. */
  get patience(): number {
    return Math.min(this.session.valid() ? this.session.ttl : this.session.expiry - now(), closeWithin)
  }

  async #close(giveUp: AbortSignal): Promise<void> {
    this.#cancelIdle?.()
    this.session.end('the scope was released')
    await this.#nodes.command(`${this.session.path}/close`, {}, giveUp).catch(() => undefined)
    this.#nodes.close()
    this.owner.closed(this)
  }

  #deliver(leadership: Leadership): void {
    const { scope } = leadership.token, seat = [...this.#seats].find(each => each.scope === scope)
    leadership.log = seat?.log ?? (() => undefined)
    if (seat) {
      seat.leadership = leadership
      seat.won.abort(leadership)
    } else {
      this.#unclaimed.set(scope, leadership)
      void this.review()
    }
  }
}
