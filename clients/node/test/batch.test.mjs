// The takes and results of concurrent jobs share requests, and the fate of one job does not reach the others.
import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { it } from 'node:test'
import { lead, once } from '@omnirelay/leadership'
import { api, lastRun } from './cluster.mjs'
import { deferred, ttl, until } from './support.mjs'

const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
const [{ Connection }, { readJson }] = await Promise.all(['connection.js', 'answer.js'].map(internal))

// By the name of the process, what to do in place of its takes, resignations and batches.
const spies = new Map(), { send } = Connection.prototype

Connection.prototype.send = function (call, signal) {
  const spy = spies.get(this.settings.process), verb = call.path.split('/').at(-1)
  if (!spy || !['take', 'resign', 'batch'].includes(verb)) return send.call(this, call, signal)
  const body = JSON.parse(JSON.stringify(call.body)), forward = () => send.call(this, { ...call, body }, signal)
  return spy(verb, body, forward) ?? forward()
}

const reply = (status, body) => Promise.resolve({ status, header() {}, body: JSON.stringify(body) })
const never = () => assert.fail('the work must not run')
const ranOnce = { ran: true, result: 1 }

// Calls `use` while the process has a session, with a function that runs its job number n.
function inSession(process, spy, use) {
  const options = { ttl, process, log() {} }
  const job = (n, more, work = lease => lease.attempt) => once(`${process}/${n}`, 'k', work, { ...options, ...more })
  return lead(`${process}/session`, async () => {
    spies.set(process, spy)
    await use(job).finally(() => spies.delete(process))
  }, options)
}

export default function () {
  it('concurrent jobs share their requests, and a job alone needs no batch', async () => {
    const sent = []
    await inSession('batched', (verb, { calls }) => { sent.push(calls?.length ?? verb) }, async job => {
      assert.deepEqual(await Promise.all([0, 1, 2].map(n => job(n))), [ranOnce, ranOnce, ranOnce])
      assert.deepEqual(await job('alone'), ranOnce)
      assert.deepEqual(sent.splice(0), [3, 3, 'take', 'resign'])
      const results = await Promise.all(Array.from({ length: 40 }, (_, n) => job(n)))
      assert.deepEqual(results.map(({ ran }) => ran), results.map((_, n) => n > 2))
      assert.deepEqual(sent.slice(0, 2), [32, 8])
    })
  })

  it('a refused take does not harm the others of its request', async () => {
    const sent = []
    await inSession('refused', (verb, { calls }) => { sent.push(calls?.length ?? verb) }, async job => {
      const invalid = once('refused/key', 'x'.repeat(200), never, { ttl, process: 'refused' })
      const refused = assert.rejects(invalid, { code: 'invalid', field: 'key' })
      assert.deepEqual(await Promise.all([job(0), job(1), refused]), [ranOnce, ranOnce, undefined])
      assert.deepEqual(sent, [3, 2])
    })
  })

  it('a refused result does not harm the others of its request', async () => {
    const sent = [], spoil = (verb, { calls }) => {
      sent.push(calls?.length ?? verb)
      if (calls?.[1].resign) calls[1].resign.finished[0].fenceToken += 1000
    }
    await inSession('unrecorded', spoil, async job => {
      const outcomes = await Promise.allSettled([0, 1, 2].map(n => job(n)))
      assert.deepEqual(outcomes.map(({ value, reason }) => value ?? reason.name), [ranOnce, 'NotRecorded', ranOnce])
      assert.deepEqual(sent.slice(0, 2), [3, 3])
      for (const n of [0, 2]) assert.equal((await lastRun(`unrecorded/${n}`)).result, 'succeeded')
    })
  })

  for (const cause of ['timeout', 'signal']) it(`a job that its ${cause} ends keeps its attempt, and harms no other job`, async () => {
    const stop = new AbortController(), left = deferred(), sizes = []
    const hold = (_, { calls }, forward) => calls?.[0].take && sizes.push(calls.length) === 1 ? forward().then(async answer => {
      const body = await readJson(answer)
      stop.abort()
      await left.promise
      return reply(200, body)
    }) : undefined
    await inSession(`ended-${cause}`, hold, async job => {
      const others = Promise.all([job(0), job(1)])
      const limit = cause === 'signal' ? { signal: stop.signal } : { timeout: 100 }
      await assert.rejects(job(2, { attempts: 1, ...limit }, never), { name: 'GaveUp' })
      left.resolve()
      assert.deepEqual([await others, sizes[0]], [[ranOnce, ranOnce], 3])
      assert.deepEqual(await job(2, { attempts: 1 }), ranOnce)
    })
  })

  it('a job that ends before its request is sent is left out', async () => {
    const stop = new AbortController(), scopes = []
    await inSession('unsent', (_, { calls = [] }) => { scopes.push(...calls.flatMap(({ take }) => take?.scope ?? [])) }, async job => {
      setImmediate(() => stop.abort())
      await Promise.all([job(0), assert.rejects(job(1, { signal: stop.signal }, never), { name: 'GaveUp' }), job(2)])
      assert.deepEqual([scopes, await lastRun('unsent/1')], [['unsent/0', 'unsent/2'], undefined])
    })
  })

  it('after a lost answer, each call is repeated under its own id', async () => {
    const shared = [], alone = [], lose = (verb, body, forward) => {
      if (verb !== 'batch') return void alone.push(body.requestId)
      shared.push(...body.calls.map(({ take, resign }) => (take ?? resign).requestId))
      return forward().then(readJson).then(async () => {
        // The registry then remembers only the later run, so only the id of the request proves that the result was recorded.
        const scope = body.calls[0].resign?.finished[0].scope
        if (scope) await once(scope, 'later', () => {}, { ttl })
        throw new Error('lost')
      })
    }
    await inSession('lost-batch', lose, async job => {
      const together = deferred()
      let running = 0
      const work = lease => {
        if (++running === 2) together.resolve()
        return together.promise.then(() => lease.attempt)
      }
      assert.deepEqual(await Promise.all([0, 1].map(n => job(n, { attempts: 1 }, work))), [ranOnce, ranOnce])
      assert.deepEqual([new Set(alone), shared.length], [new Set(shared), 4])
    })
  })

  it('an overloaded call waits as long as the node asks, and alone', async () => {
    const order = [], overload = (verb, body, forward) => {
      order.push(body.scope ?? verb)
      if (!body.calls?.[0].take) return undefined
      body.calls.pop()
      const refusal = { code: 'overloaded', message: 'too many requests', retryAfter: '2s' }
      return forward().then(readJson).then(({ results }) => reply(200, { results: [...results, { refusal }] }))
    }
    await inSession('overloaded', overload, async job => {
      const began = performance.now()
      assert.deepEqual(await Promise.all([job(0), job(1)]), [ranOnce, ranOnce])
      assert.ok(performance.now() - began > 1900)
      assert.deepEqual(order.toSorted(), ['batch', 'overloaded/1', 'resign', 'resign'])
    })
  })

  it('a node of 1.0 gets each call alone, and no second batch', async () => {
    const verbs = [], old = verb => verbs.push(verb) && verb === 'batch' ? reply(404, { code: 'not-found', field: 'path' }) : undefined
    await inSession('old-node', old, async job => {
      for (const first of [0, 2]) assert.deepEqual(await Promise.all([job(first), job(first + 1)]), [ranOnce, ranOnce])
      assert.deepEqual(verbs.toSorted(), ['batch', ...Array(4).fill('resign'), ...Array(4).fill('take')])
    })
  })

  it('a busy scope does not delay the others of its request', () => lead('delays/busy', async () => {
    const stop = new AbortController(), options = { ttl, process: 'delays', log() {} }
    const waiting = assert.rejects(once('delays/busy', 'k', never, { ...options, signal: stop.signal }), { name: 'GaveUp' })
    assert.equal((await once('delays/free', 'k', () => {}, options)).ran, true)
    await until('the candidacy', async () => (await api('sessions')).sessions.some(each => each.process === 'delays' && each.stands.length))
    stop.abort()
    await waiting
  }, { ttl }))
}
