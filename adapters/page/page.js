// What the page shows comes from the API of the address that it was loaded from: lists tell what there is, the stream of
// events tells each change as it happens.

import { auditDialog } from './audit.js'
import { drawShards, drawTimeline, loadTimeline, remember } from './charts.js'
import { $, age, clock, element, nameOf, redraw, whose } from './dom.js'
import { endedRun, lastRun, loadJobs, reasonOf, showMoreJobs } from './jobs.js'
import { paced, request } from './requests.js'
import { followVerdict } from './verdict.js'

const rowHeight = 34 // pixels, as --row in page.css
const spare = 10 // rows drawn above and below those in sight
const most = { members: 200, events: 100, history: 50, leases: 12 }

const scopes = new Map() // by id, as /control/scopes tells them; at is the revision of a later change
const leases = new Map() // by process: milliseconds left when last asked
const retired = new Map() // revisions by id: a list that is older has them still
let listed = 0 // revision of the list that scopes began with
let shown = [] // ids of the scopes that filter and search leave, in order
let members = [] // one for each process, and for each member that has none
let peers = [] // one for each member
let recent = []
let role = ''
let stream
let trouble = 'connecting' // why what is shown may be old; empty: it is live
let unknown = false // no ready node vouches for the scopes and members that the page has
let listTrouble = '' // why the last attempt to list the scopes failed

async function call(path, body) {
  const { answer, text } = await request(path, {
    ...body && { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) },
  })
  if (path.startsWith('control/')) role = answer.headers.get('Leadership-Role') ?? ''
  const data = await new Response(text).json().catch(() => ({ title: 'no node is responding' }))
  if (answer.ok) return data
  const advice = answer.status === 401 ? '. Run `omnirelay mesh page` to open this page with your certificate' : ''
  throw Object.assign(new Error((data.detail || data.title) + advice),
    { overloaded: data.code === 'overloaded', retryAfter: 1000 * answer.headers.get('Retry-After') })
}

const explain = error => error.name === 'TimeoutError' || error instanceof TypeError ? 'no node is responding' : error.message

// callAll asks for all pages of a list. What changes between them, events tell: its revision is that of the first.
async function callAll(path, name) {
  const whole = await call(path)
  for (let next = whole.next; next;) {
    const page = await call(`${path}${path.includes('?') ? '&' : '?'}after=${encodeURIComponent(next)}`)
    whole[name] = whole[name].concat(page[name])
    next = page.next
  }
  return whole
}

const loadScopes = paced(async () => {
  let list
  try {
    list = await callAll('control/scopes?pageSize=1000', 'scopes')
    listTrouble = ''
  } catch (error) {
    listTrouble = 'cannot list the scopes: ' + explain(error) // the next look tries again
    return error
  }
  if (list.revision < listed) return // a slow answer or a lagging node must not undo a newer list
  listed = list.revision
  const there = new Set(list.scopes.map(s => s.id))
  for (const s of list.scopes) if (!((scopes.get(s.id)?.at ?? retired.get(s.id)) > listed)) scopes.set(s.id, s)
  for (const [id, at] of retired) if (at <= listed) retired.delete(id)
  for (const [id, s] of scopes) if (!there.has(id) && !(s.at > listed)) scopes.delete(id)
  arrange()
})

// later runs f once, some time after the first of many calls.
function later(delay, f) {
  let waits = false
  return () => {
    if (waits) return
    waits = true
    setTimeout(() => { waits = false; f() }, delay)
  }
}

// onFrame runs f once with the next frame: a hidden page has none.
function onFrame(f) {
  let waits = false
  return () => {
    if (waits) return
    waits = true
    requestAnimationFrame(() => { waits = false; f() })
  }
}
const soon = onFrame(draw)
const reload = later(1000, loadScopes)

const kinds = ['ELECTED', 'LOST', 'EXPIRED', 'STEPPED_DOWN', 'DRAIN_REQUESTED', 'DRAIN_CANCELLED', 'SCOPE_DECLARED', 'SCOPE_RETIRED', 'SPLIT_BRAIN',
  'MEMBER_CORDONED', 'MEMBER_UNCORDONED', 'MEMBER_OBSERVED', 'NODE_ADDED', 'NODE_PROMOTED', 'NODE_REMOVED', 'REGISTRAR_MOVED', 'JOB_CHANGED',
  'ASSIGNED', 'SCOPE_CORDONED', 'SCOPE_UNCORDONED']

// An EventSource hides the node's heartbeats, so a stream that has stopped looks like a quiet one. Both are replaced.
const quietFor = 60_000 // milliseconds
let heard = 0
let doubted = 0 // when a request last failed; a stream that has delivered since then is kept, because a new one costs a snapshot

const reloadTimeline = paced(() => loadTimeline(call).catch(error => error)) // after an error, the timeline begins later

function follow() {
  stream?.close()
  heard = performance.now()
  listed = 0 // revisions may start over after a restore
  stream = new EventSource('control/events/leadership')
  stream.onopen = () => { // read what happened in between; the events from here on are kept
    reload()
    reloadTimeline()
  }
  stream.addEventListener('SNAPSHOT', () => { heard = performance.now() })
  for (const kind of kinds) stream.addEventListener(kind, message => take(JSON.parse(message.data)))
}

function take(e) {
  heard = performance.now()
  remember(e)
  recent = [e, ...recent.slice(0, most.events - 1)]
  if (e.scope && e.revision > listed) change(e)
  if (opened.scope ? e.scope === opened.scope : opened.member && concerns(e, opened.member)) reloadHistory()
  soon()
}

function change(e) {
  const known = scopes.get(e.scope)
  const put = news => scopes.set(e.scope, { ...known, id: e.scope, at: e.revision, changed: performance.now(), ...news })
  switch (e.kind) {
    case 'ELECTED': put({ leader: e.token, kind: e.token.scopeKind, idle: false, opening: false, cordon: undefined, vacancy: undefined, handOver: undefined }); break
    case 'SCOPE_RETIRED': scopes.delete(e.scope); retired.set(e.scope, e.revision); break
    case 'DRAIN_REQUESTED': put({ handOver: {} }); break
    case 'DRAIN_CANCELLED': put({ handOver: undefined }); break
    case 'ASSIGNED': case 'SCOPE_CORDONED': case 'SCOPE_UNCORDONED': reload(); return
    case 'SPLIT_BRAIN': case 'JOB_CHANGED': return
    default: put({ leader: undefined, opening: false, handOver: undefined, vacancy: { since: e.occurredAt } }); reload() // to learn why, if it lasts
  }
  rearrange()
}

// checkUnopened lists the scopes again if their marks disagree with the summary, because no event says that a shard is open.
// The marks of a set without a summary cannot be checked, so they are refreshed until they are gone.
function checkUnopened(sets) {
  const missing = new Map(sets.map(set => [set.name, set.unopened]))
  for (const s of scopes.values()) {
    if (s.opening) missing.set(s.labels?.namespace, (missing.get(s.labels?.namespace) ?? 0) - 1)
  }
  if ([...missing.values()].some(n => n !== 0)) reload()
}

function takeVerdict({ known, sets = [] }) {
  if (known) checkUnopened(sets)
  if (unknown === !known) return
  unknown = !known
  document.body.classList.toggle('unknown', unknown)
  arrange()
}

const figure = n => unknown ? '?' : n

// look asks for all that no event tells.
const look = paced(async () => {
  let failure
  const optional = error => { if (error.overloaded) failure = error } // an older node has no processes or jobs
  try {
    const [list, found] = await allEnded([callAll('control/peers', 'peers'),
      callAll('control/processes', 'processes').catch(optional), loadJobs(call).catch(optional), loadExplanation()])
    peers = list.peers
    if (found || !failure) members = byProcess(peers, found?.processes ?? [])
    if (!stream || heard < doubted || stream.readyState === EventSource.CLOSED || performance.now() - heard > quietFor) follow()
    if (listTrouble) reload()
    if (failure) throw failure
    trouble = ''
    await allEnded(inSight().map(askLease))
  } catch (error) {
    trouble = explain(failure = error)
    if (!error.overloaded) doubted = performance.now()
  }
  drawTimeline(scopes)
  soon()
  return failure
})

// allEnded is like Promise.all, but leaves no request behind that the next look would repeat.
const allEnded = promises => Promise.allSettled(promises).then(() => Promise.all(promises))

// byProcess replaces each member with its processes, if it has any. Sessions with the same name are one process.
function byProcess(peers, processes) {
  const ofMember = new Map(peers.map(m => [m.id, m])), rows = new Map()
  for (const p of processes) {
    const id = nameOf(p.memberId, p.name), member = ofMember.get(p.memberId), before = rows.get(id)
    const sum = field => (before?.[field] ?? 0) + p[field]
    const total = field => Math.max(before?.[field] ?? 0, p[field]) // each session carries the total of its process
    const status = member && member.status !== 'alive' ? member.status : before?.status === 'alive' ? 'alive' : p.health
    rows.set(id, {
      ...member, id, status, member: p.memberId, process: id === p.memberId ? '' : p.name, zone: p.labels.zone,
      address: p.address || member?.address, cordoned: p.cordoned, draining: p.draining, ineligible: p.ineligible === 'cordoned' ? '' : p.ineligible,
      sessions: 1, leads: sum('leads'), handingOver: total('handingOver'), stuck: total('stuck'),
    })
  }
  const split = new Set(processes.map(p => p.memberId))
  return [...rows.values(), ...peers.filter(m => !split.has(m.id))]
}

// concerns reports whether an event or a record is about a member, or about MEMBER/PROCESS or all of that member.
function concerns(e, name) {
  const [member, process] = name.split('/')
  return (e.leaderId || e.memberId) === member && (!process || !e.process || e.process === process)
}

// inSight is one scope of each leader that can be seen.
function inSight() {
  const ids = [...$('body').querySelectorAll('[data-scope]')].map(b => b.dataset.scope)
  if (opened.scope) ids.unshift(opened.scope)
  const one = new Map()
  for (const id of ids) {
    const leader = whose(scopes.get(id)?.leader)
    if (leader && !one.has(leader)) one.set(leader, id)
  }
  return [...one.values()].slice(0, most.leases)
}

async function askLease(scope) {
  const answer = await call('control/leaders?scope=' + encodeURIComponent(scope))
  for (const t of answer.tokens) leases.set(whose(t), new Date(t.expiresAt) - new Date(answer.generatedAt))
}

const vacant = s => !s.leader && !s.idle
const moving = s => Boolean(s.leader && (s.handOver || s.retiring))

function arrange() {
  const wanted = document.querySelector('[name=show]:checked').value
  const text = $('search').value.trim().toLowerCase()
  const count = { vacant: 0, unopened: 0, moving: 0 }
  let digits = 5 // of the longest fencing token, or as many as the heading needs
  shown = []
  for (const [id, s] of scopes) {
    digits = Math.max(digits, String(s.leader?.fenceToken ?? '').length)
    if (vacant(s)) count.vacant++
    if (s.opening) count.unopened++
    if (moving(s)) count.moving++
    if (wanted === 'vacant' && !vacant(s) || wanted === 'unopened' && !s.opening || wanted === 'moving' && !moving(s)) continue
    if (!text || id.toLowerCase().includes(text) || whose(s.leader).toLowerCase().includes(text)) shown.push(id)
  }
  shown.sort()
  const pinned = shown.indexOf('global-control')
  if (pinned > 0) shown.unshift(...shown.splice(pinned, 1))
  $('fence').style.setProperty('--digits', digits)
  $('all').textContent = figure(scopes.size)
  for (const [id, n] of Object.entries(count)) $(id).textContent = figure(n)
  drawShards(scopes)
  soon()
}
const rearrange = later(100, arrange)

function lease(s) {
  const left = leases.get(whose(s.leader))
  return left === undefined || unknown ? '' : (left / 1000).toFixed(1) + ' s'
}

function since(s) {
  const time = s.leader?.issuedAt ?? s.vacancy?.since
  return time && `${new Date(time).toLocaleString()}, ${age(time)} ago`
}

function whyVacant({ vacancy }) {
  const candidate = nameOf(vacancy?.memberId, vacancy?.process)
  if (vacancy?.queued) return 'queued for election'
  switch (vacancy?.reason) {
    case undefined: return 'nobody'
    case 'nobody-stands': return vacancy.lastHolder ? `nobody: the Lease of ${vacancy.lastHolder} expired` : 'nobody: no candidates'
    case 'forming': return vacancy.wait ? 'waiting for earlier leases to expire' : 'waiting for the first members'
    case 'starting': return 'nobody: the candidates have just started'
    case 'unresponsive': return 'nobody: all candidates are unresponsive'
    case 'at-capacity': return 'nobody: the candidates are at capacity'
    case 'rests': return `nobody: ${candidate} is backing off`
    case 'full': return `nobody: ${candidate} leads too many scopes`
    default: return `nobody: ${candidate} is ${vacancy.reason}`
  }
}

function whoLeads(s) {
  if (unknown) return [s.leader ? 'unknown; was ' + whose(s.leader) : 'unknown', 'warn']
  if (s.cordon) return [s.leader ? whose(s.leader) + ', stopping: the scope is cordoned' : 'nobody: the scope is cordoned', 'warn']
  if (!s.leader && s.idle) return ['idle', 'faint']
  if (!s.leader) return [whyVacant(s), 'bad']
  const leader = whose(s.leader), successor = nameOf(s.handOver?.toMember, s.handOver?.toProcess)
  if (s.retiring) return [leader + ', being retired', 'warn']
  if (s.handOver?.preparing) return [`${leader}, waiting for its successor to prepare`, 'warn']
  if (s.handOver?.final) return [leader + ', must resign now', 'warn']
  if (s.handOver) return [`${leader}, handing over${successor && ' to ' + successor}`, 'warn']
  if (s.opening) return [leader + ', not open yet', 'warn']
  return [leader, '']
}

const drawn = { scope: new Map(), member: new Map() } // rows by id

// rowOf is the row of a scope or a member; cells are [text, class, title]. One that is drawn already is kept, so that no
// click on it is lost.
function rowOf(kind, id, ...cells) {
  let row = drawn[kind].get(id)
  if (!row) {
    const link = element('button', { type: 'button', title: id }, id)
    link.dataset[kind] = id
    row = element('tr', {}, element('td', {}, link), ...cells.map(() => element('td')))
    drawn[kind].set(id, row)
  }
  cells.forEach(([text, className = '', title = ''], i) => {
    const cell = row.cells[i + 1]
    if (cell.textContent !== String(text)) cell.textContent = text
    Object.assign(cell, { className, title })
  })
  return row
}

// fill gives a table its rows and forgets the others.
function fill(body, kind, rows) {
  const focused = document.activeElement, within = body.contains(focused)
  if (rows.length !== body.rows.length || rows.some((row, i) => row !== body.rows[i])) body.replaceChildren(...rows)
  if (within && focused !== document.activeElement) (focused.isConnected ? focused : body.closest('.scroll')).focus({ preventScroll: true })
  for (const [id, row] of drawn[kind]) if (!row.isConnected) drawn[kind].delete(id)
}

const phone = matchMedia('(max-width: 36rem)') // as in page.css

function scopeRow(id, index) {
  const s = scopes.get(id), since = s.leader?.issuedAt ?? s.vacancy?.since, [leader, style] = whoLeads(s)
  const row = rowOf('scope', id, [s.leader || !since || unknown ? leader : `${leader}, for ${age(since)}`, style], [since ? age(since) : '', 'wide', since], [s.leader?.term ?? '', 'wide number'],
    [s.leader?.fenceToken ?? '', 'number'], [lease(s), 'wide number'])
  row.classList.toggle('changed', performance.now() - s.changed < 2000)
  row.classList.toggle('unled', !s.leader) // the reason takes the place of the other columns
  row.cells[1].colSpan = s.leader ? 1 : phone.matches ? 2 : 5
  row.ariaRowIndex = index + 2
  return row
}

// Rows that are out of sight are not drawn; these two have their height.
const [above, below] = [0, 1].map(() => element('tr', { className: 'space', ariaHidden: 'true' }, element('td')))

function drawScopes() {
  const box = $('rows')
  const count = Math.ceil(box.clientHeight / rowHeight) + 2 * spare
  const first = Math.max(0, Math.min(Math.floor(box.scrollTop / rowHeight) - spare, shown.length - count)) // a search may have shortened the list
  const last = Math.min(shown.length, first + count)
  above.cells[0].style.height = first * rowHeight + 'px'
  below.cells[0].style.height = Math.max(0, shown.length - last) * rowHeight + 'px'
  const rows = shown.slice(first, last).map((id, i) => scopes.has(id) && scopeRow(id, first + i)).filter(Boolean)
  fill($('body'), 'scope', [above, ...rows, below])
  $('table').ariaRowCount = shown.length + 1
  $('none').hidden = shown.length > 0
}

function health(m) {
  if (unknown) return ['unknown', 'warn']
  const all = [m.status]
  if (m.ineligible && m.ineligible !== m.status) all.push(m.ineligible)
  if (m.ineligible === 'zone-drained') all[1] = `zone ${m.zone ?? ''} drained`
  else if (m.draining) all.push(m.leads ? 'draining' : 'drained')
  else if (m.cordoned) all.push('cordoned')
  if (m.draining && m.stuck) all.push(`${m.stuck} without another candidate`)
  return [all.join(', '), all.length > 1 ? 'warn' : { alive: 'good', suspect: 'warn', dead: 'bad' }[m.status] ?? '']
}

function drawMembers() {
  const text = $('search').value.trim().toLowerCase()
  const ill = m => ['suspect', 'dead'].includes(m.status) ? 2 : Number(m.status !== 'alive' || Boolean(m.cordoned))
  const found = members.filter(m => m.id.toLowerCase().includes(text) || members.length <= most.members)
    .sort((a, b) => ill(b) - ill(a) || b.leads - a.leads || (a.id < b.id ? -1 : 1))
  fill($('members'), 'member', found.slice(0, most.members).map(m => {
    const [state, style] = health(m)
    return rowOf('member', m.id, [state, style, state], [figure(m.leads), 'number'])
  }))
  $('more').hidden = found.length <= most.members
  $('more').textContent = `${found.length - most.members} more; use the search to find them`
}

const eventLine = (e, about) => element('li', {},
  element('time', { dateTime: e.occurredAt, title: e.occurredAt }, clock(e.occurredAt)), ' ',
  [e.kind.toLowerCase().replaceAll('_', ' '), about, whose(e), e.token?.fenceToken || e.fenceToken ? 'fence ' + (e.token?.fenceToken || e.fenceToken) : '',
    e.coordinatorScope && `by ${e.coordinatorScope} under fence ${e.coordinatorFence}`,
    reasonOf(e) !== e.kind.toLowerCase() && reasonOf(e), endedRun(e)?.error, e.why && `“${e.why}”`].filter(Boolean).join(' · '))

// topic is the scope, the zone or the node that an event is about. Other details in its subject have fields of their own.
const topic = e => e.scope || (whose(e) && e.subject?.includes('=') ? '' : e.subject?.replace(/^label=/, ''))

function draw() {
  const why = trouble || listTrouble || unknown && 'no node is ready'
  $('state').textContent = why ? `not live: ${why}` : 'live'
  $('state').className = why ? 'stale' : ''
  drawScopes()
  drawMembers()
  $('events').replaceChildren(...recent.map(e => eventLine(e, topic(e))))
  if ($('details').open) drawDetails()
}

// What the dialog is about: a scope, or a member or process.
let opened = {}

const openedMember = () => members.find(m => m.id === opened.member) ?? peers.find(m => m.id === opened.member)

function open(what) {
  opened = what
  location.hash = new URLSearchParams(what)
  $('subject').textContent = what.scope ?? what.member
  $('why').value = $('to').value = $('answer').textContent = ''
  $('history').replaceChildren()
  $('explanation').hidden = true
  $('successor').hidden = $('to').disabled = !what.scope
  drawDetails()
  if (!$('details').open) $('details').showModal()
  loadHistory()
  if (what.scope) look()
}

function assigned(a) {
  const by = a && `${nameOf(a.memberId, a.process)}, by ${a.coordinatorScope} under fence ${a.coordinatorFence}`
  return a && !a.met ? `${by}; not met: ${a.detail}` : by
}

const zones = z => z && (z.spread ? `spread over ${z.order.join(', ') || 'all'}` : z.order.join(', then ')) + ` (label ${z.label})`

function memberLink(id) {
  const link = element('button', { type: 'button' }, id)
  link.dataset.member = id
  return link
}

// loadExplanation shows the text of `omnirelay mesh leaders explain` for the scope in the dialog.
async function loadExplanation() {
  const about = opened
  if (!about.scope) return
  const { sentences } = await call('control/explain?' + new URLSearchParams({ scope: about.scope }))
    .catch(error => ({ sentences: ['No explanation is available: ' + explain(error)] }))
  if (about !== opened) return
  redraw($('sentences'), sentences, all => all.map(text => element('p', {}, text)))
  $('explanation').hidden = false
}

function drawDetails() {
  const s = scopes.get(opened.scope), m = openedMember()
  const facts = s ? {
    Leader: whoLeads(s)[0], Since: since(s), Term: s.leader?.term, Fence: s.leader?.fenceToken, 'Lease left': lease(s),
    Assigned: assigned(s.assignment), Zones: zones(s.zones),
    'Last run': lastRun(s.id), Kind: s.kind, 'Preferred member': s.preferredMember, Labels: Object.entries(s.labels ?? {}).map(l => l.join('=')).join(', '),
  } : m ? { Health: health(m)[0], Member: m.process ? m.member : '', Zone: m.zone, Leads: figure(m.leads), 'Handing over': m.handingOver, Region: m.region, Version: m.meshVersion, Address: m.address, 'Last seen': m.lastSeen } : { Status: lastRun(opened.scope) ? 'idle' : 'no longer exists', 'Last run': lastRun(opened.scope) }
  redraw($('facts'), Object.entries(facts).filter(([, v]) => v !== undefined && v !== ''),
    all => all.flatMap(([k, v]) => [element('dt', {}, k), element('dd', {}, k === 'Member' ? memberLink(v) : v)]))
  const excludedByOthers = m?.ineligible === 'zone-drained' || m?.process && peers.find(p => p.id === m.member)?.cordoned
  $('act').hidden = !['mesh.operate', 'mesh.admin'].includes(role) || !(s?.leader || m) || Boolean(excludedByOthers)
  $('do').textContent = s ? 'Hand over' : m?.cordoned ? 'Uncordon' : 'Drain'
  if (s) $('eligible').replaceChildren(...members.filter(m => m.id !== whose(s.leader) && m.sessions && !m.cordoned && !m.ineligible)
    .slice(0, most.members).map(m => element('option', { value: m.id })))
  $('command').textContent = command(s, m)
}

const quoted = text => /^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`

function command(s, m) {
  const why = $('why').value && ' --why ' + quoted($('why').value)
  if (s) return `omnirelay mesh leaders transfer --scope ${quoted(s.id)} --to ${quoted($('to').value || 'TARGET')}${why}`
  return m ? `omnirelay mesh peers ${m.cordoned ? 'uncordon' : 'drain'} ${quoted(m.id)}${why}` : ''
}

// successor turns MEMBER, PROCESS or MEMBER/PROCESS into the fields of a transfer.
function successor(name) {
  const [member, process] = name.split('/')
  if (process) return { toMember: member, toProcess: process }
  return !peers.some(m => m.id === name) && members.some(m => m.process === name) ? { toProcess: name } : { toMember: name }
}

async function act(event) {
  event.preventDefault()
  const why = $('why').value, requestId = crypto.randomUUID(), m = openedMember()
  try {
    if (opened.scope) await call('control/transfer', { requestId, scope: opened.scope, ...successor($('to').value), why })
    else {
      const path = m.process ? 'processes/' + encodeURIComponent(m.process) : 'members/' + encodeURIComponent(m.id)
      await call(`control/${path}/${m.cordoned ? 'uncordon' : 'cordon'}`,
        { requestId, why, ...m.process && { memberId: m.member }, ...!m.cordoned && { drain: true } })
    }
    $('answer').textContent = opened.scope ? 'Handover requested. The leader will finish its work first.' : m.cordoned ? 'Uncordoned.' : 'Drain started.'
  } catch (error) {
    $('answer').textContent = error.message
  }
  look()
}

const historyFilter = () => opened.scope ? { scope: opened.scope } : { memberId: opened.member.split('/')[0] }

async function loadHistory() {
  const about = opened
  if (!about.scope && !about.member) return
  let failure
  const lines = await call('control/audit?' + new URLSearchParams({ limit: most.history, ...historyFilter() })).then(
    ({ records }) => records.reverse().filter(r => about.scope || concerns(r, about.member)).map(r => eventLine(r, about.scope ? '' : r.scope)),
    error => [element('li', {}, (failure = error).message)])
  if (about === opened) $('history').replaceChildren(...lines)
  return failure
}
const reloadHistory = later(200, paced(async () => (await Promise.all([loadHistory(), loadExplanation()]))[0]))

const openAudit = auditDialog(call, r => {
  const line = eventLine(r, topic(r))
  line.append(' ', element('small', {}, [`record ${r.seq}`, r.actor && `by ${r.actor}`, r.correlationId].filter(Boolean).join(' · ')))
  return line
})

function step(event) {
  const id = event.target.dataset.scope, by = { ArrowDown: 1, ArrowUp: -1 }[event.key]
  const at = shown.indexOf(id) + by
  if (!id || !by || !shown[at]) return
  event.preventDefault()
  const box = $('rows')
  box.scrollTop = Math.min(Math.max(box.scrollTop, (at + 3) * rowHeight - box.clientHeight), at * rowHeight)
  drawScopes()
  drawn.scope.get(shown[at]).querySelector('button').focus({ preventScroll: true })
}

$('rows').addEventListener('scroll', onFrame(drawScopes), { passive: true })
$('rows').addEventListener('keydown', step)
$('open-audit').addEventListener('click', () => openAudit({}))
$('whole-history').addEventListener('click', () => openAudit(historyFilter()))
$('more-jobs').addEventListener('click', () => { showMoreJobs(); look() })
$('search').addEventListener('input', arrange)
$('show').addEventListener('change', arrange)
$('act').addEventListener('submit', act)
$('act').addEventListener('input', drawDetails)
$('details').addEventListener('close', () => {
  if ($('details').open) return // it was opened again before this event arrived
  opened = {}
  history.replaceState(null, '', location.pathname)
})
document.addEventListener('click', ({ target }) => {
  const { shard, job, scope = shard ?? job, member } = target.dataset ?? {}
  if (scope || member) open(scope ? { scope } : { member })
})
document.addEventListener('keydown', event => {
  if (event.key !== '/' || $('audit').open || /INPUT/.test(event.target.tagName)) return
  event.preventDefault()
  $('search').focus()
})
addEventListener('resize', soon)

const fromAddress = Object.fromEntries(new URLSearchParams(location.hash.slice(1)))
followVerdict(call, explain, takeVerdict)
await look()
await loadScopes()
recent = [...recent, ...(await call('control/audit?limit=50').catch(() => ({ records: [] }))).records.reverse()]
if (fromAddress.scope || fromAddress.member) open(fromAddress)
setInterval(() => { if (!document.hidden) look() }, 2000)
document.addEventListener('visibilitychange', look)
