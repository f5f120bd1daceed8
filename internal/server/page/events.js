// The list of the latest events. The audit trail supplies those that happened while the page had no stream.

/** @import { AuditRecord, Change } from './types.js' */
import { onFrame } from './clock.js'
import { $, element, update } from './dom.js'
import { endedRun, jobsSource, reasonOf } from './jobs.js'
import { showState, Source } from './source.js'
import { follow, streamSource } from './stream.js'
import { clock, plural, whose } from './text.js'

const mostEvents = 100

/**
 * cursorOf identifies a change, whether it came as an event or as an audit record.
 * @param {Change} e
 */
export const cursorOf = e => `${e.revision}.${e.ordinal}`

/**
 * topic is the scope, the zone or the node that a change is about. Other details in its subject have fields of their own.
 * @param {Change} e
 */
export const topic = e => e.scope || (whose(e) && e.subject?.includes('=') ? '' : e.subject?.replace(/^label=/, ''))

/**
 * @param {Change} e
 * @param {string} [about]
 */
export function eventLine(e, about) {
  const fence = e.token?.fenceToken ?? e.fenceToken, reason = reasonOf(e)
  const parts = [e.kind.toLowerCase().replaceAll('_', ' '), about, whose(e), fence && `fence ${fence}`,
    e.coordinatorScope && `by ${e.coordinatorScope} under fence ${e.coordinatorFence ?? 0}`,
    reason !== e.kind.toLowerCase() && reason, endedRun(e)?.error, e.why && `“${e.why}”`]
  return element('li', { data: { key: cursorOf(e) } },
    element('time', { dateTime: e.occurredAt, title: e.occurredAt }, clock(e.occurredAt)), ' ', parts.filter(Boolean).join(' · '))
}

// Both lists have the newest first. A text stands for a gap.
/** @type {Change[]} */
let streamed = [] // by the current stream
/** @type {(Change | string)[]} */
let earlier = []
let streams = 0

/**
 * @param {AuditRecord[]} records newest first
 * @returns {(Change | string)[]}
 */
const withGaps = records => records.flatMap((record, i) => {
  const missing = (records[i - 1]?.seq ?? 0) - record.seq - 1
  return missing > 0 ? [`This node's audit trail lacks ${plural(missing, 'record')} here`, record] : [record]
})

export const eventsSource = new Source(async get => {
  const asked = streams, { records } = await get('control/audit', { limit: mostEvents })
  if (asked === streams) earlier = withGaps(records.reverse())
}, { past: true, needs: streamSource })

function latest() {
  // The trail can be ahead of the stream, which then delivers those changes in their turn.
  const oldest = streamed.at(-1)
  const before = (/** @type {Change} */ e) => !oldest || (e.revision - oldest.revision || e.ordinal - oldest.ordinal) < 0
  return [...streamed, ...earlier.filter(e => typeof e === 'string' || before(e))].slice(0, mostEvents)
}

const draw = onFrame(() => {
  update($('events'), latest().map(e => typeof e === 'string' ? element('li', { className: 'gap warn' }, e) : eventLine(e, topic(e))))
  showState($('event-list'), eventsSource)
})

follow({
  begin(outdated) {
    earlier = latest()
    if (outdated && typeof earlier[0] === 'object' && streams > 0) earlier.unshift('Events may be missing here')
    streamed = []
    streams++
    eventsSource.refresh(outdated)
  },
  take(e) {
    streamed = [e, ...streamed.slice(0, mostEvents - 1)]
    draw()
  },
})
eventsSource.watch(draw)
jobsSource.watch(draw) // it supplies the results of runs
