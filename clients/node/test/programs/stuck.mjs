// stuck.mjs CALL SCOPE [OPTIONS [SELECTORS]]: the work for SCOPE ends only at the input line finish. The lines abort and end stop it.
import { createInterface } from 'node:readline'
import { endLease, lead, once, run } from '@omnirelay/leadership'
import { deferred, ttl } from '../support.mjs'

// Timers of 30 s take 100 ms. The mock timers of node:test would stop the keepalives.
const { setTimeout: realTimeout } = globalThis
globalThis.setTimeout = (call, ms, ...args) => realTimeout(call, ms === 30_000 ? 100 : ms, ...args)

const [call, scope, more = '{}', selectors = JSON.stringify(scope)] = process.argv.slice(2)
const stop = new AbortController(), finish = deferred()
const options = { ttl, process: scope, signal: stop.signal, log: message => console.log(message), ...JSON.parse(more) }
const orders = { abort: () => stop.abort(), end: () => endLease(scope), finish: finish.resolve }
createInterface({ input: process.stdin }).on('line', line => orders[line]())

function work(lease) {
  console.log(`began ${lease.scope}.`)
  return finish.promise.then(() => call === 'run' ? lease.sleep() : lease.markFinished?.())
}

if (call === 'run') await run(JSON.parse(selectors), work, options)
else await (call === 'lead' ? lead(scope, work, options) : once(scope, 'k', work, options))
process.stdin.destroy()
