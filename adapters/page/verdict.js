// The cluster's health. The server judges it with the code of `omnirelay status`.

import { $, element, plural, redraw, setServerTime } from './dom.js'
import { paced, sleep } from './requests.js'

const styles = { healthy: 'good', up: 'good', degraded: 'warn', stale: 'warn', unknown: 'warn' } // all others are bad

// withCode shows `commands` in a text as code.
const withCode = text => text.split('`').map((part, i) => i % 2 ? element('code', {}, part) : part)

function draw({ cluster, state, known = false, nodes, troubles, notes, load = [], sets = [] }) {
  if (cluster) $('cluster').textContent = cluster
  const direct = $('cluster').textContent === 'direct mode' // its only entry under nodes is the store
  $('nodes-title').textContent = direct ? 'Store' : 'Nodes'
  $('node-list').classList.toggle('store', direct)
  const text = state + (troubles.length ? ': ' + plural(troubles.length, 'problem') : '')
  if ($('verdict').textContent !== text) $('verdict').textContent = text
  $('verdict').className = styles[state] ?? 'bad'
  document.title = `${state} · ${$('cluster').textContent}`
  $('sets').hidden = sets.length === 0
  redraw($('set-lines'), sets, all => all.map(({ name, text, outage }) =>
    element('li', {}, element('b', { className: outage ? 'bad' : known ? '' : 'warn' }, name + ':'), ' ' + text)))
  $('problems').hidden = troubles.length + notes.length === 0
  $('problems').className = troubles.length ? $('verdict').className : ''
  $('problems-title').textContent = troubles.length ? 'Problems' : 'Notes'
  redraw($('troubles'), [...troubles, ...notes.map(note => ({ note }))], all => all.map(({ what, todo, note, code, severity }) =>
    element('li', {}, element('b', {}, ...note ? withCode(note) : [what]), todo ? element('span', {}, ...withCode(todo)) : '',
      code ? element('span', {}, `${severity}: `, element('code', {}, code)) : '')))
  redraw($('load'), load, all => all.map(line => element('p', {}, line)))
  redraw($('nodes'), nodes.map(n => [n.name || n.address, n.address, n.stage, n.state]), all => all.map(([name, title, stage, state]) =>
    element('tr', {}, element('td', { title }, name), element('td', {}, stage), element('td', { className: styles[state] ?? 'bad' }, state))))
}

// followVerdict keeps the verdict up to date. call asks the API, explain words its errors, and onVerdict is given each one.
export async function followVerdict(call, explain, onVerdict) {
  const refresh = paced(async () => {
    try {
      const verdict = await call('verdict.json')
      setServerTime(verdict.at)
      draw(verdict)
      onVerdict(verdict)
    } catch (error) {
      draw({ state: 'unknown', nodes: [], notes: [], troubles: [{ what: 'this page cannot check the cluster', todo: explain(error) }] })
      onVerdict({ known: false })
      return error
    }
  })
  for (let first = true; ; first = false) {
    if (first || !document.hidden) await refresh()
    await sleep(2000)
  }
}
