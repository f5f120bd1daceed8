// Keeps the data behind each view up to date, and knows whether it is. A slow node gets fewer requests instead of more.

/** @import { Get } from './types.js' */
import { onTick } from './clock.js'
import { update } from './dom.js'
import { describe, get, Refusal } from './requests.js'
import { clock } from './text.js'

const pollMs = 2000
const longestPauseMs = 10_000, longestRetryAfterMs = 30_000
const oldestPollMs = 15_000 // only a tab that was hidden, or a computer that has slept, misses its polls for this long
export const loading = 'loading', catchingUp = 'catching up'

/** @type {Set<Source>} */
const sources = new Set()
let outage = '' // why no node can confirm any data

/**
 * @typedef {object} Options
 * @property {boolean} [polled] It is loaded every two seconds. Otherwise it waits for {@link Source.refresh}.
 * @property {boolean} [past] The data describes the past, so an outage makes it stale instead of unknown.
 * @property {boolean} [watchdog] It detects outages, so it is exempt from them, and it is also loaded in a hidden tab.
 * @property {number} [lateMs] The data is stale while a request has been waiting for longer than this.
 * @property {Source} [needs] The data is stale unless this source is current.
 */

/**
 * Source runs a function that loads some data. Runs never overlap, a slow run is followed by a pause of up to the same length,
 * and a failed run is repeated with a growing pause.
 */
export class Source {
  #load
  #options
  /** @type {(() => void)[]} */
  #watchers = []
  #told = '' // the state and the reason that the watchers know
  #wanted = false
  #running = false
  #failures = 0
  #failure = ''
  /** @type {{ why: string } | undefined} */
  #outdated // the data is stale until a run that began afterwards has succeeded
  // These four are times of performance.now().
  #beganAt = -Infinity
  #pausedUntil = 0
  #retryAt = 0 // as the node has asked
  #askedAt = Infinity // of the request that is waiting
  // These two are times of Date.now(), which also advances while the computer sleeps, or 0.
  #loadedAt = 0
  /** When the data was last known to be current. */
  currentAt = 0

  /**
   * @param {(get: Get) => Promise<void>} load sends one request at a time, and throws if it fails
   * @param {Options} options
   */
  constructor(load, options = {}) {
    this.#load = load
    this.#options = options
    sources.add(this)
  }

  /** Why the data is not current. It is empty if the data is current. */
  get why() {
    const { polled, watchdog, needs, lateMs = 2000 } = this.#options
    /** @type {string} */
    const needed = needs?.why ?? ''
    if (outage && !watchdog) return outage
    if (this.#failure) return this.#failure
    if (performance.now() - this.#askedAt > lateMs) return 'waiting for an answer'
    if (!this.#loadedAt || polled && Date.now() - this.#loadedAt > oldestPollMs) return needed || loading
    return this.#outdated?.why ?? needed
  }

  /** @returns {'current' | 'stale' | 'unknown'} */
  get state() {
    const { past, watchdog } = this.#options
    if (!this.#loadedAt || outage && !past && !watchdog) return 'unknown'
    return this.why ? 'stale' : 'current'
  }

  /**
   * watch calls f after each run, and whenever the state changes.
   * @param {() => void} f
   */
  watch(f) {
    this.#watchers.push(f)
  }

  /**
   * refresh asks for a run that begins after this call.
   * @param {string} outdated if not empty, the data is stale for this reason until that run has ended
   */
  refresh(outdated = '') {
    this.#wanted = true
    if (outdated) this.#outdated = { why: outdated }
    this.#step()
  }

  /**
   * suspend makes the data stale at once, and leaves the next run to a later tick.
   * @param {string} why
   */
  suspend(why) {
    this.#wanted = true
    this.#outdated = { why }
    this.#tell()
  }

  /** endPause lets the next tick repeat a failed run. */
  endPause() {
    this.#pausedUntil = this.#failures = 0
  }

  /** stop ends the runs and the calls of the watchers. */
  stop() {
    sources.delete(this)
    this.#watchers = []
  }

  #step() {
    const { polled, watchdog } = this.#options, now = performance.now()
    const due = this.#wanted || polled && now - this.#beganAt >= pollMs
    if (due && sources.has(this) && !this.#running && now >= this.#pausedUntil && (watchdog || !document.hidden)) void this.#run()
    if (this.state === 'current') this.currentAt = Date.now()
    if (this.#told !== this.state + this.why) this.#tell()
  }

  #tell() {
    this.#told = this.state + this.why
    for (const f of this.#watchers) f()
  }

  /** @type {Get} */
  #get = (path, query) => {
    this.#askedAt = performance.now()
    return get(path, query).finally(() => { this.#askedAt = Infinity })
  }

  async #run() {
    const outdated = this.#outdated
    let pauseMs
    this.#running = true
    this.#wanted = false
    this.#beganAt = performance.now()
    try {
      await this.#load(this.#get)
      this.#loadedAt = this.currentAt = Date.now()
      this.#failures = 0
      this.#failure = ''
      if (outdated === this.#outdated) this.#outdated = undefined
      pauseMs = performance.now() - this.#beganAt
    } catch (error) {
      const refusal = error instanceof Refusal ? error : undefined
      this.#failure = describe(error)
      this.#wanted ||= refusal?.code !== 'invalid' // the same request would be refused again
      pauseMs = 500 * 2 ** ++this.#failures
      this.#retryAt = performance.now() + Math.min(refusal?.retryAfterMs ?? 0, longestRetryAfterMs)
    }
    this.#pausedUntil = Math.max(performance.now(), this.#retryAt) + Math.min(pauseMs, longestPauseMs) * (1 + Math.random()) / 2
    this.#running = false
    this.#tell()
    Source.#stepAll() // others may need this one
  }

  /**
   * setOutage says why no node can confirm the data, or with an empty text that a node can. After an outage, failed runs are
   * repeated without the usual pause, and polled data is stale until its next run.
   * @param {string} why
   */
  static setOutage(why) {
    const ended = outage && !why
    outage = why
    for (const source of sources) {
      if (!ended || source.#options.watchdog) continue
      if (source.#failure) source.#pausedUntil = source.#retryAt
      if (source.#options.polled) source.#outdated = { why: catchingUp }
    }
    Source.#stepAll()
  }

  static #stepAll = () => { for (const source of sources) source.#step() }

  /** start begins the polls and the retries of all sources, including later ones. */
  static start() {
    onTick(Source.#stepAll)
    document.addEventListener('visibilitychange', Source.#stepAll)
    Source.#stepAll()
  }
}

/**
 * showState labels a view whose data is not current.
 * @param {HTMLElement} view has an element of the class freshness
 * @param {Source} source
 */
export function showState(view, { state, why, currentAt }) {
  const label = view.querySelector('.freshness')
  view.dataset.state = why === loading ? loading : state
  if (!(label instanceof HTMLElement)) return
  const text = state === 'current' ? '' : why === loading ? loading : state === 'stale' ? `stale since ${clock(currentAt)}` : state
  // A dialog covers the header, which gives the reason for the other views.
  update(label, view.closest('dialog') && why && why !== loading ? `${text}: ${why}` : text)
  label.title = why
}
