// The shard map and the timeline. Both give each leading process the same colour of its own.

/** @import { Change, Get, Run, Scope } from './types.js' */
import { onFrame, serverNow } from './clock.js'
import { $, element, find, update } from './dom.js'
import { cursorOf } from './events.js'
import { endedRun, reasonOf } from './jobs.js'
import { membersSource } from './members.js'
import { scopes, scopesSource, watchScopes } from './scopes.js'
import { showState, Source } from './source.js'
import { follow } from './stream.js'
import { clock, plural, whose } from './text.js'
import { outages } from './verdict.js'

/**
 * @typedef {Map<string, number>} Counts of scopes, by leader
 * @typedef {{ at: number, member: string, kind: string, reason: string, delta: number, fenceToken?: number, run?: Run }} Move
 */

const timelineMs = 5 * 60_000
const most = { shards: 16_384, bands: 12, records: 20_000, moves: 3 }

// None of these is red, which marks failures.
const palette = ['#3b7ddd', '#e6a23c', '#2aa889', '#9b6bd6', '#56c1e8', '#8a9a2b', '#d67fb8', '#8c6d4f']
/** @type {Map<string, string>} */
const colours = new Map()

/** @param {string} member */
function colourOf(member) {
  const n = colours.size, colour = colours.get(member) ?? palette[n] ?? `hsl(${40 + n * 107 % 280} 50% ${40 + n % 3 * 12}%)`
  colours.set(member, colour)
  return colour
}

/** @param {string} leader */
function swatch(leader) {
  const e = element('i', { className: leader ? '' : 'vacant' })
  if (leader) e.style.background = colourOf(leader)
  return e
}

/**
 * In a legend, an empty leader stands for scopes that have none.
 * @type {(leader: string, text: string) => HTMLElement}
 */
const legendLine = (leader, text) => element('li', { data: { key: leader } }, swatch(leader), text)

/**
 * countLeaders returns the number of scopes by leader, sorted by name. Scopes without a leader count under ''.
 * @param {Iterable<Scope>} scopes
 */
function countLeaders(scopes) {
  /** @type {Counts} */
  const counts = new Map()
  for (const s of scopes) counts.set(whose(s.leader), (counts.get(whose(s.leader)) ?? 0) + 1)
  return new Map([...counts].sort(([a], [b]) => a < b ? -1 : 1))
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare

// drawShards draws one cell for each shard, grouped by namespace.
function drawShards() {
  const shards = [...scopes.values()].filter(s => s.kind === 'shard' && (!s.idle || s.cordon)).sort((a, b) => byNumber(a.id, b.id))
  $('shards').hidden = shards.length === 0
  const counts = [...countLeaders(shards)], leaders = counts.slice(0, most.bands)
  update($('shard-legend'), leaders.map(([leader, n]) => legendLine(leader, `${leader || 'no leader'}: ${n}`)))
  update($('shard-more'), [counts.length > most.bands && plural(counts.length - most.bands, 'more leader'),
    shards.length > most.shards && `${most.shards} of ${shards.length} shards are drawn, beginning with those that are not served`,
  ].filter(Boolean).join('; '))
  $('map').classList.toggle('dense', shards.length > 256)
  const served = (/** @type {Scope} */ s) => Number(Boolean(s.leader && !s.opening || s.cordon))
  const chosen = new Set(shards.toSorted((a, b) => served(a) - served(b)).slice(0, most.shards))
  const drawn = shards.filter(s => chosen.has(s))
  if (drawn.length !== cells.size || drawn.some(s => !cells.has(s.id))) $('map').replaceChildren(...layOutCells(drawn.map(s => s.id)))
  drawn.forEach(paintCell)
  showState($('shards'), scopesSource)
}

/** @type {Map<string, HTMLElement>} */
const cells = new Map() // by shard; they are kept, because making thousands at each change would freeze the page

/** @param {string[]} ids */
function layOutCells(ids) {
  /** @type {Map<string, HTMLElement>} */
  const groups = new Map()
  cells.clear()
  for (const id of ids) {
    const name = id.slice(0, Math.max(0, id.lastIndexOf('/')))
    const group = groups.get(name) ?? element('div', { role: 'img', ariaLabel: `Leaders of ${name}; the table of scopes lists them` })
    groups.set(name, group)
    cells.set(id, group.appendChild(element('i', { data: { shard: id } })))
  }
  return [...groups].flatMap(([name, group]) => [element('p', {}, name), group])
}

/** @param {Scope} s */
function paintCell(s) {
  const cell = cells.get(s.id), leader = whose(s.leader)
  const title = `${s.id}: ${leader || 'no leader'}${s.opening ? ', not open yet' : ''}`
  if (!cell || cell.title === title) return
  Object.assign(cell, { title, className: !leader ? 'vacant' : s.opening ? 'unopened' : '' })
  cell.style.background = leader && colourOf(leader)
}

/** @type {Record<string, number>} */
const deltas = { ELECTED: 1, LOST: -1, EXPIRED: -1, STEPPED_DOWN: -1 }
/** @type {Map<string, Move>} */
const changes = new Map() // of leadership, by cursor, because an event may also arrive as an audit record
let completeSince = Infinity // no change after this time is missing

/**
 * remember adds an event or an audit record to the timeline.
 * @param {Change} e
 */
function remember(e) {
  const { kind, reason, run } = e, delta = deltas[kind], fenceToken = e.token?.fenceToken ?? e.fenceToken
  if (!delta) return
  changes.set(cursorOf(e), { at: Date.parse(e.occurredAt), member: whose(e), kind, reason, delta, fenceToken, run })
  for (const [cursor, oldest] of changes) {
    if (changes.size <= most.records) return
    changes.delete(cursor)
    completeSince = Math.max(completeSince, oldest.at)
  }
}

/**
 * loadTimeline reads the changes of the last minutes from the audit trail, or as many as a few requests return.
 * @param {Get} get
 */
async function loadTimeline(get) {
  const start = serverNow() - timelineMs, query = { limit: 1000, since: new Date(start).toISOString() }
  let { records, nextBefore } = await get('control/audit', query)
  for (let calls = 1; nextBefore && calls < 5; calls++) {
    const answer = await get('control/audit', { ...query, before: nextBefore })
    records = answer.records.concat(records)
    nextBefore = answer.nextBefore
  }
  completeSince = nextBefore && records[0] ? Date.parse(records[0].occurredAt) : start
  records.forEach(remember)
}

const timelineSource = new Source(loadTimeline, { past: true, needs: scopesSource })

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {string} [title]
 * @returns {SVGElement}
 */
function svg(name, attributes, title) {
  const e = document.createElementNS('http://www.w3.org/2000/svg', name)
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, String(value))
  if (title) e.appendChild(svg('title', {})).textContent = title
  return e
}

/**
 * steps replays the changes backwards from the present. It returns [x, counts] pairs, newest first, where the counts
 * apply to the left of x, and x is in seconds from the start of the timeline.
 * @param {Counts} present
 * @param {Move[]} recent
 * @param {number} start
 */
function steps(present, recent, start) {
  const counts = new Map(present), width = timelineMs / 1000
  /** @type {[number, Counts][]} */
  const all = []
  for (const c of recent) {
    const x = Math.min(width, Math.floor((c.at - start) / 500) / 2), n = (counts.get(c.member) ?? 0) - c.delta, last = all.at(-1)
    counts.set(c.member, n)
    if (last?.[0] === x) last[1].set(c.member, n)
    else all.push([x, new Map(counts)])
  }
  all.unshift([width, present])
  return all
}

/**
 * moves groups the leaderships that ended together. The result is newest first.
 * @param {Move[]} recent
 */
function moves(recent) {
  /** @type {Map<string, Move & { n: number }>} */
  const groups = new Map()
  for (const c of recent.filter(c => c.delta < 0)) {
    const key = [Math.floor(c.at / 1000), c.member, reasonOf(c)].join(' ')
    groups.set(key, { ...c, n: (groups.get(key)?.n ?? 0) + 1 })
  }
  return [...groups.values()].map(m => {
    const lost = m.kind !== 'STEPPED_DOWN' || m.reason === 'process-exited'
    const failed = lost || ['failed', 'interrupted'].includes(endedRun(m)?.result ?? '')
    return { at: m.at, failed, text: `${clock(m.at)} ${m.member} ${lost ? 'lost' : 'released'} ${plural(m.n, 'scope')} (${reasonOf(m)})` }
  })
}

/**
 * mergeFormer gives one name to the processes of a member that no longer lead, if there are several. Each run of a cron
 * job is a new process, and would otherwise get a band of its own.
 * @param {Move[]} recent
 * @param {Counts} present
 */
function mergeFormer(recent, present) {
  const memberOf = (/** @type {string} */ name) => name.replace(/\/.*/, '')
  const former = Map.groupBy(new Set(recent.map(c => c.member).filter(name => !present.has(name))), memberOf)
  return recent.map(c => present.has(c.member) || former.get(memberOf(c.member))?.length === 1
    ? c : { ...c, member: memberOf(c.member) + ' (earlier)' })
}

const outageText = 'unknown: no node was ready, or this page could not ask'

/**
 * outageCovers hides the bands during outages. The registry records nothing then, so leaders that have stopped seem to go on.
 * @param {number} start
 * @param {number} height
 */
const outageCovers = (start, height) => outages.filter(({ to }) => to > start).map(({ from, to }) => {
  const x = Math.max(0, from - start) / 1000, width = Math.max(0, Math.min(timelineMs, to - start) / 1000 - x)
  return svg('rect', { x, width, y: -height, height }, `${clock(from)} to ${to === Infinity ? 'now' : clock(to)}, ${outageText}`)
})

// drawTimeline stacks the number of scopes that each process led, and marks where leaderships ended.
function drawTimeline() {
  const start = serverNow() - timelineMs, width = timelineMs / 1000
  for (const [cursor, c] of changes) if (c.at < start) changes.delete(cursor)
  const recent = [...changes.values()].sort((a, b) => b.at - a.at)
  const present = countLeaders(scopes.values())
  present.delete('')
  const all = steps(present, mergeFormer(recent, present), start)
  const left = Math.min(width, Math.max(0, (completeSince - start) / 1000))
  /** @type {Counts} */
  const peaks = new Map()
  for (const [, counts] of all) for (const [member, n] of counts) if (n > (peaks.get(member) ?? 0)) peaks.set(member, n)
  const ranked = [...peaks].sort(([, a], [, b]) => b - a).map(([member]) => member)
  const bands = ranked.slice(0, most.bands).sort().map(member => ({ name: member, colour: colourOf(member), members: [member] }))
  const others = ranked.slice(most.bands)
  if (others.length > 0) bands.push({ name: plural(others.length, 'other leader'), colour: 'gray', members: others })

  // Each band is drawn from the axis up to its running total, the highest first.
  const totals = all.map(() => 0)
  const shapes = bands.map(band => {
    const points = all.map(([x, counts], i) => {
      const total = totals[i] = band.members.reduce((sum, member) => sum + Math.max(0, counts.get(member) ?? 0), totals[i] ?? 0)
      return `${Math.max(left, x)},${-total} ${Math.max(left, all[i + 1]?.[0] ?? 0)},${-total}`
    })
    return svg('polygon', { points: `${width},0 ${points.join(' ')} ${left},0`, fill: band.colour }, band.name)
  }).reverse()
  const peak = Math.max(1, ...totals), height = peak * 1.15, ended = moves(recent), failures = ended.filter(m => m.failed)
  const marks = failures.slice(0, 200).map(m => {
    const x = Math.floor((m.at - start) / 500) / 2
    return svg('line', { x1: x, x2: x, y1: 0, y2: -height }, m.text)
  })
  const chart = find('chart', SVGSVGElement), covers = outageCovers(start, height)
  chart.setAttribute('viewBox', `0 ${-height} ${width + 2} ${height}`)
  update(chart, [...shapes, ...covers, ...marks])
  update($('peak'), `scopes by leader, up to ${peak}`)
  update($('chart-legend'), [...bands.slice(0, most.bands).map(b => legendLine(b.name, b.name)),
    ...covers.length > 0 ? [element('li', {}, element('i', { className: 'outage' }), outageText)] : []])
  const listed = [...failures, ...ended.filter(m => !m.failed)].slice(0, most.moves).sort((a, b) => b.at - a.at)
  const lines = listed.map(m => element('li', { className: m.failed ? 'bad' : '', data: { key: m.text } }, m.text))
  // Only the trail can show that no leadership has ended.
  update($('moves'), lines.length > 0 || timelineSource.state !== 'current' ? lines : [element('li', {}, 'No leadership has ended.')])
  showState($('timeline'), timelineSource)
}

const drawTimelineSoon = onFrame(drawTimeline)
watchScopes(onFrame(drawShards))
timelineSource.watch(drawTimelineSoon)
membersSource.watch(drawTimelineSoon) // its polls move the timeline on
follow({ take: remember, begin(outdated) { timelineSource.refresh(outdated) } })
