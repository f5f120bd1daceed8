// The table of scopes, with its filter and its search.

/** @import { Scope } from './types.js' */
import { onFrame } from './clock.js'
import { $, element, find, nameCell, update } from './dom.js'
import { navigateByKeys } from './keyboard.js'
import { leaseLeft, leasesSource, since, whoLeads } from './leaders.js'
import { LongList } from './longlist.js'
import { scopes, scopesSource, watchScopes } from './scopes.js'
import { loading, showState } from './source.js'
import { follow } from './stream.js'
import { age, whose } from './text.js'

const phone = matchMedia('(max-width: 36rem)') // as in page.css
const search = find('search', HTMLInputElement)

/** @type {Record<string, (s: Scope) => boolean>} */
const filters = {
  all: () => true,
  vacant: s => !s.leader && !s.idle,
  unopened: s => Boolean(s.opening),
  moving: s => Boolean(s.leader && (s.handOver ?? s.retiring)),
}

/**
 * @param {string} id
 * @param {number} index
 */
function rowOf(id, index) {
  const s = scopes.get(id) ?? { id }, time = since(s), [leader, style] = whoLeads(s)
  const text = s.leader || !time || scopesSource.state === 'unknown' ? leader : `${leader}, for ${age(time)}`
  const row = element('tr', { ariaRowIndex: String(index + 2), data: { key: id } }, nameCell('scope', id),
    element('td', { className: style, colSpan: s.leader || phone.matches ? 1 : 5 }, text),
    element('td', { className: 'wide', title: time ?? '' }, time ? age(time) : ''),
    element('td', { className: 'wide number' }, String(s.leader?.term ?? '')),
    element('td', { className: 'wide number' }, String(s.leader?.fenceToken ?? '')),
    element('td', { className: 'wide number' }, leaseLeft(s)))
  row.classList.toggle('changed', performance.now() - (s.changedAt ?? -Infinity) < 2000)
  row.classList.toggle('unled', !s.leader) // the reason takes the place of the other columns
  return row
}

const list = new LongList($('rows'), find('body', HTMLTableSectionElement), rowOf)

function emptyText() {
  const { state, why } = scopesSource
  if (state === 'current') return 'No scopes match.'
  if (why === loading) return 'Loading the scopes…'
  return state === 'stale' ? 'No scopes matched when they were last read.' : `The scopes are unknown: ${why}.`
}

/**
 * matches looks for a text in a scope's id and leader. PREFIX/* stands for all ids below PREFIX, as in the audit trail.
 * @type {(s: Scope, text: string) => boolean}
 */
const matches = (s, text) => text.endsWith('/*')
  ? s.id.toLowerCase().startsWith(text.slice(0, -1)) : `${s.id}\n${whose(s.leader)}`.toLowerCase().includes(text)

function arrange(fromStart = false) {
  const all = [...scopes.values()], text = search.value.trim().toLowerCase()
  const wanted = filters[$('show').querySelector(':checked')?.getAttribute('value') ?? '']
  const shown = all.filter(s => wanted?.(s) && (!text || matches(s, text))).map(s => s.id).sort()
  const pinned = shown.indexOf('global-control')
  if (pinned > 0) shown.unshift(...shown.splice(pinned, 1))
  const highest = all.reduce((n, s) => Math.max(n, s.leader?.fenceToken ?? 0), 0)
  $('fence').style.setProperty('--digits', String(Math.max('Fence'.length, String(highest).length)))
  for (const [id, test] of Object.entries(filters)) update($(id), scopesSource.state === 'unknown' ? '?' : String(all.filter(test).length))
  $('table').ariaRowCount = String(shown.length + 1)
  $('none').hidden = shown.length > 0
  update($('none'), emptyText())
  showState($('scopes'), scopesSource)
  list.show(shown, fromStart)
}

const soon = onFrame(() => { list.draw() })
watchScopes(onFrame(arrange))
follow({ begin: soon, take: soon })
leasesSource.watch(soon)
navigateByKeys($('rows'), list)
search.addEventListener('input', () => { arrange(true) })
$('show').addEventListener('change', () => { arrange(true) })
