// Workers of sets of shards, which run in the tests' own process.
import { Shards } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { ttl, until } from './support.mjs'

const { Connection } = await import(new URL('connection.js', import.meta.resolve('@omnirelay/leadership')))
const { send } = Connection.prototype

/** By the name of a process, a function that sees each of its requests. It can delay the request, or reject to fail it. */
export const interceptors = new Map()

Connection.prototype.send = function (call, signal) {
  const intercept = interceptors.get(this.settings.process), pass = () => send.call(this, call, signal)
  return intercept ? Promise.resolve(intercept(call)).then(pass) : pass()
}

/** Returns a key for each shard. */
export function keysOf(shards) {
  const keys = []
  for (let n = 0, found = 0; found < shards.count; n++) {
    const shard = shards.of(`k${n}`)
    if (!keys[shard]) found++
    keys[shard] ??= `k${n}`
  }
  return keys
}

/** Starts a worker whose process is called SET-NAME. `options` are those of run, and under `client` those of the set. */
export function worker(t, set, count, name, { client, ...options } = {}) {
  const process = `${set}-${name}`, logs = [], stop = new AbortController()
  const log = (message, error) => logs.push(error ? `${message}: ${error.message}` : message)
  const shards = new Shards(set, count, { ttl, process, log, ...client }), keys = keysOf(shards)
  const done = shards.run({ address: `${name}:80`, signal: stop.signal, ...options }), ended = done.catch(() => {})
  const owned = () => keys.filter(key => shards.owns(key)).length
  t.after(() => {
    stop.abort()
    shards.close()
    return ended
  }, { timeout: 90_000 })
  return {
    shards, keys, process, logs, done, owned,
    owning: (wanted = count) => until(`${process} to own ${wanted} shards`, () => owned() === wanted),
    ready: () => until(`${process} to be ready`, () => shards.readiness().ready),
    stop() {
      stop.abort()
      return done
    },
  }
}

export async function scopesOf(set) {
  const { scopes } = await api('scopes?linearizable=true')
  return scopes.filter(scope => scope.id.startsWith(`shard/${set}/`))
}

/** Declares shards as an operator does, without the label that states their count. */
export function declareByHand(set, count) {
  const ids = Array.from({ length: count }, (_, shard) => `shard/${set}/${String(shard).padStart(4, '0')}`)
  return api('scopes/declare', { scopes: ids.map(id => ({ id })), onlyNew: true })
}
