// The key that `omnirelay mesh page` and `leaderd dev` print in their link. Both require it for changes, and the first also for reads.
// It is kept in localStorage, which belongs to one port. A cookie would also be sent to other users' ports.

const item = 'key'
/** A command serves the page over HTTP. A node's own page uses the client certificate, and would refuse a key. */
export const servedByCommand = location.protocol === 'http:'
let unstored = '' // the key, if the browser denies storage

/** @param {string} key */
export function keepKey(key) {
  if (!servedByCommand || !/^[\w.~=-]{1,256}$/.test(key)) return
  try {
    localStorage.setItem(item, key)
  } catch {
    unstored = key
  }
}

/** currentKey returns the key, or an empty text. Another tab may have stored a newer one. */
export function currentKey() {
  try {
    return unstored || (localStorage.getItem(item) ?? '')
  } catch {
    return ''
  }
}

/**
 * keyHeader returns the header that carries the key, if there is a key.
 * @returns {Record<string, string>}
 */
export const keyHeader = () => currentKey() ? { Authorization: 'Bearer ' + currentKey() } : {}

export const lacksKey = () => servedByCommand && !currentKey()
