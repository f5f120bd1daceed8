// The jobs and locks of one process share a session and connections.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import { lead, leader, once, run } from '@omnirelay/leadership'
import { api, lastRun, proxy } from './cluster.mjs'
import { deferred, needsNodes, script, ttl, until } from './support.mjs'

const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
const [{ Nodes }, { Unavailable }] = await Promise.all(['nodes.js', 'errors.js'].map(internal))

// By the name of the process, what to do in place of its commands.
const spies = new Map(), { command } = Nodes.prototype

Nodes.prototype.command = function (path, ...rest) {
  const send = () => command.call(this, path, ...rest)
  return spies.get(this.settings.process)?.(path.split('/').at(-1), send, rest[0], this) ?? send()
}

const never = () => assert.fail('the work must not run')
const sessionsOf = async process => (await api('sessions?linearizable=true')).sessions.filter(session => session.process === process)
const many = (length, call) => Promise.all(Array.from({ length }, (_, n) => call(n)))

export default function () {
  it('concurrent jobs open one session, which closes when it is idle', async () => {
    const together = deferred()
    let running = 0
    const [{ result }] = await many(20, n => once(`together/${n}`, 'k', () => {
      if (++running === 20) together.resolve(sessionsOf('together'))
      return together.promise
    }, { ttl, process: 'together' }))
    assert.equal(result.length, 1)
    await until('the end of the session', async () => (await sessionsOf('together')).length === 0)
  })

  it('a free job or lock takes two requests', () => lead('warm/other', async () => {
    const verbs = []
    spies.set('warm', verb => { verbs.push(verb) })
    await once('warm/job', 'k', () => {}, { ttl, process: 'warm', attempts: 1 })
    await lead('warm/lock', () => {}, { ttl, process: 'warm' })
    assert.deepEqual(verbs, ['take', 'resign', 'take', 'resign'])
  }, { ttl, process: 'warm' }))

  it('a cancelled call does not wait for its release', async () => {
    const stop = new AbortController(), returned = deferred(), options = { ttl, process: 'hanging' }
    spies.set('hanging', (verb, send) => verb === 'resign' ? returned.promise.then(send) : undefined)
    await lead('hanging', () => stop.abort(), { ...options, signal: stop.signal })
    assert.ok(await leader('hanging'))
    returned.resolve()
    await lead('hanging', () => {}, { ...options, wait: false })
  })

  it('the calls for a scope get it in the order of their arrival', async () => {
    const order = [], call = n => lead('order', () => order.push(n), { ttl })
    await many(4, n => call(n).then(() => call(n)))
    assert.deepEqual(order, [0, 1, 2, 3, 0, 1, 2, 3])
  })

  it('jobs that wait for long run in the order of their arrival', async () => {
    const order = []
    await many(12, n => once('queue', `k${n}`, () => order.push(n) && delay(n ? 0 : 2500), { ttl, log() {} }))
    assert.deepEqual(order, [...Array(12).keys()])
  })

  it('later calls use the connections of earlier ones', needsNodes, async t => {
    const route = await proxy(t), options = { ttl, ...route.options }
    await lead('reuse/warm', async () => { for (let n = 0; n < 20; n++) await lead('reuse', () => {}, options) }, options)
    assert.ok(route.connections() < 10, `${route.connections()} connections`)
  })

  it('a burst of calls needs few connections', needsNodes, async t => {
    const route = await proxy(t), options = { ttl, ...route.options }
    await lead('burst/warm', () => many(100, n => lead(`burst/${n}`, () => {}, options)), options)
    assert.ok(route.connections() < 40, `${route.connections()} connections`)
  })

  it('jobs and locks for one scope exclude each other', async () => {
    const fences = [], work = async ({ fence }) => fences.push(fence) && fences.push(await delay(5, fence))
    await many(10, n => n % 2 ? once('exclusive', `k${n}`, work, { ttl }) : lead('exclusive', work, { ttl }))
    assert.deepEqual([fences, new Set(fences).size], [fences.toSorted((a, b) => a - b), 10])
  })

  it('a stuck call loses only its own scope', async () => {
    const options = { ttl, process: 'evicted', log() {} }
    await lead('evicted/other', other => assert.rejects(lead('evicted', async stuck => {
      await api('transfer', { scope: 'evicted', within: '0s' })
      assert.deepEqual(await lead('evicted', next => [stuck.held(), next.held(), other.held()], options), [false, true, true])
      assert.equal((await sessionsOf('evicted')).length, 1)
    }, options), { name: 'LeaseEnded' }), options)
  })

  it('a scope that was won for a call that has left is released', async () => {
    const options = { ttl, process: 'left' }, stop = new AbortController()
    await lead('left/other', async other => {
      spies.set('left', async (verb, send, _, nodes) => {
        const answer = await send()
        if (answer.next !== 'run') return answer
        nodes.inDoubt = true
        stop.abort()
        throw new Unavailable()
      })
      await assert.rejects(once('left', 'k', never, { ...options, signal: stop.signal }), { name: 'GaveUp' })
      spies.delete('left')
      assert.ok(await lead('left', ({ term }) => term > 1 && other.held(), { ...options, timeout: 90_000 }))
      assert.equal((await once('left', 'k', () => {}, { ...options, attempts: 1 })).ran, true)
    }, options)
  })

  it('an idle session keeps nothing alive, and is closed before the exit', async () => {
    const child = script(`await leadership.once('idle', 'k', () => {}, { ttl: ${ttl}, process: 'idle', witness: 'off' })
      console.log('timers', String(process.getActiveResourcesInfo().includes('Timeout')))`)
    assert.deepEqual([await child.line('timers'), await child.exited, await sessionsOf('idle')], ['false', 0, []])
  })

  it('a timeout of zero tries once', async () => {
    const options = { ttl, timeout: 0 }, refused = { name: 'GaveUp' }
    await lastRun('zero') // in direct mode, this starts the copy
    assert.equal((await once('zero', 'a', () => {}, options)).ran, true)
    await lead('zero', async () => {
      await assert.rejects(lead('zero', never, { ...options, weight: 2 }), refused)
      await assert.rejects(once('zero', 'b', never, options), refused)
    }, options)
  })

  it('a key or scope must name something', async () => {
    for (const slip of [undefined, null, {}, () => 'v1']) {
      await assert.rejects(once('slip', slip, never), TypeError)
      await assert.rejects(lead(slip, never), TypeError)
      await assert.rejects(run([slip], never, { kind: 'tenant' }), TypeError)
    }
  })

  it('no message shows a password', async () => {
    const url = 'postgres://app:hunter2hunter2@127.0.0.1/app', stop = new AbortController(), texts = []
    const work = () => {
      stop.abort()
      throw new Error(`${'x'.repeat(98)} ${url}`) // the cut falls into the password
    }
    await run('secret', work, { ttl, signal: stop.signal, log: (_, error) => error && texts.push(inspect(error)) })
    await assert.rejects(once('secret', 'k', work, { ttl }))
    texts.push((await lastRun('secret')).error)
    for (const slip of [{ cluster: url }, { endpoints: [url] }]) texts.push(await leader('secret', { ...slip, log() {} }).catch(inspect))
    assert.deepEqual(texts.map(text => text.includes('postgres:') && !text.includes('hunt')), [true, true, true, true], texts.join('\n'))
  })
}
