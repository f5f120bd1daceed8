// What the parts of the page share.

export const $ = id => document.getElementById(id)

// element makes one with texts and elements inside.
export function element(name, properties, ...inside) {
  const e = Object.assign(document.createElement(name), properties)
  e.append(...inside)
  return e
}

// clock is a time of today, or a date and a time.
export function clock(time) {
  const at = new Date(time)
  return at.toDateString() === new Date().toDateString() ? at.toLocaleTimeString([], { hour12: false }) : at.toLocaleString([], { hour12: false })
}

export function span(seconds) {
  if (seconds < 60) return Math.floor(seconds) + ' s'
  if (seconds < 3600) return Math.floor(seconds / 60) + ' min'
  return seconds < 172800 ? Math.floor(seconds / 3600) + ' h' : Math.floor(seconds / 86400) + ' d'
}

let skew = 0 // milliseconds by which the server's clock is ahead of the browser's
export const setServerTime = time => { skew = new Date(time) - Date.now() }
export const serverNow = () => Date.now() + skew
export const age = time => span(Math.max(0, (serverNow() - new Date(time)) / 1000))

export const plural = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`

// nameOf is the name of a process, as in `omnirelay`: MEMBER/PROCESS, or only the member if the process has no other name.
export const nameOf = (member = '', process = '') => process && process !== member ? `${member}/${process}` : member

// whose names the process of a token, an event or an audit record. It is empty if there is none.
export const whose = x => nameOf(x?.leaderId || x?.memberId, x?.process)

const drawnFrom = new WeakMap()

// redraw replaces the content of an element only if data has changed, so that a selection or a tooltip survives.
export function redraw(parent, data, children) {
  const key = JSON.stringify(data)
  if (drawnFrom.get(parent) === key) return
  drawnFrom.set(parent, key)
  parent.replaceChildren(...children(data))
}
