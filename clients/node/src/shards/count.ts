// The nodes decide whether a count is that of its set, and declare the shards (leadership_shard.proto).
import { doubled } from '../backoff.js'
import { isRefused, Unavailable } from '../errors.js'
import type { Signal } from '../latch.js'
import { Nodes } from '../nodes.js'
import type { Settings } from '../settings.js'
import { jitter, sleep } from '../time.js'
import type { Layout } from './layout.js'

const timeout = 10_000
const firstPause = 250, longestPause = 4000

interface Joined {
  ready?: boolean
  unlabelled?: boolean
}

/** Throws Refused if the set has another count, and Unavailable once `giveUp` is aborted. It keeps no process alive. */
export async function checkCount(settings: Settings, { name, count }: Layout, giveUp: Signal): Promise<void> {
  const nodes = new Nodes(settings, { background: true })
  try {
    await nodes.insist({ path: `/control/shards?name=${name}&count=${count}`, timeout, cancel: [giveUp] }, giveUp)
  } finally {
    nodes.close()
  }
}

/** A worker's part in a set. */
export class Membership {
  #unlabelled = false

  constructor(private readonly settings: Settings, private readonly layout: Layout) {}

  /**
   * Resolves when all shards are declared. With a session, the nodes then refuse every other count until that session ends.
   * It throws like {@link checkCount}. Without a session, it also throws Refused if the missing shards exceed a quota.
   */
  async join(giveUp: Signal, session?: number): Promise<void> {
    const nodes = new Nodes(this.settings), { name, count } = this.layout // a slow answer must not move the keepalives to another node
    try {
      for (let refusals = 0; !giveUp.aborted;) {
        try {
          const path = '/control/shards/join', body = { name, count, session, unlabelled: this.#unlabelled }
          const { ready, unlabelled } = await nodes.insist<Joined>({ path, body, timeout, cancel: [giveUp] }, giveUp)
          this.#unlabelled ||= Boolean(unlabelled)
          if (ready) return // otherwise the node has held the call, so the next one needs no pause
        } catch (error) {
          const waitsForRoom = session !== undefined && isRefused(error, 'limit') // only a start fails at a quota
          if (!waitsForRoom && !isRefused(error, 'retiring', 'too-old')) throw error
          if (refusals === 0) this.settings.log(`cannot declare the shards of ${name} yet; retrying: ${error.message}`)
          await sleep(jitter(doubled(firstPause, refusals++, longestPause)), giveUp)
        }
      }
      throw new Unavailable('the call was cancelled')
    } finally {
      nodes.close()
    }
  }
}
