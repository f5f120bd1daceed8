// The key that `omnirelay mesh page` and `leaderd dev` print in their link, and require for every change.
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

/**
 * keyHeader returns the header that carries the key, if there is a key. Another tab may have stored a newer one.
 * @returns {Record<string, string>}
 */
export function keyHeader() {
  let key
  try {
    key = unstored || localStorage.getItem(item)
  } catch {
    return {}
  }
  return key ? { Authorization: 'Bearer ' + key } : {}
}

export const lacksKey = () => servedByCommand && !keyHeader().Authorization
