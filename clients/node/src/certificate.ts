import { NodeAgent } from './agent.js'
import { readJson } from './answer.js'
import { messageOf } from './errors.js'
import type { Settings } from './settings.js'
import { now } from './time.js'

const longestNotice = 7 * 86_400_000 // nodes warn this early, or in the last quarter of a short lifetime
const checkEvery = 5000
const trialTimeout = 5000
const longestPause = 60_000 // between trials
const acceptedFor = 600_000
const warnEvery = 3_600_000

/** The attempts to connect to one node with one renewed certificate. */
class Trials {
  #pause = trialTimeout
  #next = -Infinity
  #acceptedUntil = -Infinity
  #quietUntil = -Infinity

  constructor(readonly end: number) {}

  /** Whether the node has recently accepted the certificate. If not, it starts an attempt when one is due. */
  havePassed(settings: Settings, url: URL): boolean {
    if (now() < this.#acceptedUntil) return true
    if (now() < this.#next) return false
    this.#next = now() + this.#pause
    this.#pause = Math.min(2 * this.#pause, longestPause)
    this.#attempt(settings, url).then(() => { this.#acceptedUntil = now() + acceptedFor }, (error: unknown) => {
      if (now() < this.#quietUntil) return
      this.#quietUntil = now() + warnEvery
      settings.log('cannot connect with the renewed certificate; keeping the open connections and retrying; '
        + `make the nodes accept it before the old one expires: ${String(settings.certFile)} at ${url.origin}: ${messageOf(error)}`)
    })
    return false
  }

  // It uses the current files, because a corrected certificate may have the same dates.
  // It makes a call, because a handshake ends before the node has checked the certificate.
  async #attempt(settings: Settings, url: URL): Promise<void> {
    const bearer = await settings.bearer(), agent = new NodeAgent(settings.ttl, url, settings.credentials()?.context)
    agent.retire() // so that it keeps no connection
    const answer = await agent.send({ path: '/control/nodes', background: true }, bearer, AbortSignal.timeout(trialTimeout))
    const { detail = '' }: { detail?: string } = await readJson(answer)
    if (answer.status !== 200) throw new Error(`status ${answer.status} ${detail}`)
  }
}

const trialsOf = new Map<string, Trials>() // by node and certificate file, so that all agents share them

/** Connects with one certificate. That one is proven, so it stays in use until shortly before the nodes would warn of it. */
export class DatedAgent extends NodeAgent {
  readonly #end: number = Infinity
  #checkAt = Infinity
  #trials: Trials | undefined

  constructor(private readonly settings: Settings, url: URL) {
    const { context, validity } = settings.credentials() ?? {}
    super(settings.ttl, url, context)
    if (!validity) return
    this.#end = validity.end
    this.#checkAt = validity.end - Math.min(longestNotice, (validity.end - validity.start) / 4) * (1.125 + Math.random() / 8)
  }

  /** Whether calls should use new connections, because the certificate was renewed and the node accepts the new one. */
  get outdated(): boolean {
    if (Date.now() >= this.#checkAt) {
      this.#checkAt = Date.now() + checkEvery
      this.#trials = this.#findTrials()
    }
    return this.#trials?.havePassed(this.settings, this.url) ?? false
  }

  #findTrials(): Trials | undefined {
    const { validity } = this.settings.credentials() ?? {}, key = `${this.url.origin} ${String(this.settings.certFile)}`
    if (!validity || validity.start > Date.now() || validity.end <= this.#end) return undefined
    if (trialsOf.get(key)?.end !== validity.end) trialsOf.set(key, new Trials(validity.end))
    return trialsOf.get(key)
  }
}
