// The dialog that searches the audit trail.

/** @import { AuditRecord, Get, Query, Trail } from './types.js' */
import { $, element, find, update } from './dom.js'
import { eventLine, topic } from './events.js'
import { describe } from './requests.js'
import { showState, Source } from './source.js'
import { clock } from './text.js'

const pageSize = 100
const mostShown = 2000
const mostCalls = 10 // for one search: a node may answer with few records and say where to continue

const dialog = find('audit', HTMLDialogElement), form = find('audit-filter', HTMLFormElement)

/**
 * searchAudit returns the newest records that match, newest first, and where older ones may be found.
 * @param {Get} get
 * @param {Query} query
 * @param {number} limit
 */
export async function searchAudit(get, query, limit) {
  let answer = await get('control/audit', { ...query, limit })
  for (let calls = 1; calls < mostCalls && answer.records.length === 0 && answer.nextBefore; calls++) {
    answer = await get('control/audit', { ...query, limit, before: answer.nextBefore })
  }
  return { ...answer, records: answer.records.reverse() }
}

/**
 * noMatch words the result of a search that has found nothing.
 * @param {number} [nextBefore]
 */
export const noMatch = nextBefore => nextBefore ? `No match back to record ${nextBefore}.` : 'No records match.'

/**
 * coverage says which records a node keeps.
 * @param {Trail} [trail]
 */
function coverage(trail) {
  if (!trail?.lastSeq) return ''
  const gaps = trail.gaps.slice(0, 10).map(g => `${g.firstSeq} to ${g.lastSeq}`).join(', ') + (trail.gaps.length > 10 ? ' and more' : '')
  return `This node keeps records ${trail.firstSeq} to ${trail.lastSeq}, from ${clock(trail.firstOccurredAt)}.` +
    (trail.missing ? ` ${trail.missing} of them are missing: ${gaps}.` : '')
}

/** @param {AuditRecord} r */
function recordLine(r) {
  const line = eventLine(r, topic(r))
  line.append(' ', element('small', {}, [`record ${r.seq}`, r.actor && `by ${r.actor}`, r.correlationId].filter(Boolean).join(' · ')))
  return line
}

/** One search, whose results grow by a page at a time. */
class Search {
  #query
  /** @type {AuditRecord[]} */
  #records = []
  /** @type {number | undefined} */
  #nextBefore
  #wantsPage = true
  #status = 'Searching…'
  source = new Source(get => this.#load(get), { past: true })

  /** @param {Query} query */
  constructor(query) {
    this.#query = query
    this.source.watch(() => { this.#draw() })
    this.source.refresh()
  }

  older() {
    if (this.#wantsPage) return
    this.#wantsPage = true
    this.#status = 'Searching…'
    this.source.refresh()
    this.#draw()
  }

  /** @param {Get} get */
  async #load(get) {
    if (!this.#wantsPage) return
    try {
      const { records, nextBefore, trail } = await searchAudit(get, { ...this.#query, before: this.#nextBefore }, pageSize)
      this.#records = [...this.#records, ...records].slice(-mostShown)
      this.#nextBefore = nextBefore
      this.#wantsPage = false
      this.#status = (this.#records.length ? '' : noMatch(nextBefore) + ' ') + coverage(trail)
    } catch (error) {
      this.#status = describe(error, form)
      throw error
    }
  }

  #draw() {
    update($('audit-state'), this.#status)
    update($('audit-records'), this.#records.map(recordLine))
    $('audit-older').hidden = !this.#nextBefore
    $('audit-older').ariaDisabled = String(this.#wantsPage)
    $('audit-freshness').hidden = this.#wantsPage // the status says more
    showState(dialog, this.source)
  }
}

/** @type {Search | undefined} */
let current

function search() {
  /** @type {Query} */
  const query = {}
  for (const { name, type, value } of form.querySelectorAll('input')) {
    if (value.trim()) query[name] = type === 'datetime-local' ? new Date(value).toISOString() : value.trim()
  }
  current?.source.stop()
  current = new Search(query)
}

/** @param {Record<string, string | undefined>} filters by the names of the API's parameters */
export function openAudit(filters) {
  for (const input of form.querySelectorAll('input')) input.value = filters[input.name] ?? ''
  dialog.showModal()
  search()
}

export function closeAudit() {
  dialog.close()
}

form.addEventListener('submit', event => { event.preventDefault(); search() })
$('audit-older').addEventListener('click', () => { current?.older() })
$('open-audit').addEventListener('click', () => { openAudit({}) })
dialog.addEventListener('close', () => { if (!dialog.open) current?.source.stop() })
