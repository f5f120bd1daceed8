import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { join } from 'node:path'
import { it } from 'node:test'
import * as leadership from '@omnirelay/leadership'
import { api, candidates, cluster } from './cluster.mjs'
import { program, script, ttl } from './support.mjs'

// The witness accepts connections in order, so once it has answered a new one, it knows the earlier ones.
async function awaitWitness() {
  const socket = connect(cluster.witness)
  socket.write('hello\n')
  await once(socket, 'data')
  socket.destroy()
}

export default function () {
  it('has the same exports as an ES module and as CommonJS, and the version of the release', () => {
    const require = createRequire(import.meta.url), { version, dependencies } = require('@omnirelay/leadership/package.json')
    assert.deepEqual(Object.keys(require('@omnirelay/leadership')).sort(), Object.keys(leadership))
    assert.equal(dependencies, undefined)
    assert.ok(readFileSync(join(process.env.CHECKOUT, 'internal/system/buildinfo/buildinfo.go'), 'utf8').includes(`Number = "${version}"`))
    assert.doesNotMatch(readFileSync(join(process.env.CHECKOUT, 'clients/node/package-lock.json'), 'utf8'), /"resolved"/)
  })

  it('leaves nothing that keeps the process alive, and prints no warning', async () => {
    const child = script(`
      const client = new leadership.Client({ ttl: ${ttl} }), stop = new AbortController(), options = { signal: stop.signal }
      await Promise.all(Array.from({ length: 12 }, (_, i) => client.once('quiet/' + i, 'k', () => {}, { ...options, timeout: 2 ** 40 })))
      await client.lead('quiet/lock', () => client.leader('quiet/lock'), { wait: false })
      for await (const event of client.watch()) break
      await client.run('quiet/run', lease => Promise.all([lease.sleep(Infinity), stop.abort()]), options)`)
    assert.equal(await child.exited, 0, child.said)
    assert.equal(child.said.replace(/^leadership: waiting to run .*\n/gm, ''), '') // a slow start logs a wait
  })

  it('warns once of an unsafe TTL', async () => {
    const child = script(`for (const ttl of [${ttl}, 3000, 3000]) await leadership.lead('unsafe', () => {}, { ttl })`)
    assert.equal(await child.exited, 0, child.said)
    assert.equal(child.said.match(/the TTL is too short/g)?.length, 1, child.said)
    assert.match(child.said, /^leadership: the TTL is too short .* from 3000 to at least 4\d{3}$/m)
  })

  // The store of this cluster makes its safe TTL longer than 4 s. Each call is the first of its process.
  for (const [name, call] of Object.entries({
    run: 'run(scope, work, options)', lead: 'lead(scope, work, options)', once: `once(scope, 'k', work, { ...options, attempts: 1 })`,
    shards: 'run({ gained: (_, lease) => work(lease) })',
  })) it(`${name} raises an unset TTL to the safe one before its first election, and keeps one that is set`, async () => {
    for (const [own, expected] of [[{}, /^4(?!000)\d{3}$/], [{ ttl: 4000 }, /^4000$/]]) {
      const process = `safe-${name}-${own.ttl}`, child = script(`
        const scope = '${process}', options = { process: scope, ...${JSON.stringify(own)} }
        const work = lease => console.log('term', lease.term) ?? lease.sleep()
        await ${name === 'shards' ? 'new leadership.Shards(scope, 1, options)' : 'leadership'}.${call}`)
      assert.equal(await child.line('term'), '1')
      const { ttlMs } = (await api('sessions?linearizable=true')).sessions.findLast(session => session.process === process)
      child.kill()
      assert.match(String(ttlMs), expected)
      assert.equal(child.said.includes('the TTL is too short'), 'ttl' in own)
    }
  })

  it('opens no session to learn the safe TTL if the key is complete', async () => {
    await leadership.once('safe/complete', 'k', () => {}, { ttl })
    const child = script(`
      const { Connection } = await import(new URL('connection.js', import.meta.resolve('@omnirelay/leadership')))
      const { send } = Connection.prototype, paths = new Set()
      Connection.prototype.send = function (call, signal) { return paths.add(call.path) && send.call(this, call, signal) }
      console.log('outcome', (await leadership.once('safe/complete', 'k', () => {})).ran, ...paths)`)
    assert.equal(await child.line('outcome'), 'false /control/jobs/take')
  })

  it('ends the lease while the event loop is blocked, and campaigns again', async () => {
    const child = script(`
      await leadership.run('blocked', lease => {
        console.log('leading', lease.fence)
        if (globalThis.blocked) process.exit()
        while (lease.held()) globalThis.blocked = true
        console.log('ended', lease.signal.aborted)
      }, { ttl: 2000 })`)
    const first = Number(await child.line('leading'))
    assert.equal(await child.line('ended'), 'true')
    assert.ok(Number(await child.line('leading')) > first)
  })

  it('counts the time for which the machine was suspended', async () => {
    const child = script(`
      import os from 'node:os'
      import { syncBuiltinESMExports } from 'node:module'
      await leadership.lead('suspended', lease => {
        const before = lease.held(), { uptime } = os
        os.uptime = () => uptime() + 3600
        syncBuiltinESMExports()
        console.log('held', before, lease.held())
      }, { ttl: ${ttl} })`)
    assert.equal(await child.line('held'), 'true false')
  })

  it('in cluster mode, one worker migrates, and a sibling follows a killed or disconnected leader', async () => {
    const primary = program('workers.mjs', 'workers')
    const migrated = [await primary.line('migrated'), await primary.line('migrated'), await primary.line('migrated')]
    assert.deepEqual(migrated.sort(), ['false', 'false', 'true'])
    assert.equal(new Set((await candidates('workers', 3)).map(session => session.process)).size, 3)
    const first = await primary.line('leading')
    await awaitWitness()
    process.kill(Number(first), 'SIGKILL')
    const second = await primary.line('leading')
    primary.stdin.write(`disconnect ${second}\n`)
    assert.equal(await primary.line(`exited ${second}`), '0')
    assert.equal(new Set([first, second, await primary.line('leading')]).size, 3)
    primary.kill()
  })
}
