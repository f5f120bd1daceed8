// The dialog about one scope, member or process.

/** @import { Subject } from './address.js' */
/** @import { Member } from './members.js' */
/** @import { Options } from './source.js' */
/** @import { Assignment, Change, Get, Scope } from './types.js' */
import { drawActions, resetActions } from './actions.js'
import { followAddress, recordAddress } from './address.js'
import { closeAudit, noMatch, openAudit, searchAudit } from './audit.js'
import { later, onFrame } from './clock.js'
import { $, element, find, update } from './dom.js'
import { eventLine } from './events.js'
import { jobsSource, lastRun } from './jobs.js'
import { leaseLeft, leasesSource, since, whoLeads } from './leaders.js'
import { findMember, health, ifKnown, membersSource } from './members.js'
import { scopes, scopesSource, watchScopes } from './scopes.js'
import { loading, showState, Source } from './source.js'
import { follow, streamSource } from './stream.js'
import { age, clock, nameOf } from './text.js'

/** @typedef {Record<string, string | number | Node | undefined>} Facts */

const mostRecords = 50
const dialog = find('details', HTMLDialogElement)

/** @type {Subject} */
let opened = {}
/** @type {Source[]} */
let ownSources = [] // they last as long as the subject

/** @param {Assignment} a */
function assigned(a) {
  const by = `${nameOf(a.memberId, a.process)}, by ${a.coordinatorScope} under fence ${a.coordinatorFence}`
  return a.met ? by : `${by}; not met: ${a.detail}`
}

/**
 * @param {Scope} s
 * @returns {Facts}
 */
function scopeFacts(s) {
  const time = since(s), z = s.zones
  return {
    Leader: whoLeads(s)[0], Since: time && `${clock(time)}, ${age(time)} ago`,
    Term: s.leader?.term, Fence: s.leader?.fenceToken, 'Lease left': leaseLeft(s), Assigned: s.assignment && assigned(s.assignment),
    Zones: z && `${z.spread ? `spread over ${z.order.join(', ') || 'all'}` : z.order.join(', then ')} (label ${z.label})`,
    'Last run': lastRun(s.id), Kind: s.kind, 'Preferred member': s.preferredMember,
    Labels: Object.entries(s.labels ?? {}).map(label => label.join('=')).join(', '),
  }
}

/**
 * @param {Member} m
 * @returns {Facts}
 */
const memberFacts = m => ({
  Health: health(m)[0], Member: m.process && m.member && element('button', { type: 'button', data: { member: m.member } }, m.member),
  Zone: m.zone, Leads: ifKnown(m.leads), 'Handing over': ifKnown(m.handingOver), Region: m.region, Version: m.meshVersion,
  Address: m.address, 'Last seen': m.lastSeen && clock(m.lastSeen),
})

/**
 * Only a current list shows that something does not exist. A job's scope is not listed between its runs.
 * @returns {Facts}
 */
function absentFacts() {
  const run = lastRun(opened.scope), lists = opened.scope ? [scopesSource, jobsSource] : [membersSource]
  const doubt = lists.find(list => list.state !== 'current')
  return { Status: doubt ? doubt.why === loading ? loading : 'unknown' : run ? 'idle' : 'does not exist', 'Last run': run }
}

function draw() {
  if (!opened.scope && !opened.member) return
  const s = scopes.get(opened.scope ?? ''), m = findMember(opened.member)
  update($('facts'), Object.entries(s ? scopeFacts(s) : m ? memberFacts(m) : absentFacts()).flatMap(([key, value = '']) => value === ''
    ? [] : [element('dt', { data: { key } }, key), element('dd', { data: { key } }, typeof value === 'number' ? String(value) : value)]))
  showState($('present'), opened.scope ? scopesSource : membersSource)
  drawActions()
}

/**
 * part fills a section of the dialog with what load returns.
 * @param {string} section
 * @param {string} content
 * @param {Options} options
 * @param {(get: Get) => Promise<HTMLElement[]>} load
 */
function part(section, content, options, load) {
  const about = opened
  const source = new Source(async get => {
    const lines = await load(get)
    if (about === opened) update($(content), lines)
  }, options)
  update($(content), [])
  source.watch(() => { showState($(section), source) })
  source.refresh()
  return source
}

/** @param {Subject} subject */
const auditFilter = ({ scope, member }) => ({ scope, memberId: member })

/** @param {Subject} subject */
const historyOf = subject => part('past', 'history', { past: true, needs: streamSource }, async get => {
  const { records, nextBefore } = await searchAudit(get, auditFilter(subject), mostRecords)
  if (records.length === 0) return [element('li', { className: 'faint' }, noMatch(nextBefore))]
  return records.map(r => eventLine(r, subject.scope ? '' : r.scope))
})

/**
 * explanationOf shows the text of `omnirelay mesh leaders explain`.
 * @param {string} scope
 */
const explanationOf = scope => part('explanation', 'sentences', { polled: true }, async get =>
  (await get('control/explain', { scope })).sentences.map(text => element('p', {}, text)))

/** @param {Subject} subject */
function show(subject) {
  const { scope, member } = opened = subject
  for (const source of ownSources) source.stop()
  ownSources = []
  dialog.removeAttribute('data-lease')
  if (!scope && !member) {
    dialog.close()
    return
  }
  update($('subject'), scope ?? member ?? '')
  $('explanation').hidden = !scope
  ownSources = [historyOf(subject), ...scope ? [explanationOf(scope)] : []]
  resetActions(subject)
  draw()
  if (!dialog.open) dialog.showModal()
  if (!scope) return
  dialog.dataset.lease = scope
  leasesSource.refresh()
}

/**
 * concerns reports whether an event is about the dialog's scope, member or process.
 * @param {Change} e
 */
function concerns(e) {
  if (!opened.member) return e.scope === opened.scope
  const [member, process] = opened.member.split('/')
  return e.leaderId === member && (!process || e.process === process)
}

function reload(outdated = '') {
  for (const source of ownSources) source.refresh(outdated)
}

const soon = onFrame(draw), reloadSoon = later(200, reload)
watchScopes(soon)
for (const source of [membersSource, leasesSource, jobsSource]) source.watch(soon)
follow({ begin: reload, take(e) { if (concerns(e)) reloadSoon() } })

followAddress(subject => {
  closeAudit()
  show(subject)
})
document.addEventListener('click', ({ target }) => {
  const { shard, job, scope = shard ?? job, member } = target instanceof HTMLElement ? target.dataset : {}
  if (!scope && !member) return
  const subject = scope ? { scope } : { member }
  recordAddress(subject)
  show(subject)
})
dialog.addEventListener('close', () => {
  if (dialog.open) return // it was opened again before this event arrived
  if (!opened.scope && !opened.member) return // the address has closed it, and may have changed again
  recordAddress({})
  show({})
})
$('whole-history').addEventListener('click', () => { openAudit(auditFilter(opened)) })
