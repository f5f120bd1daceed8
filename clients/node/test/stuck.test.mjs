// While its lease is renewed, work keeps its scope until it has settled.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { lead, leader, once, run } from '@omnirelay/leadership'
import { api, lastRun } from './cluster.mjs'
import { program, ttl, until } from './support.mjs'

const sessionsOf = async process => (await api('sessions?linearizable=true')).sessions.filter(session => session.process === process)
const standsOf = async process => (await sessionsOf(process)).flatMap(({ stands }) => stands.map(each => [each.selector.id, each.priority]))
const handoverOf = async scope => (await api(`scopes?linearizable=true&scope=${scope}`)).scopes[0].handOver?.reason
const reported = scope => until('the report', async () => await handoverOf(scope) === 'shutdown')

async function begin(call, scope, ...more) {
  const child = program('stuck.mjs', call, scope, ...more.map(each => JSON.stringify(each)))
  await child.line(`began ${scope}.`)
  return Object.assign(child, { tell: order => child.stdin.write(`${order}\n`) })
}

async function finish(child, scope) {
  assert.equal((await leader(scope)).process, scope)
  child.tell('abort\nfinish')
  assert.equal(await child.exited, 0, child.said)
  assert.equal(child.said.split(`omnirelay mesh leaders evict --scope ${scope}\n`).length, 2, child.said)
  await until('the release', async () => !await leader(scope))
}

export default function () {
  it('keeps only the sessions of locks and jobs from rebalancing', async () => {
    const seen = [], stop = new AbortController(), options = { ttl, process: 'labelled' }
    const note = async () => { seen.push((await sessionsOf('labelled')).at(-1).labels['holds-locks']) }
    await run('labelled', () => note().then(() => stop.abort()), { ...options, signal: stop.signal })
    await once('labelled', 'k', note, options)
    const labels = Object.fromEntries(Array.from({ length: 15 }, (_, n) => [`l${n}`, 'v'])) // leaves no room for the witness's label
    await lead('labelled', note, { ...options, labels })
    assert.deepEqual(seen, [undefined, 'true', 'true'])
  })

  for (const call of ['lead', 'once', 'run']) {
    it(`${call} reports a local stop, and leaves no candidacy`, async () => {
      const scope = `stuck-${call}`, child = await begin(call, scope)
      child.tell('abort')
      await reported(scope)
      assert.deepEqual(await standsOf(scope), [])
      await finish(child, scope)
      if (call === 'once') assert.equal((await lastRun(scope)).result, 'succeeded') // it has called markFinished
    })
  }

  it('reports a handover that was cancelled, and campaigns as before', async t => {
    const scope = 'stuck-cancelled', child = await begin('run', scope, {}, { id: scope, priority: 7 }), stop = new AbortController()
    const successor = run(scope, lease => lease.sleep(), { ttl, process: 'successor', signal: stop.signal })
    t.after(() => Promise.all([successor, stop.abort()]))
    const [{ memberId }] = await until('the successor', async () => (await standsOf('successor')).length > 0 && sessionsOf('successor'))
    await api('transfer', { scope, toMember: memberId, toProcess: 'successor' })
    await child.line(`the work for ${scope} is still running`)
    assert.equal(await handoverOf(scope), 'transfer')
    await api('transfer/cancel', { scope })
    await reported(scope)
    await until('the candidacy', async () => String(await standsOf(scope)) === `${scope},7`)
    stop.abort()
    await successor
    await finish(child, scope)
  })

  it('reports only the stuck scope of a selector, and leads it again afterwards', async () => {
    const scope = 'stuck-selected', labels = { team: scope }
    await api('scopes/declare', { scopes: [scope, 'stuck-other'].map(id => ({ id, labels })) })
    const child = await begin('run', scope, {}, [{ labels }, { labels: { team: 'none' } }])
    child.tell('end')
    await reported(scope)
    assert.deepEqual([await standsOf(scope), await handoverOf('stuck-other')], [[['', 0], ['', 0]], undefined])
    child.tell('finish')
    await child.line(`began ${scope}.`)
    await finish(child, scope)
  })

  for (const slow of ['call', 'lost']) it(`a shard waits for a slow ${slow}, also after the drain's limit, and reports it`, async () => {
    const set = `stuck-${slow}`, scope = `shard/${set}/0000`, child = program('slow-shard.mjs', set, slow)
    await child.line('ready')
    child.stdin.write('abort\n')
    await child.line(`the work for ${scope} is still running`)
    await reported(scope)
    assert.equal((await leader(scope)).process, set)
    child.stdin.write('finish\n')
    assert.equal(await child.line('lost, held:'), 'true')
    assert.equal(await child.exited, 0, child.said)
  })

  it('releases a shard whose gained ignores openTimeout', async () => {
    const child = program('slow-shard.mjs', 'stuck-gained', 'gained')
    await child.line('lost the lease of shard/stuck-gained/0000')
    await until('the release', async () => !await leader('shard/stuck-gained/0000'))
    child.stdin.write('abort\nfinish\n')
    assert.equal(await child.exited, 0, child.said)
  })

  it('releases a job after its time limit', async () => {
    const child = await begin('once', 'stuck-limited', { maxRunTime: 10 })
    await until('the release', async () => !await leader('stuck-limited'))
    child.tell('finish')
    assert.equal(await child.exited, 0, child.said)
    assert.doesNotMatch(child.said, /evict/)
  })
}
