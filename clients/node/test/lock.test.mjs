// A lock whose lease was lost is an error. An order to stop is not.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { endLease, lead, run } from '@omnirelay/leadership'
import { api, candidates } from './cluster.mjs'
import { deferred, script, ttl } from './support.mjs'

// Holds a lock until its work is told to stop by a transfer. Then it calls `more`, and returns what that does.
async function transferred(t, scope, options, more) {
  const began = deferred(), entered = deferred(), stop = new AbortController(), process = scope.replace('/', '-')
  const transfer = fields => api('transfer', { scope, toProcess: process, ...fields })
  const call = lead(scope, async lease => {
    began.resolve()
    await lease.sleep()
    return more(transfer, entered.promise)
  }, { ttl, log() {}, ...options })
  await began.promise
  const successor = run(scope, lease => entered.resolve() ?? lease.sleep(), { ttl, process, signal: stop.signal })
  t.after(() => stop.abort() ?? successor)
  await candidates(scope, 1)
  return (await Promise.all([call, transfer()]))[0]
}

export default function () {
  it('resolves after a requested handover, an aborted signal or endLease', async t => {
    assert.equal(await transferred(t, 'lock/asked', {}, () => 'done'), 'done')
    const stop = new AbortController()
    assert.equal(await lead('lock/aborted', lease => stop.abort() ?? lease.held(), { ttl, signal: stop.signal }), false)
    assert.equal(await lead('lock/ended', lease => endLease(lease.scope) ?? lease.held(), { ttl }), false)
  })

  it('rejects if a handover ends in a release after the grace', async t => {
    await assert.rejects(transferred(t, 'lock/graced', { grace: 10 }, (_, entered) => entered),
      { name: 'LeaseEnded', message: /lost the lease of lock\/graced .*not stopped in time/ })
  })

  it('rejects if a handover ends in an eviction', async t => {
    await assert.rejects(transferred(t, 'lock/evicted', {}, (transfer, entered) => transfer({ within: '0s' }).then(() => entered)),
      { name: 'LeaseEnded', message: /lost the lease of lock\/evicted/ })
  })

  it('rejects with the error of its work, even if the lease was lost', async t => {
    const fail = (_, entered) => entered.then(() => Promise.reject(new RangeError()))
    await assert.rejects(transferred(t, 'lock/failed', { grace: 10 }, fail), RangeError)
  })

  it('rejects if the clock has reached the margin of the lease, before any timer fires', async () => {
    const child = script(`
      const real = performance.now.bind(performance), pause = () => { performance.now = () => real() + 0.8 * ${ttl} }
      console.log('outcome', await leadership.lead('lock/paused', pause, { ttl: ${ttl} }).catch(String))`)
    assert.match(await child.line('outcome'), /^LeaseEnded: lost the lease of lock\/paused .*has expired/)
    child.kill()
  })
}
