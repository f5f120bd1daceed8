import type { Token } from './api.js'
import type { Connection } from './connection.js'
import { Refused } from './errors.js'
import { leaderOf, type Leader } from './leaders.js'
import { accepted, Nodes } from './nodes.js'
import type { Settings } from './settings.js'
import { after, onAbort } from './time.js'

const connectWithin = 5000
const oldHeartbeat = 10_000 // of nodes that do not announce theirs
const maxLine = 1 << 20

/** A change of leadership, or part of a snapshot of the current leaders. */
export interface LeadershipEvent {
  /** Such as `SNAPSHOT`, `OBSERVED`, `ELECTED`, `STEPPED_DOWN`, `EXPIRED` or `LOST`. Skip kinds that you do not know. */
  kind: string
  scope: string
  /** The leadership that the event is about, which may be one that has just ended. */
  leader: Leader | undefined
  reason: string
}

interface Message {
  kind: string
  scope?: string
  token?: Token
  reason?: string
  revision?: number
  ordinal?: number
}

/** Yields a snapshot and then every change, in order, across node failures. */
export async function* events(settings: Settings, pattern: string, signal?: AbortSignal): AsyncGenerator<LeadershipEvent, void> {
  const nodes = new Nodes(settings), path = `/control/events/leadership${pattern && `?scope=${encodeURIComponent(pattern)}`}`
  let cursor = '', inSnapshot = false
  try {
    while (!signal?.aborted) {
      const connection = nodes.current
      try {
        for await (const { kind, scope = '', token, reason = '', revision, ordinal = 0 } of messages(connection, path, cursor, signal)) {
          nodes.served()
          inSnapshot = kind === 'SNAPSHOT'
          if (inSnapshot || reason === 'resync') cursor = '' // a snapshot cannot be resumed
          else if (revision) cursor = `${revision}.${ordinal}`
          yield { kind, scope, leader: token && leaderOf(token), reason }
        }
        throw new Error('the node ended the stream')
      } catch (error) {
        if (signal?.aborted) return
        if (nodes.failed(connection, error) instanceof Refused) throw error
      }
      if (inSnapshot) yield { kind: 'OBSERVED', scope: '', leader: undefined, reason: 'resync' }
      inSnapshot = false
      await nodes.pause(signal)
    }
  } finally {
    nodes.close()
  }
}

// Reads the Server-Sent Events of one node. It fails after three missed heartbeats, which are not counted while the caller is busy.
async function* messages(connection: Connection, path: string, cursor: string, signal?: AbortSignal): AsyncGenerator<Message, void> {
  const controller = new AbortController()
  const abort = (): void => { controller.abort() }
  const forget = onAbort(signal, abort)
  let cancel = after(connectWithin, abort)
  try {
    const response = await accepted(await connection.send({ path, headers: cursor ? { 'Last-Event-ID': cursor } : {} }, controller.signal))
    const silence = 3 * (Number(response.headers['leadership-heartbeat-ms']) || oldHeartbeat)
    let rest = ''
    cancel()
    cancel = after(silence, abort)
    for await (const part of response.body.setEncoding('utf8') as AsyncIterable<string>) {
      cancel()
      const lines = (rest + part).split('\n')
      rest = lines.pop() ?? ''
      if (rest.length > maxLine) throw new Error('an event is larger than 1 MiB')
      for (const line of lines) if (line.startsWith('data:') && !signal?.aborted) yield JSON.parse(line.slice(5)) as Message
      cancel = after(silence, abort)
    }
  } finally {
    cancel()
    forget()
  }
}
