// slow-shard.mjs SET call|lost|gained: that part of a set's only shard ends at the input line finish. The line abort starts the drain.
import { createInterface } from 'node:readline'
import { Shards } from '@omnirelay/leadership'
import { deferred, ttl, until } from '../support.mjs'

// Timers of 30 s take 100 ms. The mock timers of node:test would stop the keepalives.
const { setTimeout: realTimeout } = globalThis
globalThis.setTimeout = (call, ms, ...args) => realTimeout(call, ms === 30_000 ? 100 : ms, ...args)

const [set, slow] = process.argv.slice(2), stop = new AbortController(), finish = deferred()
const orders = { abort: () => stop.abort(), finish: finish.resolve }
createInterface({ input: process.stdin }).on('line', line => orders[line]())

const shards = new Shards(set, 1, { ttl, process: set, log: message => console.log(message) })
const running = shards.run({
  signal: stop.signal, drain: 10, linger: 10,
  ...slow === 'gained' && { gained: () => finish.promise, openTimeout: 10 },
  async lost(_, lease) {
    if (slow === 'lost') await finish.promise
    console.log('lost, held:', lease.held())
  },
})
if (slow !== 'gained') await until('the shard', () => shards.owns('alice'))
if (slow === 'call') void shards.serving('alice', () => finish.promise)
console.log('ready')
await running
process.stdin.destroy()
