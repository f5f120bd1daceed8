// The members and their processes.

/** @import { Peer, Process } from './types.js' */
import { onFrame } from './clock.js'
import { $, element, find, nameCell, update } from './dom.js'
import { navigateByKeys } from './keyboard.js'
import { allPages } from './requests.js'
import { showState, Source } from './source.js'
import { nameOf } from './text.js'

/**
 * A member, or one of its processes, whose id is then MEMBER/PROCESS.
 * @typedef {Peer & { member?: string, process?: string, zone?: string }} Member
 */

export const mostMembers = 200
const search = find('search', HTMLInputElement)

/** @type {Member[]} One for each process, and for each member that has none. */
export let members = []
/** @type {Member[]} One for each member. */
export let peers = []
/** The revision of the registry at which they were read. */
export let membersRevision = 0

export const membersSource = new Source(async get => {
  const pages = await allPages(get, 'control/peers')
  const processes = (await allPages(get, 'control/processes')).flatMap(page => page.processes)
  membersRevision = pages[0].revision
  peers = pages.flatMap(page => page.peers)
  members = byProcess(processes)
}, { polled: true })

/**
 * byProcess replaces each member with its processes, if it has any. Sessions with the same name are one process.
 * @param {Process[]} processes
 */
function byProcess(processes) {
  const ofMember = new Map(peers.map(m => [m.id, m]))
  /** @type {Map<string, Member>} */
  const rows = new Map()
  // A member's bare name stands for all its processes, so a process has that name only if there is no other.
  const named = new Set(processes.filter(p => nameOf(p.memberId, p.name) !== p.memberId).map(p => p.memberId))
  for (const p of processes) {
    const id = p.name && named.has(p.memberId) ? `${p.memberId}/${p.name}` : p.memberId
    const member = ofMember.get(p.memberId), before = rows.get(id)
    const status = member && member.status !== 'alive' ? member.status : before?.status === 'alive' ? 'alive' : p.health
    rows.set(id, {
      ...member, id, status, member: p.memberId, process: id === p.memberId ? '' : p.name, zone: p.labels.zone, sessions: 1,
      address: p.address || member?.address, cordoned: p.cordoned, draining: p.draining,
      ineligible: p.ineligible === 'cordoned' ? '' : p.ineligible, leads: (before?.leads ?? 0) + p.leads,
      // Each session carries the totals of its process.
      handingOver: Math.max(before?.handingOver ?? 0, p.handingOver), stuck: Math.max(before?.stuck ?? 0, p.stuck),
    })
  }
  const split = new Set(processes.map(p => p.memberId))
  return [...rows.values(), ...peers.filter(m => !split.has(m.id))]
}

/** @param {string} [id] */
export const findMember = id => members.find(m => m.id === id) ?? peers.find(m => m.id === id)

/**
 * @param {Member} m
 * @returns {[text: string, style: string]}
 */
export function health(m) {
  if (membersSource.state === 'unknown') return ['unknown', 'warn']
  const all = [m.status]
  if (m.ineligible && m.ineligible !== m.status) all.push(m.ineligible)
  if (m.ineligible === 'zone-drained') all[1] = `zone ${m.zone ?? ''} drained`
  else if (m.draining) all.push(m.leads ? 'draining' : 'drained')
  else if (m.cordoned) all.push('cordoned')
  if (m.draining && m.stuck) all.push(`${m.stuck} without another candidate`)
  return [all.join(', '), all.length > 1 ? 'warn' : { alive: 'good', suspect: 'warn', dead: 'bad' }[m.status] ?? '']
}

/** @param {number} n a count of a member's scopes */
export const ifKnown = n => membersSource.state === 'unknown' ? '?' : String(n)

/** @param {Member} m */
const illness = m => ['suspect', 'dead'].includes(m.status) ? 2 : Number(m.status !== 'alive' || m.cordoned)

const draw = onFrame(() => {
  const text = search.value.trim().toLowerCase()
  const found = members.filter(m => m.id.toLowerCase().includes(text) || members.length <= mostMembers)
    .sort((a, b) => illness(b) - illness(a) || b.leads - a.leads || (a.id < b.id ? -1 : 1))
  update($('members'), found.slice(0, mostMembers).map(m => {
    const [state, className] = health(m)
    return element('tr', { data: { key: m.id } }, nameCell('member', m.id), element('td', { className }, state),
      element('td', { className: 'number' }, ifKnown(m.leads)))
  }))
  $('more').hidden = found.length <= mostMembers
  update($('more'), `${found.length - mostMembers} more; use the search to find them`)
  showState($('process-list'), membersSource)
})

membersSource.watch(draw)
search.addEventListener('input', draw)
navigateByKeys($('member-rows'))
