import { basename, isAbsolute, resolve } from 'node:path'
import { findCluster } from './cluster.js'
import type { Log } from './log.js'
import type { ClientOptions } from './options.js'
import { findProgram } from './program.js'
import { masked } from './secrets.js'
import { checkDuration } from './time.js'

export const defaultTtl = 4000
const minTtl = 1000, maxTtl = 60_000, maxJobTtl = 600_000 // as in core/limits.go
const maxUrl = 8192

let warned = false, warnedOfMemory = false

/** The settings of direct mode, in which the child process takes the place of a node. */
export interface Store {
  program: string
  registry: string | undefined
  member: string
  ttl: number
  headers: Record<string, string>
}

/** Returns the store, or undefined for a cluster. Options take precedence over variables, as the flags of omnirelay do. */
export function chooseStore(options: ClientOptions, log: Log): Store | undefined {
  const named = options.cluster || options.endpoints && 'the given endpoints'
  if (options.store !== undefined) {
    if (named) throw new TypeError('store selects direct mode, and cluster or endpoints a cluster of nodes; give only one of them')
    return storeAt(options.store, options, log)
  }
  const url = process.env.OMNIRELAY_STORE
  if (!url) return undefined
  if (!named) {
    refuseConflict(url)
    return storeAt(url, options, log)
  }
  if (!warned) log(`using the cluster of ${named}, and ignoring OMNIRELAY_STORE; pass the option store for direct mode`)
  warned = true
  return undefined
}

// Never guess between OMNIRELAY_STORE and a cluster file, because the same scope in two registries has two leaders.
function refuseConflict(url: string): void {
  const named = process.env.OMNIRELAY_CLUSTER, choose = 'choose with the option store or cluster'
  if (named) throw new TypeError(`both OMNIRELAY_STORE and OMNIRELAY_CLUSTER (${masked(named)}) are set; unset one, or ${choose}`)
  const found = isMemory(url) ? undefined : findCluster() // a test must not reach a cluster that nobody named
  if (found) {
    throw new TypeError(`OMNIRELAY_STORE and the cluster file ${resolve(found)} name two registries; ` +
      `${choose}, unset the variable, or remove the file`)
  }
}

function isMemory(url: string): boolean {
  return url.trim().toLowerCase().startsWith('memory://')
}

/** Refuses a TTL that only a job may have. */
export function checkServiceTtl(store: Store | undefined): void {
  if (store) checkDuration('ttl', store.ttl, minTtl, maxTtl)
}

// After --eval, the first argument is not a script, and could be a URL with a password.
function script(): string {
  const path = process.argv[1] ?? ''
  return isAbsolute(path) ? path : ''
}

function storeAt(url: unknown, options: ClientOptions, log: Log): Store {
  if (typeof url !== 'string' || !url || url.length > maxUrl) { // never print it, because it may hold a password
    throw new TypeError('the store is empty or not a string; give a URL such as postgres://USER@HOST/DATABASE')
  }
  const ttl = checkDuration('ttl', options.ttl ?? defaultTtl, minTtl, maxJobTtl)
  const member = options.member ?? (basename(script()).replace(/[^\w.-]/g, '_').slice(0, 128) || 'node')
  const headers = {
    'Leadership-Store': encodeURIComponent(url), 'Leadership-Member': encodeURIComponent(member), 'Leadership-Ttl-Ms': ttl.toFixed(0),
  }
  if (isMemory(url) && !warnedOfMemory) {
    warnedOfMemory = true
    log('a memory:// store is private to this process and excludes no other process; use it only in tests')
  }
  return { program: findProgram(), registry: registryOf(options.registry), member, ttl, headers }
}

function registryOf(name: unknown): string | undefined {
  if (name === undefined) return process.env.LEADERSHIP_REGISTRY
  if (typeof name === 'string' && name.trim() && !name.includes('\0') && name.length <= maxUrl) return name
  throw new TypeError('the registry is empty or not a string; give a name such as shop, or leave the option out')
}
