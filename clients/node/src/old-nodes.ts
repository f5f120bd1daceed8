// What jobs and locks need only for nodes and child processes before 0.7. It answers as a current node would. Add nothing here.
import type { KeyAnswer, Obstacle, Opened, Resignation, TakeAnswer, TakeRequest, Token } from './api.js'
import { isRefused, isUnsupported, Refused, Unavailable } from './errors.js'
import type { Key } from './key.js'
import type { Signal } from './latch.js'
import { leaderOf, ledBy } from './leaders.js'
import { longPoll, type Nodes } from './nodes.js'
import type { Session } from './session.js'
import { now } from './time.js'

/** The fields of BeginRun without which an older node runs a job correctly. */
export const ofBegin = ['schedule', 'since', 'maxRunTime', 'overdueAfter']

const askAgain = 60_000

interface Question {
  nodes: Nodes
  /** Where this process campaigns. */
  slot: { scope: string, shared: { opened: Opened, session: Session } }
  linearizable: boolean
  giveUp: Signal
}

interface Explained {
  reason?: Obstacle
  stop?: boolean
}

interface Process {
  session: number
  name: string
  ineligible: string
}

/** Each method tries the current request first, unless a node has just refused one. */
export class OldNodes {
  #met: number | undefined

  constructor(private readonly isDirect: boolean) {}

  get #mayBeNew(): boolean {
    return this.#met === undefined || now() >= this.#met + askAgain
  }

  /** A lock has no `ask`. */
  async take(
    request: TakeRequest, send: (request: TakeRequest) => Promise<TakeAnswer>, ask?: () => Promise<KeyAnswer>,
  ): Promise<TakeAnswer> {
    try {
      if (this.#mayBeNew) return await send(request)
    } catch (error) {
      if (!(isRefused(error, 'invalid') && ['shareSession', 'lock'].includes(error.field) || isUnsupported(error))) throw error
      this.#met = now()
    }
    if (!ask) return { next: 'campaign', verdict: 'due', fenceToken: 0 }
    try { // a cluster's new session would campaign
      const answer = await send({ ...request, shareSession: undefined, open: this.isDirect ? request.open : undefined })
      return request.noWait && answer.obstacle?.kind === 'cordoned' ? { ...answer, next: 'stop' } : answer
    } catch (error) {
      if (!isUnsupported(error)) throw error
    }
    const answer = await ask() // before 0.6
    return { ...answer, fenceToken: 0, next: !answer.crowded ? 'campaign' : request.noWait ? 'stop' : 'watch' }
  }

  async explain({ nodes, slot: { scope, shared: { opened, session } }, linearizable, giveUp }: Question): Promise<Explained> {
    const query = `scope=${encodeURIComponent(scope)}&linearizable=${String(linearizable)}`
    const read = <T>(path: string): Promise<T> => linearizable
      ? nodes.insist({ path, cancel: [giveUp] }, giveUp)
      : nodes.call({ path, cancel: [giveUp], expect: ['overloaded', 'denied'] })
    try {
      if (this.#mayBeNew) return await read(`/control/waiting?${query}&session=${opened.session}`)
    } catch (error) {
      if (!isUnsupported(error)) throw error
      this.#met = now()
    }
    const { tokens: [token], revision } = await read<{ tokens: Token[], revision: number }>(`/control/leaders?${query}`)
    if (token && linearizable) await session.catchUp(revision, nodes, giveUp) // tokens do not name their session, so its view decides
    if (token) return { stop: true, reason: { kind: 'led', detail: `it is ${ledBy(leaderOf(token))}` } }
    const member = opened.memberId || (await nodes.settings.identity()).memberId
    const detail = await readScopeCordon(nodes, scope, giveUp) ?? await readCordon(nodes, member, opened.session, giveUp)
    return detail ? { stop: true, reason: { kind: 'cordoned', detail } } : {}
  }
}

/** Resolves to the answer to AwaitKey. Before protocol 5, there is only the list of completed keys. */
export async function askKey(nodes: Nodes, { fields, due }: Key, waits: boolean, giveUp: Signal): Promise<KeyAnswer> {
  try {
    const body = { ...fields, since: due.revision, wait: waits ? longPoll.wait : undefined }
    return await nodes.insist({ path: '/control/jobs/await', body, cancel: [giveUp], ...waits && { timeout: longPoll.timeout } }, giveUp)
  } catch (error) {
    if (!isUnsupported(error)) throw error
  }
  if (fields.maxAttempts) throw new Refused('unsupported', 'the cluster cannot limit attempts yet; upgrade all of its nodes to 0.4')
  const path = `/control/jobs?linearizable=true&scope=${encodeURIComponent(fields.scope)}`
  const { jobs } = await nodes.insist<{ jobs: { completedKeys: string[] }[] }>({ path, cancel: [giveUp] }, giveUp)
  return { verdict: jobs[0]?.completedKeys.includes(fields.key) ? 'completed' : 'due' }
}

/** Returns a plain release in place of one that gives an attempt back, if that is what the node has refused. Otherwise it throws. */
export function withoutUnstarted({ finished = [], rests = [] }: Resignation, error: unknown): Resignation {
  if (!isRefused(error, 'invalid') || !finished.some(outcome => outcome.unstarted)) throw error
  return { givenUp: finished.map(({ scope, fenceToken }) => ({ scope, fenceToken })), rests }
}

/** Describes the cordon of a scope. Resolves to undefined if there is none, or if no node says, as one before 0.5 cannot. */
async function readScopeCordon(nodes: Nodes, scope: string, giveUp: Signal): Promise<string | undefined> {
  try {
    const path = `/control/scopes/cordons?linearizable=true&scope=${encodeURIComponent(scope)}`
    const { cordons = [] } = await nodes.call<{ cordons?: unknown[] }>({ path, cancel: [giveUp] })
    return cordons.length > 0 ? `the scope ${scope} is cordoned` : undefined
  } catch (error) {
    if (error instanceof Refused || error instanceof Unavailable) return undefined
    throw error
  }
}

/** Describes the cordon that keeps a session from being elected. Resolves to undefined if there is none, or if no node says. */
async function readCordon(nodes: Nodes, member: string, session: number, giveUp: Signal): Promise<string | undefined> {
  const list = <T>(what: string): Promise<T> =>
    nodes.call<T>({ path: `/control/${what}?linearizable=true&memberId=${encodeURIComponent(member)}`, cancel: [giveUp] })
  try {
    const { processes = [] } = await list<{ processes?: Process[] }>('processes')
    const own = processes.find(each => each.session === session)
    if (own?.ineligible === 'zone-drained') return `the zone of the process ${own.name} is cordoned or drained`
    return own?.ineligible === 'cordoned' ? `the process ${own.name} or its member ${member} is cordoned` : undefined
  } catch (error) {
    if (!(error instanceof Refused || error instanceof Unavailable)) throw error
    if (!isUnsupported(error)) return undefined
  }
  // Nodes before 0.4 list no processes, and cordon only members.
  const answer = await list<{ cordoned?: string[] }>('sessions').catch(() => undefined)
  return answer?.cordoned?.includes(member) ? `the member ${member} is cordoned` : undefined
}
