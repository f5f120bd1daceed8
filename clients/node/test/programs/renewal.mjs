// Runs one scenario at a TTL of 200 ms, in virtual time and without a network. It replaces globals, so it needs its own process.
import assert from 'node:assert/strict'
import { promises as dns } from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { performance } from 'node:perf_hooks'
import { Readable } from 'node:stream'
import { mock } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'

const internal = name => import(new URL(`${name}.js`, import.meta.resolve('@omnirelay/leadership')))
const [{ Connection }, { lookupFor }, { Nodes }, { Session }] =
  await Promise.all(['connection', 'lookup', 'nodes', 'session'].map(internal))

let time = 0
performance.now = () => time
os.uptime = () => 0
syncBuiltinESMExports()
mock.timers.enable({ apis: ['setTimeout'] })

async function pass(ms) {
  for (const end = time + ms; time < end; await turn()) {
    time++
    mock.timers.tick(1)
  }
}

const calls = [], last = verb => calls.findLast(call => call.path.endsWith(verb))
Connection.prototype.send = function ({ path }) {
  return new Promise(resolve => {
    const answer = (body, statusCode = 200) => resolve(Object.assign(Readable.from([JSON.stringify(body)]), { statusCode }))
    calls.push({ path, via: this, answer })
  })
}

async function open() {
  const settings = { ttl: 200, urls: [1, 2, 3].map(port => new URL(`https://127.0.0.1:${port}`)), log() {} }
  const session = new Session(settings, new Nodes(settings), { session: 1, revision: 1 }, () => {})
  last('keepalive').answer({ lease: '10s' })
  await pass(5)
  return { session, first: last('keepalive').via }
}

const scenarios = {
  async spare() {
    const { session, first } = await open()
    while (time < 210) {
      last('keepalive').answer({ lease: '10s' })
      await pass(1)
    }
    const spare = last('healthz').via
    assert.notEqual(spare.url, first.url)
    await pass(45)
    const slow = last('keepalive')
    await pass(45)
    assert.equal(last('keepalive').via, spare)
    slow.answer({ lease: '10s' })
    await pass(5)
    assert.equal(last('keepalive').via, first)
    assert.ok(!spare.left.aborted)
    session.end('the test is over')
    assert.ok(spare.left.aborted)
  },

  async unavailable() {
    const { first } = await open()
    last('await').answer({ code: 'unavailable' }, 503)
    await pass(45)
    assert.equal(last('keepalive').via, first)
  },

  async lookup() {
    dns.lookup = () => Promise.resolve([{ address: '127.0.0.1', family: 4 }])
    await new Promise(resolve => lookupFor(200)('node.test', {}, resolve))
    dns.lookup = () => new Promise(() => {})
    const waited = []
    for (const ttl of [200, 5000]) lookupFor(ttl)('node.test', {}, () => waited.push(time))
    await pass(100)
    assert.deepEqual(waited, [10, 100])
  },
}

await scenarios[process.argv[2]]()
