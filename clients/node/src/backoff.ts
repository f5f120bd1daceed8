import { jitter } from './time.js'

const minRound = 3 // attempts; one address may be a load balancer with several nodes behind it
const step = 10, longestPause = 1000, longestRetryAfter = 30_000
const patience = 4000 // to which a short timeout can grow

/**
 * Decides how one call retries, so that slow nodes get less work instead of more. The first round is quick, because only
 * one node may have failed.
 */
export class Backoff {
  readonly #round: number
  #failures = 0
  #timeouts = 0
  #overloads = 0
  #asked = 0

  /** The calls of a pool are many, so they wait for an overloaded node before they all connect to another. */
  constructor(private readonly addresses: number, private readonly pooled = false) {
    this.#round = Math.max(addresses, minRound)
  }

  reset(): void {
    this.#failures = this.#timeouts = this.#overloads = 0
  }

  /** Grows once every node has timed out. Each timeout costs a handshake, and wastes the work that the node has done. */
  timeout(usual: number, wasSlow = false): number {
    return doubled(usual, wasSlow ? Infinity : this.#timeouts - this.#round + 1, Math.max(2 * usual, patience))
  }

  timedOut(): void {
    this.#timeouts++
  }

  /** Notes a refusal, and reports whether to keep the connection. Now and then, another node is worth a handshake. */
  overloaded(retryAfter: string | undefined): boolean {
    if (++this.#overloads < this.addresses && !this.pooled) return false
    this.#asked = Math.min(Math.max(parseFloat(retryAfter ?? '') || 1, 1) * 1000, longestRetryAfter)
    return this.#overloads % (this.#round + 1) !== 0
  }

  /** Counts a failure, and returns how long to wait. */
  nextPause(): number {
    const asked = this.#asked, failures = ++this.#failures
    this.#asked = 0
    if (asked) return asked / 2 + jitter(asked)
    return jitter(doubled(step * Math.min(failures, this.#round), failures - 2 * this.#round, longestPause))
  }
}

export function doubled(first: number, times: number, most: number): number {
  return Math.min(first * 2 ** Math.max(times, 0), most)
}
