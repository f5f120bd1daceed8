// The child process of direct mode.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { lead, leader, once, Refused, run, watch } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { startPostgres } from './store.mjs'
import { printed, start, temporary, ttl, until } from './support.mjs'

// Returns the processes that have not ended.
function processes() {
  return execFileSync('ps', ['-Aww', '-o', 'pid=', '-o', 'ppid=', '-o', 'state=', '-o', 'command='], { encoding: 'utf8' })
    .trim().split('\n').map(line => line.trim().split(/\s+/)).filter(fields => !fields[2]?.startsWith('Z'))
    .map(([pid, parent, , ...command]) => ({ pid: Number(pid), parent: Number(parent), command: command.join(' ') }))
}

const statusOf = pid => processes().find(each => each.pid === pid)
const childrenOf = ({ pid }) => processes().filter(each => each.parent === pid).map(each => each.pid)

function application(t, source, env = {}, type = 'module') {
  const app = start(process.execPath, [`--input-type=${type}`, '-e', source], { env: { ...process.env, ...env } })
  t.after(() => app.kill('SIGKILL'))
  return app
}

const leading = (scope, options = `ttl: ${ttl}`) => `
  import { leader, run } from '@omnirelay/leadership'
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => stop.abort())
  await leader('${scope}')
  await run('${scope}', async lease => {
    console.log('leading', String(lease.fence))
    await lease.sleep()
    console.log('stopped')
  }, { signal: stop.signal, ${options} })`

const reported = scope => until('the report', async () =>
  (await api(`audit?scope=${scope}`)).records.some(record => record.reason === 'process-exited'))

export default function () {
  it('runs the first example as printed', async t => {
    const source = printed('clients/node/README.md', 'import'), env = { DATABASE_URL: process.env.OMNIRELAY_STORE, OMNIRELAY_STORE: '' }
    assert.equal(printed('docs/build/node.md', 'import'), source)
    const first = application(t, source, env)
    await first.line('migrated here')
    await first.line('leading billing/eu')
    const second = application(t, source, env)
    await second.line('already migrated')
    first.kill()
    await second.line('leading billing/eu')
  })

  it('runs the job of the README', async t => {
    const source = `${printed('README.md', 'oncePer')}function backup() { console.log('backed up') }`
    await application(t, source, { DATABASE_URL: process.env.OMNIRELAY_STORE, OMNIRELAY_STORE: '' }).line('backed up')
  })

  it('a job that fails in an outage neither blocks its retry nor keeps its process alive', async t => {
    const postgres = await startPostgres(), failing = (scope, then) => application(t, `
      import { once } from '@omnirelay/leadership'
      const input = () => new Promise(resolve => process.stdin.once('data', resolve))
      await once('${scope}', 'k', async () => { console.log('begun'); throw await input() }).catch(() => console.log('failed'))
      ${then}
      process.stdin.destroy()`, { OMNIRELAY_STORE: postgres.url })
    const retries = failing('retries', `await input(); await once('retries', 'k', () => console.log('repeated'))`)
    const exits = failing('exits', '')
    for (const app of [retries, exits]) await app.line('begun')
    await postgres.restart(async () => {
      for (const app of [retries, exits]) app.stdin.write('\n')
      await retries.line('failed')
      await Promise.all([until('the exit', () => exits.exitCode === 0), delay(13_000)]) // the outage outlasts several requests
    })
    retries.stdin.write('\n')
    await retries.line('repeated')
  })

  it('a job that starts in an outage beside a lock keeps its one attempt', async t => {
    const postgres = await startPostgres(), app = application(t, `
      import { lead, once } from '@omnirelay/leadership'
      await lead('beside', async lease => {
        console.log('locked')
        await new Promise(resolve => process.stdin.once('data', resolve))
        void once('single', 'k', () => console.log('ran'), { ttl: 4000, attempts: 1 })
        await lease.sleep()
        console.log('lapsed')
      }).catch(error => console.log('rejected with', error.name))`, { OMNIRELAY_STORE: postgres.url })
    await app.line('locked')
    await postgres.restart(() => app.stdin.write('\n') && app.line('lapsed'))
    assert.equal(await app.line('rejected with'), 'LeaseEnded')
    await app.line('ran')
  })

  it('has one bundled child, which reports a crash and exits', async t => {
    const app = application(t, leading('child/crash'), { PATH: '', TMPDIR: '/nonexistent' })
    await app.line('leading')
    const [child, ...others] = childrenOf(app)
    assert.deepEqual(others, [])
    assert.match(statusOf(child).command, /\/omnirelay-direct serve-package stream-1$/)
    app.kill('SIGKILL')
    await reported('child/crash')
    await until('the end of the child', () => !statusOf(child))
  })

  it('replaces a killed child, and stops the work before it starts again', async t => {
    const app = application(t, leading('child/killed', 'ttl: 10_000')), old = Number(await app.line('leading'))
    process.kill(childrenOf(app)[0], 'SIGKILL')
    assert.ok(Number(await app.line('leading')) > old)
    assert.match(app.said, /^stopped$.*^leading/ms)
  })

  for (const signal of ['SIGINT', 'SIGTERM']) {
    it(`releases in order after ${signal} to both processes, and keeps nothing alive`, async t => {
      const app = application(t, leading(`child/${signal}`, `ttl: ${ttl}, witness: 'off'`))
      await app.line('leading')
      process.kill(childrenOf(app)[0], signal)
      app.kill(signal)
      assert.equal(await app.exited, 0, app.said)
      assert.match(app.said, /^stopped$/m)
      assert.equal(await leader(`child/${signal}`), undefined)
    })
  }

  it('works as CommonJS, and in a worker thread', async t => {
    const call = key => `require('@omnirelay/leadership').once('child/worker', '${key}', () => console.log('ran ${key}'))`
    const worker = `new (require('node:worker_threads').Worker)(${JSON.stringify(call('worker'))}, { eval: true })`
    const app = application(t, `${call('main')}.then(() => ${worker})`, { PATH: '' }, 'commonjs')
    assert.equal(await app.exited, 0, app.said)
    assert.match(app.said, /^ran main$.*^ran worker$/ms)
  })

  it('runs the test of the manual, and has no child after close', async t => {
    const app = application(t, `${printed('docs/build/node.md', 'memory://')}
      test('idle', () => new Promise(resolve => process.stdin.on('end', resolve).resume() && console.error('closed')))`)
    await app.line('closed')
    assert.deepEqual(childrenOf(app), [])
    app.stdin.end()
    assert.equal(await app.exited, 0, app.said)
    assert.equal(app.said.match(/excludes no other process/g).length, 1)
  })

  it('campaigns again after endLease, and stops at close', async t => {
    const app = application(t, `
      import { close, endLease, run } from '@omnirelay/leadership'
      await run('billing', lease => {
        lease.term === 1 ? endLease('billing') : close()
        return lease.sleep()
      }, { store: 'memory://a' })`)
    assert.equal(await app.exited, 0, app.said)
  })

  it('names the registry by an option', async () => {
    const ran = async registry => (await once('child/tenant', 'k', () => {}, { registry })).ran
    assert.deepEqual([await ran('shop'), await ran('blog'), await ran('shop')], [true, true, false])
    await assert.rejects(ran(''), /registry is empty/)
  })

  it('gives a caller that must not wait an error at the limit of sessions', async () => {
    const options = { store: 'memory://full', ttl, wait: false, log() {} }, refused = { name: 'GaveUp', message: /limit/ }
    const fill = n => n > 0 ? lead(`held/${n}`, () => fill(n - 1), { ...options, process: `p${n}` }) : Promise.all([
      assert.rejects(lead('free/lock', () => {}, options), refused), assert.rejects(once('free/job', 'k', () => {}, options), refused),
    ])
    await fill(100)
  })

  it('gives a job a long lease', async () => {
    const ttlOf = async ({ scope }) => (await api('sessions?linearizable=true')).sessions.find(({ leads }) => leads.includes(scope)).ttlMs
    assert.equal((await once('child/long', 'k', ttlOf)).result, 200_000)
    assert.equal((await once('child/short', 'k', ttlOf, { ttl })).result, ttl)
    assert.equal((await once('child/timed', 'k', ttlOf, { timeout: 239_000 })).result, 4000)
    assert.equal((await once('child/hasty', 'k', ttlOf, { wait: false })).result, 4000)
    assert.equal((await once('child/longest', 'k', ttlOf, { ttl: 600_000 })).result, 600_000)
    await assert.rejects(once('child/longest', 'k', ttlOf, { ttl: 600_001 }), /1000 to 600000/)
  })

  it('refuses two registries by name, but prefers memory:// to a file that nobody named', async t => {
    const XDG_CONFIG_HOME = temporary(), secret = 'postgres://app:hunter2@/app'
    mkdirSync(`${XDG_CONFIG_HOME}/omnirelay`)
    writeFileSync(`${XDG_CONFIG_HOME}/omnirelay/cluster.json`, '')
    const source = `import { once } from '@omnirelay/leadership'
      console.log('outcome:', await once('child/two', 'k', () => 'ran').then(({ result }) => result, String))`
    for (const [OMNIRELAY_STORE, OMNIRELAY_CLUSTER, outcome] of [
      [secret, '', /TypeError: OMNIRELAY_STORE and the cluster file \/.*omnirelay\/cluster.json name two/],
      [secret, 'named.json', /TypeError: both OMNIRELAY_STORE and OMNIRELAY_CLUSTER \(named.json\)/],
      ['memory://test', secret, /TypeError: both OMNIRELAY_STORE and OMNIRELAY_CLUSTER/],
      ['memory://test', '', /^ran$/],
    ]) {
      const line = await application(t, source, { XDG_CONFIG_HOME, OMNIRELAY_STORE, OMNIRELAY_CLUSTER }).line('outcome:')
      assert.match(line, outcome)
      assert.doesNotMatch(line, /hunter2/)
    }
  })

  it('prefers the option cluster to OMNIRELAY_STORE', async t => {
    const app = application(t, leading('child/cluster').replace("leader('child/cluster'", "$&, { cluster: 'missing.json' }"))
    await app.line('leadership: using the cluster of missing.json, and ignoring OMNIRELAY_STORE')
    assert.equal(await app.exited, 1)
  })

  it('refuses a program that does not fit, by its name', async t => {
    for (const [program, text] of [['/bin/false', /false cannot serve this package/], ['/nonexistent', /cannot start \/nonexistent/]]) {
      const app = application(t, leading('child/unfit'), { OMNIRELAY_PROGRAM: program })
      assert.equal(await app.exited, 1)
      assert.match(app.said, text)
    }
  })

  it('refuses bad input without the password', async () => {
    const store = 'mysql://app:secret@127.0.0.1/app'
    for (const [options, text] of [[{ store: '' }, /empty/], [{ store, cluster: 'x' }, /only one/], [{ ttl: 61_000 }, /1000 to 60000/]]) {
      await assert.rejects(run('child/bad', assert.fail, options), text)
    }
    await assert.rejects(lead('child/bad', () => {}, { store }), error =>
      error instanceof Refused && error.message.includes('unsupported store mysql') && !error.message.includes('secret'))
  })

  it('keeps three copies of Express going through a restart of PostgreSQL and kill -9', async t => {
    const postgres = await startPostgres()
    const copies = [1, 2, 3].map(() => application(t, `
      import express from 'express'
      import { run } from '@omnirelay/leadership'
      const server = express().get('/', (_, response) => response.send('ok'))
        .listen(0, '127.0.0.1', () => console.log('port', String(server.address().port)))
      await run('billing/eu', async lease => { while (await lease.sleep(100)) console.log('acts', String(lease.fence)) })`,
    { OMNIRELAY_STORE: postgres.url }))
    const ports = await Promise.all(copies.map(copy => copy.line('port')))
    const acts = () => copies.flatMap(copy => [...copy.said.matchAll(/^acts (\d+)$/gm)].map(match => ({ copy, fence: Number(match[1]) })))
    await until('the first leader', () => acts().length > 0)
    await postgres.restart()
    const before = acts().length
    await until('work after the restart', () => acts().length > before + 1)
    const killed = acts().reduce((a, b) => b.fence > a.fence ? b : a)
    killed.copy.kill('SIGKILL')
    const next = await until('a successor', () => acts().find(({ copy, fence }) => copy !== killed.copy && fence > killed.fence))
    assert.equal(await (await fetch(`http://127.0.0.1:${ports[copies.indexOf(next.copy)]}`)).text(), 'ok')
    const owners = new Map(acts().map(({ copy, fence }) => [fence, copy]))
    assert.ok(acts().every(({ copy, fence }) => owners.get(fence) === copy), 'two copies have acted under one fencing token')
  })
}

it('serves more than 256 watches', { timeout: 60_000 }, async t => {
  for (let n = 0; n < 300; n++) {
    const events = watch(`shard/tenant-${n}/*`, { store: 'memory://watches', signal: t.signal })
    t.after(() => events.return())
    assert.equal((await events.next()).value.kind, 'OBSERVED')
  }
})
