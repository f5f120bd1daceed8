import assert from 'node:assert/strict'
import { generateKeyPairSync, sign } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { Busy, Client, Guard, lead, leader, once, oncePer, run, watch } from '@omnirelay/leadership'
import { api, candidates, cluster, proxy } from './cluster.mjs'
import { deferred, needsNodes, temporary, ttl, until } from './support.mjs'

const { Link } = await import(new URL('link.js', import.meta.resolve('@omnirelay/leadership')))

const never = () => assert.fail('the work must not run')

// Campaigns until the test ends. `leases` has the lease of each scope whose work is running.
function campaign(t, scopes, options, work = lease => lease.sleep(ttl)) {
  const stop = new AbortController(), leases = new Map()
  const call = run(scopes, async lease => {
    leases.set(lease.scope, lease)
    try {
      await work(lease)
    } finally {
      leases.delete(lease.scope)
    }
  }, { ttl, signal: stop.signal, ...options })
  const end = () => Promise.all([call, stop.abort()])
  t.after(end)
  return { leases, end, leads: scope => until(`the election for ${scope}`, () => leases.get(scope)) }
}

export default function () {
  it('does not wait for views on the socket of its keepalives', needsNodes, async t => {
    const route = await proxy(t), sockets = {}, { host } = new URL(route.options.endpoints[0])
    const { send } = Link.prototype
    t.mock.method(Link.prototype, 'send', async function (request, signal) {
      const answer = await send.call(this, request, signal)
      if (request.includes(`Host: ${host}\r`)) sockets[request.split(' ')[1].split('/').pop()] ??= this.socket
      return answer
    })
    campaign(t, 'apart', route.options)
    await until('an answer to the wait', () => sockets.await)
    assert.ok(sockets.keepalive && sockets.keepalive !== sockets.await)
  })

  it('hands one of several scopes over, only after its work has settled', async t => {
    const cleaned = deferred()
    const a = campaign(t, ['two/x', 'two/y'], { process: 'a' }, lease => lease.sleep(ttl).then(() => cleaned.promise))
    const [x, y] = [await a.leads('two/x'), await a.leads('two/y')], b = campaign(t, 'two/x', { process: 'b' })
    await candidates('two/x', 2)
    await api('transfer', { scope: 'two/x', toMember: x.headers['leadership-leader'], toProcess: 'b' })
    await until('the request to hand over', () => !x.held())
    assert.match(x.signal.reason.message, /handover/)
    assert.equal((await leader('two/x')).process, 'a')
    cleaned.resolve()
    assert.ok((await b.leads('two/x')).fence > x.fence)
    assert.ok(y.held())
  })

  it('elects by priority, and publishes the process', async t => {
    const first = campaign(t, 'ranked')
    await first.leads('ranked')
    const high = campaign(t, { id: 'ranked', priority: 9 }, { process: 'high', labels: { zone: 'a' }, address: 'high:80', weight: 3 })
    await candidates('ranked', 2)
    campaign(t, { id: 'ranked', priority: 1 })
    const session = (await candidates('ranked', 3)).find(({ process }) => process === 'high')
    assert.deepEqual([session.labels.zone, session.weight], ['a', 3])
    await first.end()
    const { fence } = await high.leads('ranked'), found = await leader('ranked')
    assert.deepEqual([found.process, found.address, found.fence], ['high', 'high:80', fence])
  })

  it('leads and releases more scopes by label than one request can resign', async t => {
    const scopes = Array.from({ length: 450 }, (_, i) => ({ id: `tenant/${i}`, kind: 'tenant', labels: { tier: 'gold' } }))
    await api('scopes/declare', { scopes })
    const done = deferred(), selector = { kind: 'tenant', labels: { tier: 'gold' } }
    const a = campaign(t, selector, { log() {} }, lease => lease.term === 1 ? done.promise.then(assert.fail) : lease.sleep(ttl))
    await until('all elections', () => a.leases.size === 450)
    done.resolve()
    await until('all scopes to be led again', () => [...a.leases.values()].filter(lease => lease.term > 1).length === 450)
  })

  it('logs failed work and campaigns again, even if the log throws', async t => {
    const logged = [], log = (message, error) => {
      logged.push(error)
      throw new Error('the log is broken')
    }
    const a = campaign(t, 'flaky', { log }, lease => logged.length === 0 ? Promise.reject('an expected failure') : lease.sleep(ttl))
    await until('the second election', () => logged.length > 0 && a.leases.get('flaky'))
    assert.deepEqual(logged, ['an expected failure'])
  })

  it('releases stuck work after the grace, and leads again only when it has settled', async t => {
    const stuck = deferred()
    const a = campaign(t, 'hung', { grace: 10, log() {} }, lease => lease.term === 1 ? stuck.promise : lease.sleep(ttl))
    const first = await a.leads('hung'), b = campaign(t, 'hung', { process: 'helper' })
    await candidates('hung', 2)
    await api('transfer', { scope: 'hung', toMember: first.headers['leadership-leader'], toProcess: 'helper' })
    await b.leads('hung')
    await b.end()
    assert.equal(await leader('hung'), undefined)
    stuck.resolve()
    await until('the next election', () => a.leases.get('hung')?.term > 1)
  })

  it('gives a try-lock to exactly one of many callers in one process', async () => {
    const release = deferred(), refusals = []
    const calls = Array.from({ length: 6 }, () => lead('lock', () => release.promise, { ttl, wait: false }).catch(e => refusals.push(e)))
    await until('five refusals', () => refusals.length === 5)
    release.resolve('held')
    assert.equal((await Promise.all(calls)).filter(result => result === 'held').length, 1)
    assert.ok(refusals.every(error => error instanceof Busy), String(refusals))
    await assert.rejects(lead('lock', () => Promise.reject(new RangeError()), { ttl, wait: false }), RangeError)
    assert.equal(await leader('lock'), undefined)
  })

  it('serializes the holders of a lock', async () => {
    const client = new Client({ ttl }), steps = []
    await Promise.all(Array.from({ length: 4 }, () => client.lead('mutex', async ({ term, sleep }) => {
      steps.push(term)
      await sleep(1)
      steps.push(term)
    })))
    assert.deepEqual(steps, [1, 1, 2, 2, 3, 3, 4, 4])
  })

  it('resumes a watch without a gap', needsNodes, async t => {
    const route = await proxy(t), events = watch('watched/*', route.options)
    const next = async () => {
      for (;;) {
        const { kind, scope, reason } = (await events.next()).value
        if (kind !== 'SCOPE_DECLARED') return `${kind} ${scope || reason}`
      }
    }
    t.after(() => events.return())
    await campaign(t, 'watched/a').leads('watched/a')
    assert.deepEqual([await next(), await next()], ['SNAPSHOT watched/a', 'OBSERVED snapshot-end'])
    route.reset()
    await lead('watched/b', () => {}, { ttl })
    assert.deepEqual([await next(), await next()], ['ELECTED watched/b', 'STEPPED_DOWN watched/b'])
  })

  it('ends a watch by its signal, and reports an invalid pattern', async () => {
    const stop = new AbortController(), events = watch('quiet', { signal: stop.signal })
    assert.equal((await events.next()).value.reason, 'snapshot-end')
    const [{ done }] = await Promise.all([events.next(), stop.abort()])
    assert.ok(done)
    await assert.rejects(watch('not a pattern').next(), { name: 'Refused', code: 'invalid' })
  })

  it('authenticates with bearer tokens, and reports refusals', needsNodes, async () => {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519'), jwks = join(temporary(), 'jwks.json'), [node] = cluster.nodes
    writeFileSync(jwks, JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'k', alg: 'EdDSA' }] }))
    writeFileSync(node.config, readFileSync(node.config, 'utf8').replace('    access:\n', `$&      bearer: {jwks: "${jwks}"}\n`))
    process.kill(node.pid, 'SIGHUP')
    const token = lifetime => {
      const claims = { aud: 'dev', sub: 'app', member: 'app', roles: ['mesh.member'], grants: [{ id: 'granted' }] }
      const signed = [{ alg: 'EdDSA', kid: 'k' }, { ...claims, exp: Math.floor(Date.now() / 1000) + lifetime }]
        .map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
      return `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}`
    }
    const options = { endpoints: [node.http], ca: cluster.ca, ttl, witness: 'off', bearer: async () => token(600) }
    await until('the reload', () => leader('granted', options).then(() => true, () => false))
    assert.equal(await lead('granted', lease => lease.headers['leadership-leader'], options), 'app')
    await assert.rejects(run('other', never, options), { name: 'Refused', code: 'denied' })
    await assert.rejects(run('granted', never, { ...options, bearer: token(-600) }), { code: 'unauthenticated' })
  })

  it('refuses unknown options in every call', async () => {
    const calls = {
      run: ['x', never], lead: ['x', never], once: ['x', 'k', never], oncePer: ['x', '1d', never], leader: ['x'], watch: ['x'],
    }
    const unknown = name => ({ name: 'TypeError', message: new RegExp(`unknown option "${name}"`) })
    for (const [name, call] of Object.entries({ run, lead, once, oncePer, leader, watch })) {
      await assert.rejects(async () => call(...calls[name], { attempt: 1 }), unknown('attempt'))
      await assert.rejects(async () => new Client()[name](...calls[name], { ttl }), unknown('ttl'))
    }
    await assert.rejects(once('x', 'k', never, { timeZone: 'Asia/Tokyo' }), unknown('timeZone'))
    await assert.rejects(run({ id: 'x', prio: 1 }, never), unknown('prio'))
    assert.throws(() => new Client({ attempts: 1 }), unknown('attempts'))
    assert.throws(() => new Guard(temporary(), { patient: 1 }), unknown('patient'))
  })

  it('sleeps until the lease ends if no time is given', async t => {
    let woke
    const a = campaign(t, 'sleeper', {}, async lease => { woke = await lease.sleep() })
    await a.leads('sleeper')
    await leader('sleeper')
    await a.end()
    assert.equal(woke, false)
  })

  it('names the cordon that keeps a free scope from a try-lock or a timed wait', async t => {
    const options = { ttl, process: 'cordoned' }, named = { name: 'GaveUp', message: /\/cordoned is cordoned/ }
    await campaign(t, 'cordon/held', options).leads('cordon/held')
    await api('processes/cordoned/cordon', {})
    await assert.rejects(lead('cordon/free', never, { ...options, wait: false }), named)
    await assert.rejects(once('cordon/free', 'k', never, { ...options, wait: false }), { ...named, message: /cordoned.* is cordoned/ })
    await until('a timeout that names the cordon', () =>
      lead('cordon/free', never, { ...options, timeout: 300 }).catch(error => named.message.test(error.message)))
    const zoned = { ttl, process: 'zoned', labels: { zone: 'drained' } }
    await campaign(t, 'cordon/zone', zoned).leads('cordon/zone')
    await api('zones/drain', { zone: 'drained' })
    await assert.rejects(lead('cordon/free', never, { ...zoned, wait: false }), { name: 'GaveUp', message: /zone.\S+ is cordoned/ })
    await api('scopes/declare', { onlyNew: true, scopes: [{ id: 'cordon/free' }] }) // on a slow machine, no call has campaigned
    await api('scopes/cordon', { scopes: ['cordon/free'] })
    await assert.rejects(lead('cordon/free', never, { ttl, wait: false }),
      { name: 'GaveUp', message: /has cordoned the scope/ })
  })

  it('refuses bad input at once', needsNodes, async () => {
    for (const scopes of ['', 'not a scope', [], {}, undefined, { id: undefined, kind: 'tenant' }]) {
      await assert.rejects(run(scopes, never), TypeError)
    }
    const bad = [
      [{ ttl: 5 }, /ttl 5; use a number of milliseconds/], [{ ttl: '5s' }, /ttl/], [{ process: 'a b' }, /process name/],
      [{ endpoints: ['127.0.0.1:1'] }, /https:/], [{ cluster: temporary() }, /cluster file/], [{ cert: cluster.ca }, /cert and key/],
      [{ cert: cluster.ca, key: readFileSync(cluster.clients.read.key, 'utf8') }, /key is not a path; check .* cluster file \S+$/],
    ]
    for (const [options, message] of bad) assert.throws(() => new Client(options), message)
    await assert.rejects(run('x', never, cluster.clients.read), /names no member/)
    await assert.rejects(run({ id: 'x', priority: 101 }, never), { name: 'Refused' })
    assert.equal(new Client().process, `${os.hostname()}-${process.pid}`)
  })
}
