// Runs one scenario at a TTL of 200 ms, in virtual time and without a network. It replaces globals, so it needs its own process.
import assert from 'node:assert/strict'
import { promises as dns } from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { performance } from 'node:perf_hooks'
import { PassThrough, Readable } from 'node:stream'
import { mock } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'

const internal = name => import(new URL(`${name}.js`, import.meta.resolve('@omnirelay/leadership')))
const [{ Connection }, { lookupFor }, { Member }, { Nodes }, { Resignations }, { Session }] =
  await Promise.all(['connection', 'lookup', 'member', 'nodes', 'resignations', 'session'].map(internal))

let time = 0, suspended = 0
performance.now = () => time
os.uptime = () => suspended && (time + suspended) / 1000
syncBuiltinESMExports()
mock.timers.enable({ apis: ['setTimeout'] })

async function pass(ms) {
  for (const end = time + ms; time < end; await turn()) {
    time++
    mock.timers.tick(1)
  }
}

const calls = [], last = verb => calls.findLast(call => call.path.endsWith(verb))
Connection.prototype.send = function ({ path, body: request }, signal) {
  return new Promise(resolve => {
    const answer = (body, status = 200) => resolve({ status, header() {}, body: JSON.stringify(body) })
    calls.push({ path, request: { ...request }, via: this, answer, resolve, signal })
  })
}

const pace = { ttl: '0.200s', keepaliveInterval: '0.040s' }

function settingsFor(ports) {
  return { ttl: 200, urls: ports.map(port => new URL(`https://127.0.0.1:${port}`)), log() {}, identity: () => ({}) }
}

async function open(ports = [1, 2, 3], keepaliveInterval = pace.keepaliveInterval) {
  const settings = { ...settingsFor(ports), ttl: 5000 * parseFloat(keepaliveInterval) }, nodes = new Nodes(settings)
  const session = new Session(settings, nodes, { session: 1, revision: 1, ...pace, keepaliveInterval }, () => {})
  last('keepalive').answer({ lease: '10s' })
  await pass(5)
  return { session, nodes, first: last('keepalive').via }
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

  async slow() {
    const { session, first } = await open([1, 2, 3], '0.200s')
    await pass(200)
    for (let round = 0; round < 3; round++) {
      const slow = last('keepalive')
      await pass(210)
      for (const call of [slow, last('keepalive')]) call.answer({ lease: '10s' })
      await pass(5)
    }
    const others = new Set(calls.map(call => call.via).filter(via => via !== first))
    assert.equal(others.size, 1)
    session.end('the test is over')
    for (const spare of others) assert.ok(spare.left.aborted)
  },

  async idle() {
    const { session } = await open(), timers = mock.method(globalThis, 'setTimeout').mock
    calls.length = 0
    while (time < 195) { // before it connects to the next node
      last('keepalive')?.answer({ lease: '0.18s' })
      await pass(1)
    }
    // Node.js wakes even for a cancelled timer, unless that has kept the process alive, as the timeout of a keepalive does.
    assert.deepEqual([calls.length, session.valid()], [4, true])
    assert.deepEqual(timers.calls.map(call => call.arguments[1]), Array(4).fill([100, 40]).flat())
  },

  // The last interval of 40 ms is left for the work to stop.
  async deadline() {
    for (const [lease, then] of [[180, 'silence'], [180, 'refusals'], [65, 'silence'], [105, 'silence']]) {
      const settings = settingsFor([1, 2, 3]), began = time
      const session = new Session(settings, new Nodes(settings), { session: 1, revision: 1, ...pace }, () => {})
      last('keepalive').answer({ lease: `${lease / 1000}s` })
      while (!session.ended.aborted && time < began + 200) {
        await pass(1)
        if (then === 'refusals') last('keepalive').answer({ code: 'unavailable' }, 503)
      }
      assert.equal(time - began, lease - 40, `a lease of ${lease} ms, and then ${then}`)
    }
  },

  async suspended() {
    const { session } = await open()
    suspended = 3_600_000
    await pass(40)
    assert.ok(session.ended.aborted)
  },

  async arriving() {
    const body = new PassThrough()
    void new Nodes(settingsFor([1])).call({ path: 'list', timeout: 100 })
    last('list').resolve({ status: 200, body })
    for (let part = 0; part < 5; part++) {
      body.write(' ')
      await pass(50)
    }
    assert.ok(!last('list').signal.aborted)
    await pass(60)
    assert.ok(last('list').signal.aborted)
  },

  async snapshot() {
    const { events } = await internal('watch'), first = events(settingsFor([1]), '').next()
    const kinds = [...Array(100).fill('SNAPSHOT'), 'OBSERVED']
    const body = new Readable({ objectMode: true, read() { this.push(kinds.length ? `data: {"kind": "${kinds.shift()}"}\n\n` : null) } })
    last('leadership').resolve({ status: 200, header() {}, body })
    assert.equal((await first).value.kind, 'SNAPSHOT')
    assert.equal(kinds.length, 0)
  },

  async unavailable() {
    const { first } = await open()
    last('await').answer({ code: 'unavailable' }, 503)
    await pass(45)
    assert.equal(last('keepalive').via, first)
  },

  async expired() {
    const { session, first } = await open([1])
    await pass(40)
    for (const verb of ['await', 'keepalive']) last(verb).answer({ code: 'unauthenticated' }, 401)
    await pass(30)
    assert.ok(session.valid())
    assert.notEqual(last('keepalive').via, first)
  },

  async base() {
    const { session, nodes } = await open()
    void new Member(settingsFor([1])).open([], new AbortController().signal, () => {})
    new Resignations(nodes, session).resign({ token: { scope: 'a' }, claim: {} }, true)
    await pass(1)
    const both = () => [last('sessions'), last('resign')], first = both()
    session.grants.saw(5)
    for (const call of first) call.answer({ code: 'unavailable' }, 503)
    await pass(30)
    for (const [i, retry] of both().entries()) {
      assert.notEqual(retry, first[i])
      assert.deepEqual(retry.request, { ...first[i].request, base: 1 })
      retry.answer({ code: 'too-old', field: 'base', detail: 'send it again with this revision: 90000' }, 409)
    }
    await pass(5)
    for (const [i, { request }] of both().entries()) {
      assert.equal(request.base, 90000)
      assert.notEqual(request.requestId, first[i].request.requestId)
    }
    assert.ok(session.valid())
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
