// What the page says about a scope's leader and its lease.

/** @import { Scope, Vacancy } from './types.js' */
import { scopes, scopesSource } from './scopes.js'
import { Source } from './source.js'
import { nameOf, whose } from './text.js'

const mostLeases = 12
/** @type {Map<string, number>} */
let leases = new Map() // by process: milliseconds left when last asked

/** inSight returns one scope of each leader that the dialog or the table shows. */
function inSight() {
  /** @type {Map<string, string>} */
  const one = new Map()
  for (const shown of [...document.querySelectorAll('#details[data-lease]'), ...document.querySelectorAll('#body [data-scope]')]) {
    const id = shown.getAttribute('data-lease') ?? shown.getAttribute('data-scope') ?? '', leader = whose(scopes.get(id)?.leader)
    if (leader && !one.has(leader)) one.set(leader, id)
  }
  return [...one.values()].slice(0, mostLeases)
}

export const leasesSource = new Source(async get => {
  /** @type {typeof leases} */
  const found = new Map()
  for (const scope of inSight()) {
    const { tokens, generatedAt } = await get('control/leaders', { scope })
    for (const token of tokens) found.set(whose(token), Date.parse(token.expiresAt) - Date.parse(generatedAt))
  }
  leases = found
}, { polled: true })

/**
 * leaseLeft is empty unless the figure is current.
 * @param {Scope} s
 */
export function leaseLeft(s) {
  const leftMs = leases.get(whose(s.leader))
  return leftMs === undefined || leasesSource.state !== 'current' ? '' : (leftMs / 1000).toFixed(1) + ' s'
}

/**
 * since is the time at which the leadership or the vacancy began.
 * @param {Scope} s
 */
export const since = s => s.leader?.issuedAt ?? s.vacancy?.since

/** @param {Vacancy} vacancy */
function whyVacant({ reason, queued, memberId, process, lastHolder, wait } = {}) {
  const candidate = nameOf(memberId, process)
  if (queued) return 'queued for election'
  switch (reason) {
    case undefined: return 'nobody'
    case 'nobody-stands': return lastHolder ? `nobody: the Lease of ${lastHolder} expired` : 'nobody: no candidates'
    case 'forming': return wait ? 'waiting for earlier leases to expire' : 'waiting for the first members'
    case 'starting': return 'nobody: the candidates have just started'
    case 'unresponsive': return 'nobody: all candidates are unresponsive'
    case 'at-capacity': return 'nobody: the candidates are at capacity'
    case 'rests': return `nobody: ${candidate} is backing off`
    case 'full': return `nobody: ${candidate} leads too many scopes`
    default: return `nobody: ${candidate} is ${reason}`
  }
}

/**
 * @param {Scope} s
 * @returns {[text: string, style: string]}
 */
export function whoLeads(s) {
  const leader = whose(s.leader), successor = nameOf(s.handOver?.toMember, s.handOver?.toProcess)
  if (scopesSource.state === 'unknown') return [leader ? 'unknown; was ' + leader : 'unknown', 'warn']
  if (s.cordon) return [leader ? leader + ', stopping: the scope is cordoned' : 'nobody: the scope is cordoned', 'warn']
  if (!leader) return s.idle ? ['idle', 'faint'] : [whyVacant(s.vacancy), 'bad']
  if (s.retiring) return [leader + ', being retired', 'warn']
  if (s.handOver?.preparing) return [`${leader}, waiting for its successor to prepare`, 'warn']
  if (s.handOver?.final) return [leader + ', must resign now', 'warn']
  if (s.handOver) return [`${leader}, handing over${successor && ' to ' + successor}`, 'warn']
  if (s.opening) return [leader + ', not open yet', 'warn']
  return [leader, '']
}
