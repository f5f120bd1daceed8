import type { Result } from './api.js'
import { Contender, type Begun, type Wish } from './contender.js'
import { GaveUp, messageOf, NotRecorded, Unavailable } from './errors.js'
import type { Key } from './key.js'
import { Latch, type Signal } from './latch.js'
import type { LockOptions } from './options.js'
import { failureOf } from './outcome.js'
import { lateBy, overtime, sendsWithin, silence } from './overtime.js'
import { checkScopeId, standFor, type OneScope, type Stand } from './scope.js'
import type { Settings } from './settings.js'
import { closable } from './testing.js'
import { after, checkDuration, now, onAbort, settled, sleep } from './time.js'

const tryWithin = 5000 // for the one try of a call whose timeout is 0
const delaysExit = 2000 // for the pending request of a call whose work never began

/** One call of lead, once or oncePer, as its caller sees it. It only says whether it wants the scope, and its contender does the rest. */
export class Turn implements Wish {
  readonly scope: string
  readonly stand: Stand
  readonly waits: boolean
  deadline = Infinity
  readonly #over = new Latch()
  readonly #late = new Latch()
  readonly #left = new Latch()
  readonly #timeout: number

  constructor(private readonly settings: Settings, scope: OneScope, readonly options: LockOptions) {
    const { lock = false } = options
    if (typeof lock !== 'boolean') throw new TypeError(`invalid lock of type ${typeof lock}; use true or false`)
    this.stand = { ...standFor(scope, options.kind), ...lock && { asLock: true } }
    this.scope = checkScopeId(this.stand.selector.id)
    const { timeout = Infinity, wait } = options
    this.waits = checkDuration('timeout', timeout, 0) > 0 && wait !== false
    this.#timeout = timeout || tryWithin
  }

  get over(): Signal {
    return this.#over
  }

  get late(): Signal {
    return this.#late
  }

  get left(): Signal {
    return this.#left
  }

  endWait(error: unknown): void {
    this.#left.abort(error)
    this.#late.abort(error)
    this.#over.abort(error)
  }

  /** Waits for the scope, calls the work, and settles as that does. With a key, it records the result. */
  take<T>(work: (begun: Begun) => Promise<T>, key?: Key): Promise<T> {
    return closable(this.options.signal, async signal => {
      const contender = new Contender(this.settings, this, key), deadline = this.deadline = now() + this.#timeout
      const begun = await this.#acquire(contender, signal, deadline)
      const forget = onAbort(signal, () => { begun.leadership.stop('the signal was aborted') })
      const working = work(begun)
      await contender.hold(begun, working)
      const result = await working.then((): Result => ({ succeeded: true }), failureOf)
      forget()
      const finishing = contender.finish(key && { ...begun.leadership.claim, ...result })
      await (key && result.succeeded ? this.#confirm(finishing) : this.#awaitRelease(contender, settled(finishing), signal, deadline))
      return working
    })
  }

  async #acquire(contender: Contender, signal: Signal, deadline: number): Promise<Begun> {
    const timedOut = (): GaveUp =>
      new GaveUp([`gave up on ${this.scope} after ${this.#timeout} ms`, contender.why].filter(Boolean).join(': '))
    const least = Math.max(deadline + lateBy, now() + silence)
    let limit = deadline + (this.options.timeout === 0 ? 0 : overtime)
    const timeOut = async (): Promise<void> => {
      const decided = settled(acquiring)
      this.#over.abort('timeout')
      cancels.push(after(Math.min(sendsWithin, limit - deadline), () => { this.#late.abort('timeout') }))
      await contender.outwait(least, limit, decided, this.left)
      // To give up now would waste the attempt, and leave no time for the release.
      if (contender.hasWon && now() >= limit) await contender.outwait(least, limit += overtime, decided, this.left)
      if (!decided.aborted) this.endWait(timedOut())
    }
    const cancels = [
      after(this.#timeout, () => void timeOut()),
      onAbort(signal, () => { this.endWait(new GaveUp(`gave up on ${this.scope}: the signal was aborted`, { cause: signal.reason })) }),
    ]
    const acquiring = contender.acquire().catch((error: unknown) => { this.endWait(error instanceof Unavailable ? timedOut() : error) })
    const begun = await Promise.race([acquiring, new Promise<undefined>(resolve => onAbort(this.left, () => { resolve(undefined) }))])
    for (const cancel of cancels) cancel()
    if (begun && !this.left.aborted) return begun
    const done = settled(acquiring.then(() => contender.finish())), leftAt = now()
    void closable(undefined, () => sleep(delaysExit, done))
    await contender.outwait(Math.min(leftAt + contender.patience, least), Math.min(leftAt + overtime, limit), done, signal)
    if (signal.aborted) await sleep(Math.min(leftAt, deadline) + lateBy - now(), done)
    throw this.left.reason
  }

  async #confirm(recording: Promise<void>): Promise<void> {
    const cancel = after(Infinity, () => undefined) // keeps the process alive
    await recording.finally(cancel).catch((cause: unknown) => {
      throw new NotRecorded(`the work of ${this.scope} succeeded, but was not recorded and may run again: ${messageOf(cause)}`, { cause })
    })
  }

  async #awaitRelease(contender: Contender, done: Signal, signal: Signal, deadline: number): Promise<void> {
    const end = now() + Math.min(Math.max(this.settings.ttl, 1000), overtime)
    await contender.outwait(Math.min(end, Math.max(now() + contender.patience, deadline + lateBy)), now() + overtime, done, signal)
    if (signal.aborted) await sleep(lateBy, done)
    if (!done.aborted) void closable(undefined, () => sleep(end - now(), done))
  }
}
