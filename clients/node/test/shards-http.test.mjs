// The gate of a set in front of web servers, and beside workers in Go.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { it } from 'node:test'
import express from 'express'
import fastify from 'fastify'
import { leader, Shards } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { keysOf, scopesOf, worker } from './sets.mjs'
import { deferred, printed, script, start, ttl, until } from './support.mjs'

const to = (scope, fence) => ({ 'leadership-to-scope': scope, 'leadership-to-fence': String(fence) })
const keyOf = ({ url }) => url === '/open' ? null : url.slice(1)

async function post(address, key, headers, signal) {
  const response = await fetch(`http://${address}/${key}`, { method: 'POST', headers, signal })
  const [fence, type, sniffing] = ['leadership-to-fence', 'content-type', 'x-content-type-options'].map(name => response.headers.get(name))
  return { status: response.status, text: await response.text(), ...!response.ok && { fence, type, sniffing } }
}

// Each returns a server that answers with what `handle(request)` resolves to, and then runs `more`.
const frameworks = {
  'node:http': (shards, handle, more) => {
    const gate = shards.middleware(keyOf)
    return createServer((request, response) => gate(request, response, async () => more(response.end(await handle(request)))))
  },
  'Express': (shards, handle, more) => createServer(express().use(shards.middleware(keyOf))
    .post('/:key', async (request, response) => more(response.send(await handle(request))))),
  'Fastify': async (shards, handle, more) => {
    const app = fastify().post('/:key', shards.fastify(keyOf, async (request, reply) => {
      reply.send(await handle(request.raw))
      await more()
    }))
    return (await app.ready()).server
  },
}

async function listen(t, server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `127.0.0.1:${server.address().port}`
}

async function goWorker(t, set, count) {
  const go = start('gopeer', ['shards', set, String(count)])
  t.after(() => go.kill())
  return Object.assign(go, { address: await go.line('listening') })
}

export default function () {
  for (const [name, serverOf] of Object.entries(frameworks)) {
    const set = name.replace(':', '-')

    it(`${name} answers as Go's gate does`, async t => {
      const go = await goWorker(t, `${set}.go`, 1), { shards, owning } = worker(t, `${set}.js`, 1, 'a')
      const address = await listen(t, await serverOf(shards, request => shards.leaseOf(request).held() ? 'go' : '', () => {}))
      await owning()
      await post(go.address, 'alice') // waits for its election
      const fences = { go: (await leader(`shard/${set}.go/0000`)).fence, js: (await leader(shards.scope(0))).fence }
      for (const [status, headersOf] of [
        [200, to], [200, () => ({})], [200, () => ({ 'leadership-to-fence': '7' })], [421, scope => to(scope, 2 ** 50)],
        ...['0', '-1', 'x', '1e3', ''].map(fence => [421, scope => to(scope, fence)]), [421, scope => ({ 'leadership-to-scope': scope })],
        [400, (_, fence) => to('shard/other/0000', fence)],
      ]) {
        const [theirs, ours] = await Promise.all(Object.entries({ go: go.address, js: address }).map(async ([language, at]) => {
          const answer = await post(at, 'alice', headersOf(`shard/${set}.${language}/0000`, fences[language]))
          return { ...answer, text: answer.text.replace(`${set}.${language}`, 'SET') }
        }))
        assert.deepEqual(ours, theirs)
        assert.equal(ours.status, status)
      }
    })

    it(`${name} holds a handover for a handler whose client has gone, and for what follows its response`, async t => {
      const [began, answer, answered, finish] = Array.from({ length: 4 }, deferred), gone = new AbortController()
      t.after(() => { for (const each of [answer, finish]) each.resolve() })
      const lost = [], owner = worker(t, set, 1, 'owner', { linger: ttl, lost: shard => lost.push(shard) }), scope = owner.shards.scope(0)
      const handle = request => request.url === '/open' ? 'open' : began.resolve() ?? answer.promise
      const address = await listen(t, await serverOf(owner.shards, handle, () => answered.resolve() ?? finish.promise))
      await owner.owning()
      const successor = worker(t, set, 1, 'successor'), { fence } = await leader(scope)
      await successor.ready()
      const call = post(address, 'alice', {}, gone.signal)
      await began.promise
      gone.abort()
      await assert.rejects(call)
      await api('transfer', { scope, toProcess: successor.process })
      await owner.owning(0)
      for (const [headers, echo] of [[to(scope, fence), String(fence)], [{}, '0']]) {
        const refusal = await post(address, 'alice', headers)
        assert.deepEqual([refusal.status, refusal.fence], [421, echo])
      }
      answer.resolve('late')
      await answered.promise
      assert.deepEqual(await post(address, 'open'), { status: 200, text: 'open' })
      assert.deepEqual([lost, (await leader(scope)).process], [[], owner.process])
      finish.resolve()
      await successor.owning()
    })
  }

  it('answers 400 if a request has no key', async t => {
    const gate = new Shards('keyless', 1).middleware(request => request.headers.customer)
    const { status, text } = await post(await listen(t, createServer((request, response) => gate(request, response, assert.fail))), '')
    assert.deepEqual([status, text], [400, 'the key must be a string, but is of type undefined\n'])
  })

  it('lets a call wait for a shard that is about to open', async t => {
    const loaded = deferred(), began = deferred()
    t.after(loaded.resolve)
    const { shards } = worker(t, 'early', 1, 'a', { gained: (_, lease) => began.resolve(lease) ?? loaded.promise })
    const server = frameworks['node:http'](shards, () => 'served', () => {}).on('request', () => setImmediate(loaded.resolve))
    const address = await listen(t, server), { scope, fence } = await began.promise
    assert.deepEqual(await post(address, 'alice', to(scope, fence)), { status: 200, text: 'served' })
  })

  it('takes over from a draining Go worker, which forwards every call', async t => {
    const go = await goWorker(t, 'mixed', 16), stop = new AbortController()
    const shards = new Shards('mixed', 16, { ttl }), keys = keysOf(shards)
    const callAll = () => Promise.all(keys.map(async key => {
      const { status, text } = await post(go.address, key)
      assert.equal(status, 200, text)
      return text
    }))
    await until('the Go worker', async () => (await scopesOf('mixed')).filter(scope => scope.leader && !scope.opening).length === 16)
    const address = await listen(t, frameworks['node:http'](shards, () => 'js', () => {}))
    const done = shards.run({ address, signal: stop.signal })
    t.after(() => stop.abort() ?? done)
    await until('both workers to answer', async () => new Set(await callAll()).size === 2)
    go.stdin.end()
    await until('the drain', async () => !(await callAll()).includes('go'))
    assert.equal(await go.line('drained'), '<nil>')
  })

  it('gives each worker of the manual its own port under node:cluster', async t => {
    writeFileSync('clustered.mjs', printed('docs/build/node.md', 'new Shards').replace(`'orders'`, `'clustered'`))
    const primary = script(`import cluster from 'node:cluster'
      cluster.setupPrimary({ exec: 'clustered.mjs', execArgv: [] })
      for (let n = 0; n < 2; n++) cluster.fork()`)
    t.after(() => primary.kill()) // its workers exit with it
    const tokens = await until('two owners', async () => {
      const all = (await api('leaders')).tokens.filter(token => token.scope.startsWith('shard/clustered/'))
      return new Set(all.map(token => token.process)).size === 2 && all
    })
    assert.equal(new Set(tokens.map(token => token.address)).size, 2)
  })

  it('runs the worker of the manual', async t => {
    const child = script(printed('docs/build/node.md', 'new Shards')), caller = new Shards('orders', 64)
    t.after(() => child.kill('SIGKILL') && caller.close())
    const { address, scope, fence } = await until('the owner', () => caller.owner('/alice'))
    const call = () => post(address, 'alice', to(scope, fence))
    const { text } = await until('an answer', () => call().then(answer => answer.status === 200 && answer))
    assert.equal(text, `order ${fence}.1`)
    assert.equal((await fetch(`http://${address}/readyz`)).status, 200)
    child.kill()
    assert.equal(await child.exited, 0, child.said)
    caller.close()
  })
}
