// The cluster's health. The server judges it with the code of `omnirelay status`.

/** @import { Trouble, Verdict } from './types.js' */
import { serverNow, setServerTime } from './clock.js'
import { $, element, update } from './dom.js'
import { servedByCommand } from './key.js'
import { describe, Refusal, serverDown } from './requests.js'
import { showState, Source } from './source.js'
import { plural } from './text.js'

/** @type {Verdict} */
const none = { cluster: '', at: '', state: 'unknown', known: false, nodes: [], troubles: [], notes: [] }

/** The last verdict. */
export let verdict = none
let cluster = 'Leadership'
/** The flags, quoted for a shell, with which `omnirelay` reaches this page's registry. A node's own page has none. */
export let commandFlags = ''

export const clusterHint = () =>
  commandFlags ? '' : `Commands need the cluster file of ${cluster}; add --cluster if it is not your default.`

/** @type {{ from: number, to: number }[]} The latest spans without a ready node or a verdict. The last may end at Infinity. */
export let outages = []
/** @type {number | undefined} */
let checkedAt

/** @param {string} why is empty if a node is ready */
function setOutage(why) {
  const now = serverNow(), open = outages.find(({ to }) => to === Infinity)
  if (open && !why) open.to = now
  if (!open && why) outages = [...outages.slice(-100), { from: checkedAt ?? now, to: Infinity }]
  checkedAt = now
  Source.setOutage(why)
}

const serverAdvice = 'the cluster may be healthy; ' + (servedByCommand
  ? 'check the command that serves this page, such as `omnirelay mesh page`, or restart it and open its new link'
  : `check or restart the node at ${location.host}, which serves this page, or open the page of another node`)

const keyTrouble = {
  what: 'this page needs its key',
  todo: 'open the link that `omnirelay mesh page` printed when it started; the link ends in `#key=…`, and changes at every start',
}

export const verdictSource = new Source(async get => {
  try {
    verdict = await get('verdict.json')
  } catch (error) {
    if (error instanceof Refusal && error.code === 'overloaded' && verdict !== none) throw error // the last verdict is only stale
    if (error instanceof Refusal && error.field === 'key') {
      verdict = { ...none, troubles: [keyTrouble] }
      Source.setOutage(keyTrouble.what) // the timeline shows no outage for this
      throw new Error(keyTrouble.what, { cause: error })
    }
    const why = describe(error)
    const trouble = why === serverDown ? { what: why, todo: serverAdvice } : { what: 'this page cannot check the cluster', todo: why }
    verdict = { ...none, troubles: [trouble] }
    setOutage(why)
    throw error
  }
  cluster = verdict.cluster || cluster
  commandFlags = verdict.flags ?? ''
  setServerTime(verdict.at)
  setOutage(verdict.known ? '' : 'no node is ready')
}, { polled: true, watchdog: true, lateMs: 4000 }) // the server itself waits 3 s for a silent node

/** @type {Record<string, string>} */
const styles = { healthy: 'good', up: 'good', degraded: 'warn', stale: 'warn', unknown: 'warn' } // all others are bad
const severityStyles = { info: 'faint', warning: 'warn', critical: 'bad' }

/**
 * withCode shows `commands` in a text as code.
 * @param {string} text
 */
const withCode = text => text.split('`').map((part, i) => i % 2 ? element('code', {}, part) : part)

/** @param {Trouble} trouble */
const troubleLine = ({ what, todo, code = '', severity }) => element('li', { className: severity ?? '', data: { key: code } },
  element('b', {}, what), ...todo ? [element('span', {}, ...withCode(todo))] : [],
  ...severity ? [element('span', { className: severityStyles[severity] }, `${severity}: `, element('code', {}, code))] : [])

function drawHeader() {
  const { state, troubles } = verdict, critical = troubles.filter(t => t.severity === 'critical').length
  const stale = verdictSource.state === 'stale' && state !== 'unknown'
  const count = troubles.length ? `: ${plural(troubles.length, 'problem')}${critical ? `, ${critical} critical` : ''}` : ''
  const style = critical ? 'bad' : styles[state] ?? 'bad'
  update($('cluster'), cluster)
  update($('verdict'), verdict === none ? 'checking' : stale ? `stale: was ${state}` : state + count)
  $('verdict').className = stale && style === 'good' ? 'warn' : style
  $('problems').className = troubles.length ? style : ''
  document.title = `${stale ? 'stale' : critical && state === 'degraded' ? 'critical' : state} · ${cluster}`
}

function draw() {
  const { known, nodes, troubles, notes, backup, load = [], sets = [] } = verdict
  const direct = cluster === 'direct mode' // its only entry under nodes is the store
  drawHeader()
  document.body.classList.toggle('unknown', !known && verdict !== none)
  update($('nodes-title'), direct ? 'Store' : 'Nodes')
  $('node-list').classList.toggle('store', direct)
  $('sets').hidden = sets.length === 0
  update($('set-lines'), sets.map(({ name, text, outage }) =>
    element('li', { data: { key: name } }, element('b', { className: outage ? 'bad' : known ? '' : 'warn' }, name + ':'), ' ' + text)))
  $('problems').hidden = troubles.length + notes.length === 0
  update($('problems-title'), troubles.length ? 'Problems' : 'Notes')
  update($('troubles'), [...troubles.map(troubleLine), ...notes.map(note => element('li', {}, element('b', {}, ...withCode(note))))])
  update($('troubles-hint'), troubles[0] !== keyTrouble && $('troubles').textContent.includes('omnirelay ') ? clusterHint() : '')
  update($('backup'), backup ? [element('p', {}, backup.text)] : [])
  update($('load'), load.map(line => element('p', {}, line)))
  update($('nodes'), nodes.map(({ name, address, stage, state }) => element('tr', { data: { key: name || address } },
    element('td', { title: address }, name || address), element('td', {}, stage),
    element('td', { className: styles[state] ?? 'bad' }, state))))
  showState($('node-list'), verdictSource)
  showState($('sets'), verdictSource)
}

verdictSource.watch(draw) // not with the next frame, because a hidden tab has none and still shows its title
// A pasted link changes only the fragment, so the page is not reloaded.
addEventListener('hashchange', () => { if (verdict.troubles[0] === keyTrouble) verdictSource.endPause() })
document.addEventListener('freeze', () => { verdictSource.suspend('the browser has paused this tab') })
