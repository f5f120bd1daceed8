// The stream of events, which reports each change as it happens. It is replaced when it ends or falls silent.

/** @import { Change, Get } from './types.js' */
import { currentKey } from './key.js'
import { membersRevision, membersSource } from './members.js'
import { parse, silentForMs } from './requests.js'
import { catchingUp, loading, Source } from './source.js'

const kinds = ['ELECTED', 'LOST', 'EXPIRED', 'STEPPED_DOWN', 'DRAIN_REQUESTED', 'DRAIN_CANCELLED', 'SCOPE_DECLARED', 'SCOPE_RETIRED',
  'SPLIT_BRAIN', 'MEMBER_CORDONED', 'MEMBER_UNCORDONED', 'MEMBER_OBSERVED', 'NODE_ADDED', 'NODE_PROMOTED', 'NODE_REMOVED',
  'REGISTRAR_MOVED', 'JOB_CHANGED', 'ASSIGNED', 'SCOPE_CORDONED', 'SCOPE_UNCORDONED']

// An EventSource hides the node's heartbeats, so a stream that has stopped looks like a quiet one. Both are replaced.
const quietForMs = 60_000
const stopped = 'the stream of events has stopped'

/**
 * @typedef {object} Follower
 * @property {(outdated: string, revision: number) => void} begin A stream has begun at a revision, so the follower must read what
 *   happened before. outdated is the reason for {@link Source.refresh}.
 * @property {(e: Change) => void} take
 */

/** @type {Follower[]} */
const followers = []

/** @param {Follower} follower */
export function follow(follower) {
  followers.push(follower)
}

/** @type {EventSource | undefined} */
let stream
let heardAt = 0, checkedAt = 0 // times of performance.now()
let delivered = 0 // the revision of the last event
let searched = 0 // the revision up to which the audit trail was checked for events
let owed = 0 // the revision of the newest record that was found there

function close() {
  stream?.close()
  stream = undefined
}

/** @param {MessageEvent<string>} message */
const eventOf = message => /** @type {Change} */ (parse(message.data))

/**
 * open replaces the stream, and resolves when its snapshot has ended. A node that is not ready accepts a stream and sends nothing.
 * @returns {Promise<void>}
 */
function open() {
  const outdated = stream ? '' : heardAt ? catchingUp : loading
  close()
  const key = currentKey() // an EventSource cannot send a header
  const mine = stream = new EventSource('control/events/leadership' + (key && `?key=${encodeURIComponent(key)}`))
  heardAt = performance.now()
  return new Promise((resolve, reject) => {
    const watchdog = setInterval(() => { if (stream !== mine || performance.now() - heardAt > silentForMs) fail() }, 1000)
    function fail() {
      clearInterval(watchdog)
      close()
      reject(new Error(stopped))
      streamSource.suspend(stopped)
    }
    mine.onerror = fail
    mine.addEventListener('SNAPSHOT', () => { heardAt = performance.now() })
    mine.addEventListener('OBSERVED', /** @param {MessageEvent<string>} message */ message => {
      const { reason, revision } = eventOf(message)
      if (reason !== 'snapshot-end') return
      clearInterval(watchdog)
      heardAt = performance.now()
      delivered = searched = owed = revision || 0
      for (const { begin } of followers) begin(outdated, delivered)
      resolve()
    })
    for (const kind of kinds) mine.addEventListener(kind, deliver)
  })
}

/** @param {MessageEvent<string>} message */
function deliver(message) {
  const e = eventOf(message)
  heardAt = performance.now()
  delivered = e.revision
  for (const { take } of followers) take(e)
}

/**
 * check notices a stream whose node is cut off while other nodes answer the polls. Not every revision has an event, so it asks
 * the audit trail when the registry has moved on and the stream has not.
 * @param {Get} get
 */
async function check(get) {
  const silent = heardAt < checkedAt, revision = membersRevision
  checkedAt = performance.now()
  if (!silent) return
  if (owed > delivered) {
    close()
    throw new Error(stopped)
  }
  if (revision <= Math.max(delivered, searched)) return
  const answer = await get('control/audit', { limit: 1 }).catch(() => undefined) // quietForMs applies without a trail
  owed = answer?.records[0]?.revision ?? 0
  searched = revision
}

export const streamSource = new Source(get => stream && performance.now() - heardAt < quietForMs ? check(get) : open(),
  { polled: true, needs: membersSource })

// A browser allows six HTTP/1.1 connections to a server, so six hidden tabs with streams would block every request.
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) return
  close()
  streamSource.suspend(catchingUp)
})
