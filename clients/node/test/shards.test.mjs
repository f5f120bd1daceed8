// Sets of shards: their count, their gate, their reports and their drain.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { leader, Misrouted, Shards } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { declareByHand, interceptors, keysOf, scopesOf, worker } from './sets.mjs'
import { deferred, direct, needsNodes, script, ttl, until } from './support.mjs'

const conflict = { name: 'Refused', code: 'conflict' }
const never = () => assert.fail('this must not run')
const processOf = async scope => (await leader(scope, { ttl }))?.process
const allOpen = (set, count) => until(`the reports of ${set}`, async () =>
  (await scopesOf(set)).filter(scope => scope.leader && !scope.opening).length === count)
const failures = async scope => (await api(`audit?scope=${scope}`)).records.filter(record => record.subject?.includes('work=failed')).length

// Starts the owner of a set's only shard, and a worker that waits for it.
async function pair(t, set, options, successorOptions) {
  const owner = worker(t, set, 1, 'owner', options)
  await owner.owning()
  const successor = worker(t, set, 1, 'successor', successorOptions), scope = owner.shards.scope(0)
  await successor.ready()
  return { owner, successor, scope, transfer: more => api('transfer', { scope, toProcess: successor.process, ...more }) }
}

export default function () {
  it('gives keys the same shards as Go', () => {
    for (const { key, count, scope } of JSON.parse(readFileSync(join(process.env.CHECKOUT, 'adapters/shards/testdata/keys.json')))) {
      const shards = new Shards('orders', count)
      assert.equal(shards.scope(shards.of(key)), scope)
    }
  })

  it('refuses bad arguments', async t => {
    for (const name of ['', 'a/b', 'a'.repeat(64), undefined]) assert.throws(() => new Shards(name, 1), /invalid name of a set/)
    for (const count of [0, 1.5, 10_001, '8', NaN]) assert.throws(() => new Shards('bad', count), /invalid count/)
    assert.throws(() => new Shards('bad', 1, { drain: 1 }), /unknown option "drain"/)
    const shards = new Shards('bad', 2)
    assert.throws(() => shards.of(7), /must be a string/)
    assert.throws(() => shards.scope(2), /invalid shard 2/)
    assert.throws(() => shards.middleware('alice'), /needs a function/)
    await assert.rejects(shards.run({ gain() {} }), /unknown option "gain"/)
    await assert.rejects(shards.run({ lost: 1 }), /lost is not a function/)
    await assert.rejects(shards.run({ drain: '20s' }), /invalid drain/)
    await shards.run({ signal: AbortSignal.abort() })
    await assert.rejects(worker(t, 'twice', 1, 'a').shards.run(), /already runs/)
  })

  it('refuses another count to workers and callers, also when no worker runs', async t => {
    const first = worker(t, 'counted', 4, 'a')
    await first.owning()
    await first.stop()
    for (const count of [2, 8]) {
      const other = worker(t, 'counted', count, `of-${count}`, { gained: never })
      await assert.rejects(other.done, conflict)
      await assert.rejects(other.shards.owner('alice'), conflict)
    }
    assert.equal((await scopesOf('counted')).length, 4)
  })

  it('binds a set that was declared by hand to the count of its live workers', async t => {
    await declareByHand('rolled', 2)
    const old = worker(t, 'rolled', 2, 'old')
    await old.owning()
    assert.equal((await old.shards.owner('alice')).process, old.process)
    await declareByHand('rolled', 4)
    await assert.rejects(worker(t, 'rolled', 4, 'early').done, conflict)
    await old.stop()
    await worker(t, 'rolled', 4, 'late').owning()
    await until('the caller to notice', () => old.shards.owner('alice').then(() => false, error => error.code === 'conflict'))
  })

  it('opens no shard before its session has bound the count', async t => {
    const release = deferred(), gained = []
    t.after(release.resolve)
    await declareByHand('unbound', 2)
    interceptors.set('unbound-a', call => call.path.endsWith('/join') && call.body.session && release.promise)
    const { done, shards, process } = worker(t, 'unbound', 2, 'a', { gained: shard => gained.push(shard) })
    await until('the election', async () => await processOf(shards.scope(0)) === process)
    await declareByHand('unbound', 4)
    assert.equal(shards.readiness().status, 503)
    release.resolve()
    await assert.rejects(done, conflict)
    assert.deepEqual([gained, await processOf(shards.scope(0))], [[], undefined])
  })

  it('holds a stray scope without opening it', async t => {
    const gained = [], { owning, logs } = worker(t, 'stray', 1, 'a', { gained: shard => gained.push(shard) })
    await owning()
    await api('scopes/declare', { scopes: [{ id: 'shard/stray/7' }] })
    await allOpen('stray', 2)
    assert.deepEqual(gained, [0])
    assert.match(logs.join('\n'), /ignoring shard\/stray\/7/)
  })

  it('lets a handover wait for a call, and then for lost', async t => {
    const finish = deferred(), saved = deferred(), order = []
    const lost = async (_, lease) => {
      order.push(`lost, held: ${lease.held()}`)
      await saved.promise
    }
    t.after(() => { for (const each of [finish, saved]) each.resolve() })
    const { owner, successor, scope, transfer } = await pair(t, 'waits', { lost, linger: ttl }, { gained: () => order.push('gained') })
    await assert.rejects(successor.shards.serving('alice', never), Misrouted)
    const call = owner.shards.serving('alice', lease => [finish.promise.then(() => order.push(`call, held: ${lease.held()}`))])
    await transfer()
    await owner.owning(0)
    await assert.rejects(owner.shards.serving('alice', never), Misrouted)
    assert.equal(await processOf(scope), owner.process)
    finish.resolve()
    await call
    await until('lost', () => order.length > 1)
    assert.equal(await processOf(scope), owner.process)
    saved.resolve()
    await successor.owning()
    assert.deepEqual(order, ['call, held: true', 'lost, held: true', 'gained'])
  })

  it('ends the lease of a call after the linger, and releases the shard after the grace', async t => {
    const finish = deferred(), told = deferred()
    t.after(finish.resolve)
    const { owner, successor, transfer } = await pair(t, 'lingers', { linger: 10, client: { grace: 200 } })
    void owner.shards.serving('alice', lease => lease.sleep().then(() => told.resolve(lease.signal.reason)).then(() => finish.promise))
    await transfer()
    assert.match((await told.promise).message, /have had 10 ms/)
    await successor.owning()
  })

  it('ends the leases of calls and of lost at once when the shard is taken', async t => {
    const held = deferred(), { owner, transfer } = await pair(t, 'taken', { linger: ttl, lost: (_, lease) => held.resolve(lease.held()) })
    const call = owner.shards.serving('alice', lease => lease.sleep())
    await transfer({ within: '0s' })
    assert.deepEqual([await call, await held.promise], [false, false])
  })

  it('finds owners without a request, and follows a handover', async t => {
    const caller = new Shards('found', 1, { ttl, process: 'found-caller' }), paths = []
    t.after(() => caller.close())
    assert.equal(await caller.owner('alice'), undefined)
    const { successor, transfer } = await pair(t, 'found')
    await until('the owner', async () => (await caller.owner('alice'))?.address === 'owner:80')
    await transfer()
    await until('the successor', async () => (await caller.owner('alice'))?.address === 'successor:80')
    interceptors.set('found-caller', ({ path }) => {
      paths.push(path)
      return Promise.reject(new Error('an outage'))
    })
    for (let n = 0; n < 100; n++) assert.equal((await caller.owner(`k${n}`)).process, successor.process)
    assert.deepEqual(paths, [])
    caller.close()
    await assert.rejects(caller.owner('alice', { signal: AbortSignal.timeout(1) }), { name: 'GaveUp' })
  })

  it('lets a process exit that has only looked for an owner', async () => {
    const child = script(`console.log(await new leadership.Shards('looked', 4, { ttl: ${ttl} }).owner('alice'))`)
    assert.deepEqual([await child.exited, child.said], [0, 'undefined\n'])
  })

  it('reports a shard, and is ready, only once gained has succeeded', async t => {
    const loaded = deferred(), began = deferred()
    t.after(loaded.resolve)
    const { shards, owning, stop } = worker(t, 'loading', 1, 'a', { gained: () => began.resolve() ?? loaded.promise })
    const text = 'no shard of loading has opened: the worker is not campaigning'
    assert.deepEqual(shards.readiness(), { ready: false, status: 503, text })
    await began.promise
    await until('the reason', () => shards.readiness().text.endsWith('gained is still running'))
    assert.deepEqual([(await scopesOf('loading'))[0].opening, shards.owns('alice')], [true, false])
    await assert.rejects(shards.serving('alice', never), Misrouted)
    loaded.resolve()
    await owning()
    await allOpen('loading', 1)
    await stop()
    assert.deepEqual(shards.readiness(), { ready: true, status: 200, text: 'ready' })
  })

  for (const [how, options] of Object.entries({
    throws: { gained() { throw new Error('a bad release') }, lost: never },
    hangs: { gained: (_, lease) => lease.sleep(), openTimeout: 10 },
  })) it(`passes a shard back when gained ${how}, and is not ready in any set`, async t => {
    const { owner, successor, scope, transfer } = await pair(t, how, {}, options)
    await worker(t, `${how}.other`, 1, 'a').owning()
    const spare = worker(t, `${how}.other`, 1, 'b', { client: { process: successor.process } })
    await spare.ready()
    await transfer()
    await until('the failure', () => failures(scope))
    await owner.owning()
    for (const { shards } of [successor, spare]) assert.match(shards.readiness().text, new RegExp(`failed or timed out for ${scope}`))
    assert.match(successor.logs.join('\n'), how === 'throws' ? /a bad release/ : /openTimeout of 10 ms/)
    assert.doesNotMatch(successor.logs.join('\n'), /must not run/)
  })

  it('does not count a load that a handover cancels', async t => {
    const began = deferred(), gained = (_, lease) => began.resolve() ?? lease.sleep().then(lease.check)
    const { owner, successor, scope, transfer } = await pair(t, 'cancelled', {}, { gained })
    await transfer()
    await began.promise
    await transfer({ toProcess: owner.process })
    await owner.owning()
    assert.deepEqual([successor.shards.readiness().ready, successor.logs, await failures(scope)], [true, [], 0])
  })

  // It needs a member of its own, as only direct mode gives it. The deaths in other tests would keep its healthy workers on trial.
  it('contains a bad release', { skip: !direct }, async t => {
    const client = { member: 'contained' }, good = worker(t, 'contained', 8, 'good', { client }), tried = new Set()
    await good.owning()
    const bad = worker(t, 'contained', 8, 'bad', { client, gained: (shard, lease) => tried.add(shard) && lease.sleep() })
    await until('the first step', () => tried.size >= 2)
    const other = worker(t, 'contained', 8, 'other', { client })
    await until('a later worker to get shards', () => other.owned() > 0)
    await allOpen('contained', 6)
    await good.stop()
    await other.owning(6)
    assert.deepEqual([tried.size, bad.shards.readiness().status], [2, 503])
  })

  // A session that prepares is the only kind that a drain has to wait for. Go's workers can be like that.
  for (const [outcome, drain] of [['has prepared', ttl], ['takes too long', 1000]]) it(`drains until the successor ${outcome}`, async t => {
    const set = `drains-${drain}`, owner = worker(t, set, 1, 'owner', { drain }), scope = owner.shards.scope(0)
    await owner.owning()
    const stands = [{ selector: { kind: 'shard', namespace: set } }], { memberId } = (await api('sessions')).sessions.find(
      session => session.process === owner.process)
    const member = await asMember()
    const { session } = await member('', { memberId, process: `${set}-next`, ttl: '60s', prepares: true, stands })
    t.after(() => member(`/${session}/close`, {}))
    let number = 0
    const grants = async () => (await member(`/${session}/keepalive`, { number: ++number })).view.grants
    await grants()
    const done = owner.stop()
    if (drain === ttl) {
      await until('the request to prepare', async () => (await grants()).some(grant => grant.prepare))
      assert.equal(await owner.shards.serving('alice', lease => lease.held()), true)
      await member(`/${session}/resign`, { ready: [scope] })
    }
    await done
    assert.equal(await processOf(scope), `${set}-next`)
    assert.equal(owner.logs.some(line => line.includes('the drain has not ended within')), drain !== ttl)
  })

  it('does not wait in a drain for shards that nobody can take', async t => {
    const lost = [], { owning, stop, logs } = worker(t, 'alone', 3, 'a', { drain: ttl, lost: shard => lost.push(shard) })
    await owning()
    await stop()
    assert.deepEqual([lost.sort(), logs], [[0, 1, 2], []])
  })

  it('owns 1,024 shards with few requests and warnings', needsNodes, async t => {
    const resigns = [], warnings = [], warn = warning => warnings.push(warning)
    process.on('warning', warn)
    t.after(() => process.off('warning', warn))
    interceptors.set('large-a', ({ path }) => { if (path.endsWith('/resign')) resigns.push(path) })
    const { shards, owning, logs } = worker(t, 'large', 1024, 'a')
    await owning()
    await allOpen('large', 1024)
    assert.ok(resigns.length < 100, `${resigns.length} reports`)
    const calls = keysOf(shards).map(key => shards.serving(key, lease => lease.sleep()))
    const { id } = (await api('sessions')).sessions.find(session => session.process === 'large-a')
    await (await asMember())(`/${id}/close`, {})
    assert.deepEqual(new Set(await Promise.all(calls)), new Set([false]))
    await until('the warning', () => logs.length > 0)
    assert.match(logs[0], /lost the lease of shard\/large.*and 1023 similar warnings/)
    assert.deepEqual(warnings.filter(warning => warning.name === 'MaxListenersExceededWarning'), [])
  })
}

// Returns a function that calls a route below /control/sessions with the workers' credential.
async function asMember() {
  const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
  const [{ Nodes }, { Settings }] = await Promise.all(['nodes.js', 'settings.js'].map(internal))
  return (path, body) => new Nodes(new Settings({ ttl })).insist({ path: `/control/sessions${path}`, body }, AbortSignal.timeout(90_000))
}
