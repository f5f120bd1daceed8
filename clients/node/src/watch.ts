import type { Token } from './api.js'
import { doubled } from './backoff.js'
import type { Connection } from './connection.js'
import { Refused } from './errors.js'
import { Latch, type Signal } from './latch.js'
import { leaderOf, type Leader } from './leaders.js'
import { Nodes, problemOf } from './nodes.js'
import type { Settings } from './settings.js'
import { TimedOut } from './silence.js'
import { after, idle, jitter, now, onAbort, sleep } from './time.js'

const connectWithin = 5000
const defaultHeartbeat = 10_000 // in case a proxy drops the header that announces it
const maxLine = 1 << 20
const maxSnapshot = 100_000 // events; the most scopes that a cluster holds
const firstPause = 50, longestPause = 5000 // after a snapshot that was cut short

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

interface Subscription {
  path: string
  cursor: string
  within: number
  background: boolean
  opened: () => void
}

/** Yields a snapshot and then every change, in order, across node failures. In the background, it keeps no process alive. */
export async function* events(
  settings: Settings, pattern: string, signal?: Signal, { background = false } = {},
): AsyncGenerator<LeadershipEvent, void> {
  const path = `/control/events/leadership${pattern && `?scope=${encodeURIComponent(pattern)}`}`
  const nodes = new Nodes(settings, { background }), backoff = nodes.newBackoff(), pause = background ? idle : sleep
  let cursor = '', inSnapshot = false, unfinished = 0
  try {
    while (!signal?.aborted) {
      const connection = nodes.current
      let openedAt = Infinity
      const within = backoff?.timeout(connectWithin) ?? connectWithin
      const stream = messages(connection, { path, cursor, within, background, opened: () => { openedAt = now() } }, signal)
      try {
        for await (const { kind, scope = '', token, reason = '', revision, ordinal = 0 } of withWholeSnapshots(stream)) {
          if (signal?.aborted) return
          nodes.served()
          backoff?.reset()
          inSnapshot = kind === 'SNAPSHOT'
          if (inSnapshot || reason === 'resync') cursor = '' // a snapshot cannot be resumed
          else if (revision) cursor = `${revision}.${ordinal}`
          if (cursor) unfinished = 0
          yield { kind, scope, leader: token && leaderOf(token), reason }
        }
        throw new Error('the node ended the stream')
      } catch (error) {
        if (signal?.aborted) return
        if (now() - openedAt > connectWithin) backoff?.reset() // a quiet stream has worked too
        if (nodes.failed(connection, error, backoff) instanceof Refused) throw error
      }
      if (inSnapshot) yield { kind: 'OBSERVED', scope: '', leader: undefined, reason: 'resync' }
      if (inSnapshot && unfinished++ > 0) await pause(jitter(doubled(firstPause, unfinished - 1, longestPause)), signal)
      else await nodes.pause(signal, backoff)
      inSnapshot = false
    }
  } finally {
    nodes.close()
  }
}

// Reads a snapshot to its end before the caller can delay it. A node closes a stream that is not read, and a snapshot cannot be resumed.
async function* withWholeSnapshots(stream: AsyncIterable<Message>): AsyncGenerator<Message, void> {
  const read: Message[] = []
  try {
    for await (const message of stream) {
      if (read.push(message) > maxSnapshot || message.kind !== 'SNAPSHOT') yield* read.splice(0)
    }
  } catch (error) {
    yield* read
    throw error
  }
  yield* read
}

// Reads the Server-Sent Events of one node. It fails after three missed heartbeats, which are not counted while the caller is busy.
async function* messages(
  connection: Connection, { path, cursor, within, background, opened }: Subscription, signal?: Signal,
): AsyncGenerator<Message, void> {
  const latch = new Latch()
  const abort = (): void => { latch.abort() }
  const forget = onAbort(signal, abort)
  let cancel = after(within, abort, !background)
  try {
    const answer = await connection.send({ path, background, headers: cursor ? { 'Last-Event-ID': cursor } : {} }, latch)
    const { status, header, body } = answer
    if (status !== 200) throw await problemOf(answer, connection.settings)
    const silence = 3 * (Number(header('leadership-heartbeat-ms')) || defaultHeartbeat)
    let rest = ''
    opened()
    cancel()
    cancel = after(silence, abort, !background)
    for await (const part of typeof body === 'string' ? [body] : body.setEncoding('utf8') as AsyncIterable<string>) {
      cancel()
      const lines = (rest + part).split('\n')
      rest = lines.pop() ?? ''
      if (rest.length > maxLine) throw new Error('an event is larger than 1 MiB')
      for (const line of lines) if (line.startsWith('data:') && !signal?.aborted) yield JSON.parse(line.slice(5)) as Message
      if (connection.outdated) return
      cancel = after(silence, abort, !background)
    }
  } catch (error) {
    throw latch.aborted ? new TimedOut('the node has sent nothing in time') : error
  } finally {
    cancel()
    forget()
  }
}
