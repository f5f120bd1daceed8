// What is logged about lost leases and failed work.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { lead, leader, LeaseEnded, once, run } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { script, ttl, until } from './support.mjs'

function recorder() {
  const lines = []
  return { lines, log: message => message.startsWith('waiting to run') || lines.push(message) } // a slow start logs a wait
}

export default function () {
  it('logs a lease that a blocked event loop has lost once, in every call', async () => {
    const calls = [
      'leadership.lead(scope,', 'leadership.run(scope,', 'leadership.once(scope, "k",',
    ]
    await Promise.all(calls.map(async (call, i) => {
      const scope = `lost/${i}`, child = script(`
        import { readSync } from 'node:fs'
        const scope = '${scope}', stop = new AbortController()
        await ${call} () => { console.log('inside'); readSync(0, Buffer.alloc(1)); stop.abort() }, { ttl: 3000, signal: stop.signal })
          .catch(error => console.log('rejected with', error.name))`)
      await child.line('inside')
      await until('the expiry', async () => !await leader(scope))
      child.stdin.end('\n')
      assert.equal(await child.exited, 0, child.said)
      assert.equal(child.said.includes('rejected with LeaseEnded'), !call.includes('run'), child.said)
      assert.equal(child.said.split(`leadership: lost the lease of ${scope} under fencing token`).length, 2, child.said)
    }))
  })

  it('logs an eviction once, while the work still runs', async () => {
    const { lines, log } = recorder()
    await assert.rejects(lead('evicted', async () => {
      await api('transfer', { scope: 'evicted', within: '0s' })
      await until('the warning', () => lines.length > 0)
    }, { ttl, log }), LeaseEnded)
    assert.match(lines.join('\n'), /^lost the lease of evicted .*$/)
  })

  it('logs neither a release nor a handover', async () => {
    const { lines, log } = recorder()
    await lead('orderly', () => {}, { ttl, log })
    await once('orderly', 'k', () => {}, { ttl, log })
    await lead('orderly', lease => Promise.all([lease.sleep(), api('scopes/retire', { scopes: ['orderly'] })]), { ttl, log })
    assert.deepEqual(lines, [])
  })

  it('logs a stale token in one line', async () => {
    const child = script(`
      const stop = new AbortController()
      const work = () => { stop.abort(); throw new leadership.StaleToken('stale', 1, 2) }
      await leadership.run('stale', work, { ttl: ${ttl}, signal: stop.signal })`)
    assert.equal(await child.exited, 0, child.said)
    assert.match(child.said, /^leadership: the work for stale failed \(StaleToken: .* is required\)$/m)
    assert.doesNotMatch(child.said, /^ +at /m)
  })

  it('hides only the order to stop', async () => {
    const refuse = () => { throw new LeaseEnded('a newer leader has written', { cause: new Error('LD003') }) }
    for (const [end, count] of [[lease => lease.check(), 0], [refuse, 1]]) {
      const { lines, log } = recorder(), stop = new AbortController()
      await run('hidden', lease => {
        stop.abort()
        return lease.sleep().then(() => end(lease))
      }, { ttl, log, signal: stop.signal })
      assert.equal(lines.length, count)
    }
  })
}
