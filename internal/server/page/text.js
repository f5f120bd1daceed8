// How times, numbers and names are written.

import { serverNow } from './clock.js'

/**
 * clock is a time of today, or a date and a time.
 * @param {string | number} time
 */
export function clock(time) {
  const at = new Date(time), today = at.toDateString() === new Date().toDateString()
  return today ? at.toLocaleTimeString([], { hour12: false }) : at.toLocaleString([], { hour12: false })
}

/** @param {number} seconds */
export function span(seconds) {
  if (seconds < 60) return `${Math.floor(seconds)} s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} d`
}

/** @param {string} time */
export const age = time => span(Math.max(0, (serverNow() - Date.parse(time)) / 1000))

/** @type {(n: number, noun: string) => string} */
export const plural = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`

/** nameOf is the name of a process, as in `omnirelay`: MEMBER/PROCESS, or only the member if the process has no other name. */
export const nameOf = (member = '', process = '') => process && process !== member ? `${member}/${process}` : member

/**
 * whose names the process of a token, an event or an audit record. It is empty if there is none.
 * @param {{ leaderId?: string, memberId?: string, process?: string }} [x]
 */
export const whose = x => nameOf(x?.leaderId || x?.memberId, x?.process)
