import { promises as dns, type LookupAddress } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'
import { settled, sleep } from './time.js'

const lookupWithin = 100

// By host name: the lookup in progress, and the last good answer.
const lookups = new Map<string, Promise<Error | undefined>>()
const addresses = new Map<string, LookupAddress[]>()

// Starts a lookup, unless one is in progress. The promise resolves to the error, if there is one.
function lookUp(host: string): Promise<Error | undefined> {
  const pending = lookups.get(host) ?? dns.lookup(host, { all: true }).then(found => {
    addresses.set(host, found)
    return undefined
  }, (cause: unknown) => {
    const error = cause as NodeJS.ErrnoException
    if (error.code === 'ENOTFOUND') addresses.delete(host) // a name server that only fails says nothing about the name
    return error
  }).finally(() => lookups.delete(host))
  lookups.set(host, pending)
  return pending
}

/** Looks a node's name up early, because a failover has no time for a slow name server. */
export function prefetch(host: string): void {
  if (!host.startsWith('[') && !isIP(host)) void lookUp(host)
}

/** Returns the lookup function of a connection. It uses the last known addresses if the name server is slow or fails. */
export const lookupFor = (ttl: number): LookupFunction => (host, { all }, done) => {
  const pending = lookUp(host)
  void (addresses.has(host) ? sleep(Math.min(lookupWithin, ttl / 20), settled(pending)) : pending).then(error => {
    const found = addresses.get(host)
    if (!found?.[0]) done(error ?? new Error(`${host} has no address`), [])
    else if (all) done(null, found)
    else done(null, found[0].address, found[0].family)
  })
}
