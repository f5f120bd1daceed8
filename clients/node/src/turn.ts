import { Busy, GaveUp, Unavailable } from './errors.js'
import { readLeader } from './leaders.js'
import type { Leadership } from './leadership.js'
import { Member } from './member.js'
import type { LeadOptions } from './options.js'
import { checkScopeId, standFor, type OneScope, type Stand } from './scope.js'
import type { Session } from './session.js'
import type { Settings } from './settings.js'
import { jobTtl } from './store.js'
import { after, checkDuration, onAbort, sleep, within } from './time.js'

const explainWithin = 1000

export interface Elected {
  leadership: Leadership
  session: Session
}

/** One call of lead, once or oncePer: it waits to be elected for one scope, holds it, and releases it. */
export class Turn {
  readonly scope: string
  readonly stand: Stand
  readonly member: Member
  readonly #waiting = new AbortController()
  readonly #cancels: (() => void)[] = []

  constructor(private readonly settings: Settings, scope: OneScope, private readonly options: LeadOptions, isJob = false) {
    this.stand = standFor(scope, options.kind)
    this.scope = checkScopeId(this.stand.selector.id)
    // A job that cannot wait for a long lease must not take one, or its own crash would keep its next calls out.
    const isPatient = options.wait !== false && (options.timeout ?? Infinity) >= 1.2 * jobTtl
    this.member = new Member(settings, isJob && isPatient && settings.store?.longJobs ? jobTtl : settings.ttl)
  }

  /** Aborted when the wait must end, with the error to throw. */
  get waiting(): AbortSignal {
    return this.#waiting.signal
  }

  endWait(error: unknown): void {
    this.#waiting.abort(error)
  }

  /** Calls `steps` under the caller's signal and timeout, and then releases everything. */
  async take<T>(steps: () => Promise<T>): Promise<T> {
    const { signal, timeout = Infinity } = this.options
    const timedOut = new GaveUp(`gave up on ${this.scope} after ${timeout} ms`)
    this.#cancels.push(
      after(checkDuration('timeout', timeout, 0), () => { this.endWait(timedOut) }),
      onAbort(signal, () => { this.endWait(new GaveUp(`gave up on ${this.scope}: the signal was aborted`, { cause: signal?.reason })) }),
    )
    try {
      this.waiting.throwIfAborted()
      return await steps()
    } catch (error) {
      const reason: unknown = error instanceof Unavailable && this.waiting.aborted ? this.waiting.reason : error
      const { trouble } = this.member.nodes
      const why = reason === timedOut && (await within(explainWithin, giveUp => this.member.cordon(this.scope, giveUp)) || trouble)
      throw why ? new GaveUp(`${timedOut.message}: ${why}`) : reason
    } finally {
      for (const cancel of this.#cancels) cancel()
      await this.member.close()
    }
  }

  /** Campaigns until this process holds a valid lease on the scope. */
  async elect(): Promise<Elected> {
    for (;;) {
      this.waiting.throwIfAborted()
      const won = new AbortController()
      const session = await this.member.open([this.stand], this.waiting, leadership => { won.abort(leadership) })
      if (this.options.wait === false) await this.#refuseToWait(session, won.signal)
      await sleep(Infinity, won.signal, session.ended, this.waiting)
      this.waiting.throwIfAborted()
      if (session.failure) throw session.failure
      const leadership = won.signal.reason as Leadership | undefined
      if (leadership?.held()) return { leadership, session }
    }
  }

  /** Waits for the work. If the work does not stop in time, the scope is released meanwhile. */
  async hold<T>(leadership: Leadership, work: Promise<T>): Promise<T> {
    this.#cancels.push(onAbort(this.options.signal, () => { leadership.stop('the signal was aborted') }))
    if (!await leadership.outlast(work, this.settings.grace)) await this.member.close()
    return work
  }

  // Throws Busy if another session leads the scope, and GaveUp if this one or the scope is cordoned.
  // Tokens do not name their session, so this session's view decides.
  async #refuseToWait(session: Session, won: AbortSignal): Promise<void> {
    const undecided = (): boolean => !won.aborted && !this.waiting.aborted && session.valid()
    for (let pause = 10; undecided(); pause = Math.min(2 * pause, 1000)) {
      const { leader, revision } = await readLeader(this.member.nodes, this.scope, this.waiting)
      session.grants.saw(revision)
      if (leader && undecided() && await session.keepalive() && undecided()) {
        throw new Busy(`${this.scope} is led by ${[leader.member, leader.process].filter(Boolean).join('/')} under fence ${leader.fence}`)
      }
      const cordon = !leader && undecided() && await this.member.cordon(this.scope, this.waiting)
      if (cordon && undecided()) throw new GaveUp(`gave up on ${this.scope}: ${cordon}`)
      await sleep(pause, won, session.ended, this.waiting)
    }
  }
}
