// The shard map and the timeline. Both give each leading process the same colour of its own.

import { $, clock, element, plural, redraw, serverNow, whose } from './dom.js'
import { endedRun, reasonOf } from './jobs.js'

export const timelineMs = 5 * 60_000
const most = { shards: 16_384, bands: 12, records: 20_000, moves: 3 }

// None of these is red, which marks failures.
const palette = ['#3b7ddd', '#e6a23c', '#2aa889', '#9b6bd6', '#56c1e8', '#8a9a2b', '#d67fb8', '#8c6d4f']
const colours = new Map()

function colourOf(member) {
  const n = colours.size
  if (!colours.has(member)) colours.set(member, palette[n] ?? `hsl(${40 + n * 107 % 280} 50% ${40 + n % 3 * 12}%)`)
  return colours.get(member)
}

function swatch(leader) {
  const e = element('i', { className: leader ? '' : 'vacant' })
  if (leader) e.style.background = colourOf(leader)
  return e
}

// legend lists [leader, text] pairs. An empty leader stands for scopes that have none.
const legend = entries => entries.map(([leader, text]) => element('li', {}, swatch(leader), text))

// countLeaders returns the number of scopes by leader, sorted by name. Scopes without a leader count under ''.
function countLeaders(scopes) {
  const counts = new Map()
  for (const s of scopes) counts.set(whose(s.leader), (counts.get(whose(s.leader)) ?? 0) + 1)
  return new Map([...counts].sort(([a], [b]) => a < b ? -1 : 1))
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare

// drawShards draws one cell for each shard, grouped by namespace.
export function drawShards(scopes) {
  const shards = [...scopes.values()].filter(s => s.kind === 'shard' && (!s.idle || s.cordon)).sort((a, b) => byNumber(a.id, b.id))
  $('shards').hidden = shards.length === 0
  const counts = [...countLeaders(shards)], leaders = counts.slice(0, most.bands)
  redraw($('shard-legend'), leaders.map(([leader, n]) => [leader, `${leader || 'no leader'}: ${n}`]), legend)
  $('shard-more').textContent = [counts.length > most.bands && plural(counts.length - most.bands, 'more leader'),
    shards.length > most.shards && `${most.shards} of ${shards.length} shards are drawn, beginning with those that are not served`].filter(Boolean).join('; ')
  $('map').classList.toggle('dense', shards.length > 256)
  const served = s => Boolean(s.leader && !s.opening || s.cordon)
  const chosen = new Set(shards.toSorted((a, b) => served(a) - served(b)).slice(0, most.shards))
  const drawn = shards.filter(s => chosen.has(s))
  redraw($('map'), drawn.map(s => s.id), layOutCells)
  drawn.forEach(paintCell)
}

const cells = new Map() // by shard; they are kept, because making thousands at each change would freeze the page

function layOutCells(ids) {
  const groups = new Map()
  cells.clear()
  for (const id of ids) {
    const name = id.slice(0, Math.max(0, id.lastIndexOf('/')))
    if (!groups.has(name)) groups.set(name, element('div', { role: 'img', ariaLabel: `Leaders of ${name}; the table of scopes lists them` }))
    const cell = groups.get(name).appendChild(element('i'))
    cell.dataset.shard = id
    cells.set(id, cell)
  }
  return [...groups].flatMap(([name, group]) => [element('p', {}, name), group])
}

function paintCell(s) {
  const cell = cells.get(s.id), leader = whose(s.leader)
  const title = `${s.id}: ${leader || 'no leader'}${s.opening ? ', not open yet' : ''}`
  if (cell.title === title) return
  Object.assign(cell, { title, className: !leader ? 'vacant' : s.opening ? 'unopened' : '' })
  cell.style.background = leader && colourOf(leader)
}

const deltas = { ELECTED: 1, LOST: -1, EXPIRED: -1, STEPPED_DOWN: -1 }
const changes = new Map() // of leadership, by cursor, because an event may also arrive as an audit record
let completeSince = Infinity // no change after this time is missing
let withoutMoves = 'Loading the audit trail…' // only the trail can show that no leadership has ended

// remember adds an event or an audit record to the timeline.
export function remember(e) {
  if (!deltas[e.kind]) return
  changes.set(`${e.revision}.${e.ordinal}`, {
    at: +new Date(e.occurredAt), member: whose(e), kind: e.kind, reason: e.reason, fenceToken: e.token?.fenceToken ?? e.fenceToken, run: e.run,
  })
  if (changes.size <= most.records) return
  const [cursor, dropped] = changes.entries().next().value
  changes.delete(cursor)
  completeSince = Math.max(completeSince, dropped.at)
}

// loadTimeline reads the changes of the last minutes from the audit trail, or as many as a few requests return.
export async function loadTimeline(call) {
  const start = serverNow() - timelineMs, query = new URLSearchParams({ limit: 1000, since: new Date(start).toISOString() })
  let records = [], more = true
  for (let calls = 0; more && calls < 5; calls++) {
    const answer = await call('control/audit?' + query).catch(error => {
      withoutMoves = 'The audit trail could not be read.'
      throw error
    })
    records = answer.records.concat(records)
    query.set('before', more = answer.nextBefore)
  }
  completeSince = more && records.length ? +new Date(records[0].occurredAt) : start
  records.forEach(remember)
  withoutMoves = 'No leadership has ended.'
}

function svg(name, attributes, title) {
  const e = document.createElementNS('http://www.w3.org/2000/svg', name)
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, value)
  if (title) e.appendChild(svg('title', {})).textContent = title
  return e
}

// steps replays the changes backwards from the present. It returns [x, counts] pairs, newest first, where the counts
// apply to the left of x, and x is in seconds from the start of the timeline.
function steps(present, recent, start) {
  const counts = new Map(present), all = [[timelineMs / 1000, new Map(counts)]]
  for (const c of recent) {
    const x = Math.min(all[0][0], Math.floor((c.at - start) / 500) / 2)
    counts.set(c.member, (counts.get(c.member) ?? 0) - deltas[c.kind])
    if (all.length > 1 && all.at(-1)[0] === x) all.at(-1)[1].set(c.member, counts.get(c.member))
    else all.push([x, new Map(counts)])
  }
  return all
}

// moves groups the leaderships that ended together. The result is newest first.
function moves(recent) {
  const groups = new Map()
  for (const c of recent.filter(c => deltas[c.kind] < 0)) {
    const key = [Math.floor(c.at / 1000), c.member, reasonOf(c)].join(' ')
    groups.set(key, { ...c, n: (groups.get(key)?.n ?? 0) + 1 })
  }
  return [...groups.values()].map(m => {
    const lost = m.kind !== 'STEPPED_DOWN' || m.reason === 'process-exited'
    const failed = lost || ['failed', 'interrupted'].includes(endedRun(m)?.result)
    return { at: m.at, failed, text: `${clock(m.at)} ${m.member} ${lost ? 'lost' : 'released'} ${plural(m.n, 'scope')} (${reasonOf(m)})` }
  })
}

// mergeFormer gives one name to the processes of a member that no longer lead, if there are several. Each run of a cron
// job is a new process, and would otherwise get a band of its own.
function mergeFormer(recent, present) {
  const memberOf = name => name.split('/')[0]
  const former = Map.groupBy(new Set(recent.map(c => c.member).filter(name => !present.has(name))), memberOf)
  return recent.map(c => present.has(c.member) || former.get(memberOf(c.member)).length === 1 ? c : { ...c, member: memberOf(c.member) + ' (earlier)' })
}

// drawTimeline stacks the number of scopes that each process led, and marks where leaderships ended.
export function drawTimeline(scopes) {
  const start = serverNow() - timelineMs, width = timelineMs / 1000
  for (const [cursor, c] of changes) if (c.at < start) changes.delete(cursor)
  const recent = [...changes.values()].sort((a, b) => b.at - a.at)
  const present = countLeaders(scopes.values())
  present.delete('')
  const all = steps(present, mergeFormer(recent, present), start), left = Math.min(width, Math.max(0, (completeSince - start) / 1000))
  const peaks = new Map()
  for (const [, counts] of all) for (const [member, n] of counts) if (n > (peaks.get(member) ?? 0)) peaks.set(member, n)
  const ranked = [...peaks.keys()].sort((a, b) => peaks.get(b) - peaks.get(a))
  const bands = ranked.slice(0, most.bands).sort().map(member => ({ name: member, colour: colourOf(member), members: [member] }))
  if (ranked.length > most.bands) bands.push({ name: plural(ranked.length - most.bands, 'other leader'), colour: 'gray', members: ranked.slice(most.bands) })

  // Each band is drawn from the axis up to its running total, the highest first.
  const totals = all.map(() => 0)
  const shapes = bands.map(band => {
    const points = all.map(([x, counts], i) => {
      totals[i] += band.members.reduce((sum, member) => sum + Math.max(0, counts.get(member) ?? 0), 0)
      return `${Math.max(left, x)},${-totals[i]} ${Math.max(left, all[i + 1]?.[0] ?? 0)},${-totals[i]}`
    })
    return svg('polygon', { points: `${width},0 ${points.join(' ')} ${left},0`, fill: band.colour }, band.name)
  }).reverse()
  const peak = Math.max(1, ...totals), height = peak * 1.15, ended = moves(recent), failures = ended.filter(m => m.failed)
  const marks = failures.slice(0, 200).map(m => {
    const x = Math.floor((m.at - start) / 500) / 2
    return svg('line', { x1: x, x2: x, y1: 0, y2: -height }, m.text)
  })
  $('chart').setAttribute('viewBox', `0 ${-height} ${width + 2} ${height}`)
  $('chart').replaceChildren(...shapes, ...marks)
  $('peak').textContent = `scopes by leader, up to ${peak}`
  redraw($('chart-legend'), bands.slice(0, most.bands).map(b => [b.name, b.name]), legend)
  const listed = [...failures, ...ended.filter(m => !m.failed)].slice(0, most.moves).sort((a, b) => b.at - a.at)
  redraw($('moves'), listed.length ? listed : [{ text: withoutMoves }], all => all.map(m => element('li', { className: m.failed ? 'bad' : '' }, m.text)))
}
