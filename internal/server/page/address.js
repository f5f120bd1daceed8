// The fragment of the page's address, which says what the dialog shows, so that links, Back and Forward work.

import { keepKey } from './key.js'

/**
 * A scope, or a member or process. Neither is set while the dialog is closed.
 * @typedef {{ scope?: string, member?: string }} Subject
 */

/** @param {URLSearchParams} fragment */
const addressWith = fragment => location.pathname + (fragment.size ? '#' + fragment.toString() : '')

/** @returns {Subject} */
function readAddress() {
  const fragment = new URLSearchParams(location.hash.slice(1))
  const key = fragment.get('key'), scope = fragment.get('scope'), member = fragment.get('member')
  if (key !== null) {
    keepKey(key)
    fragment.delete('key')
    history.replaceState(null, '', addressWith(fragment))
  }
  return scope ? { scope } : member ? { member } : {}
}

/**
 * followAddress calls show now, and whenever the user changes the address.
 * @param {(subject: Subject) => void} show
 */
export function followAddress(show) {
  addEventListener('hashchange', () => { show(readAddress()) })
  show(readAddress())
}

/**
 * recordAddress adds a subject to the browser's history, unless the address names it already.
 * @param {Subject} subject
 */
export function recordAddress(subject) {
  const { scope, member } = readAddress()
  if (scope !== subject.scope || member !== subject.member) history.pushState(null, '', addressWith(new URLSearchParams(subject)))
}
