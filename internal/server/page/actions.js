// The dialog's form, which hands over a scope, or drains or uncordons a member or process.

/** @import { Subject } from './address.js' */
/** @import { Member } from './members.js' */
/** @import { Scope } from './types.js' */
import { $, element, find, update } from './dom.js'
import { lacksKey } from './key.js'
import { findMember, members, membersSource, mostMembers, peers } from './members.js'
import { describe, mayOperate, post, Refusal } from './requests.js'
import { scopes } from './scopes.js'
import { whose } from './text.js'
import { clusterHint, commandFlags } from './verdict.js'

const form = find('act', HTMLFormElement), to = find('to', HTMLInputElement), why = find('why', HTMLInputElement)

/** @type {Subject} */
let subject = {}
/** @type {Subject | undefined} */
let waiting // the subject of the request that is on its way

/** @param {Subject} about */
export function resetActions(about) {
  subject = about
  why.value = to.value = ''
  update($('answer'), '')
  form.hidden = true
  $('successor').hidden = to.disabled = !about.scope
  $('undo').hidden = !about.member
  update($('do'), about.scope ? 'Hand over' : 'Drain')
}

// Each button keeps its meaning and its place, so a repeated click or key cannot undo the first one. The form stays once it is
// shown, and its buttons are never really disabled, because either would take the focus away.
export function drawActions() {
  const s = scopes.get(subject.scope ?? ''), m = findMember(subject.member)
  const excludedByOthers = m?.ineligible === 'zone-drained' || Boolean(m?.process && peers.find(p => p.id === m.member)?.cordoned)
  const possible = mayOperate() && Boolean(s?.leader ?? m) && !excludedByOthers, ready = possible && !lacksKey() && waiting !== subject
  if (possible) form.hidden = false
  $('no-key').hidden = !lacksKey()
  $('do').ariaDisabled = String(!ready || Boolean(m?.cordoned && m.draining))
  $('undo').ariaDisabled = String(!ready || !m?.cordoned)
  const eligible = s ? members.filter(m => m.id !== whose(s.leader) && m.sessions && !m.cordoned && !m.ineligible) : []
  update($('eligible'), eligible.slice(0, mostMembers).map(({ id }) => element('option', { value: id, data: { key: id } })))
  update($('command-label'), `Command to ${subject.scope ? 'hand over' : m?.cordoned ? 'uncordon' : 'drain'}:`)
  update($('command'), command(s, m))
  update($('command-hint'), clusterHint())
}

/** @param {string} text */
const quoted = text => /^[\w./:@+,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`

/**
 * @param {Scope} [s]
 * @param {Member} [m]
 */
function command(s, m) {
  const flags = (commandFlags && ' ' + commandFlags) + (why.value && ' --why ' + quoted(why.value))
  if (s) return `omnirelay mesh leaders transfer --scope ${quoted(s.id)} --to ${quoted(to.value || 'TARGET')}${flags}`
  if (!m) return ''
  const start = `omnirelay mesh peers ${m.cordoned ? 'uncordon' : 'drain'}`
  return m.id.startsWith('-') ? `${start}${flags} -- ${quoted(m.id)}` : `${start} ${quoted(m.id)}${flags}`
}

/**
 * successor turns MEMBER, PROCESS or MEMBER/PROCESS into the fields of a transfer.
 * @param {string} name
 * @returns {{ toMember?: string, toProcess?: string }}
 */
function successor(name) {
  const [member, ...process] = name.split('/')
  if (process.length > 0) return { toMember: member, toProcess: process.join('/') }
  return !peers.some(m => m.id === name) && members.some(m => m.process === name) ? { toProcess: name } : { toMember: name }
}

/**
 * A transfer to the leader itself is sent too, because it cancels a pending handover and protects the scope from rebalancing.
 * @param {Scope} s
 */
async function handOver({ id: scope, leader }) {
  const name = to.value.trim()
  const { alreadyLeads } = await post('control/transfer', { scope, ...successor(name), fenceToken: leader?.fenceToken, why: why.value })
  return alreadyLeads ? `${name} already leads this scope, and keeps it.` : 'Handover requested. The leader will finish its work first.'
}

/**
 * @param {Member} m
 * @param {boolean} drain
 */
async function cordon({ id, member, process }, drain) {
  const path = process ? 'processes/' + encodeURIComponent(process) : 'members/' + encodeURIComponent(id)
  const fields = { why: why.value, ...process && { memberId: member }, ...drain && { drain } }
  await post(`control/${path}/${drain ? 'cordon' : 'uncordon'}`, fields)
  return drain ? 'Drain started.' : 'Uncordoned.'
}

/** @param {HTMLElement} button */
async function act(button) {
  const about = subject, s = scopes.get(about.scope ?? ''), m = findMember(about.member)
  const request = button.ariaDisabled === 'true' ? undefined : s ? handOver(s) : m && cordon(m, button.id === 'do')
  if (!request) return
  waiting = about
  update($('answer'), 'Sending…')
  drawActions()
  const answer = await request.catch((/** @type {unknown} */ error) =>
    describe(error, form) + (error instanceof Refusal && error.code ? '' : '. The request may have been carried out; check the history.'))
  if (waiting === about) waiting = undefined
  if (subject === about) update($('answer'), answer)
  drawActions()
  membersSource.refresh()
}

form.addEventListener('submit', event => {
  event.preventDefault()
  void act(event.submitter ?? $('do'))
})
// The second click of a double click does nothing. It may also come from the row that opened the dialog.
form.addEventListener('click', event => { if (event.detail > 1 && event.target instanceof HTMLButtonElement) event.preventDefault() })
form.addEventListener('input', drawActions)
