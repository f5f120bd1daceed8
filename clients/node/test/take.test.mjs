// What a job does when its wait ends, or its run is lost, while a take is pending.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { lead, once } from '@omnirelay/leadership'
import { api, candidates } from './cluster.mjs'
import { deferred, direct, script, ttl, until } from './support.mjs'

const { Nodes } = await import(new URL('nodes.js', import.meta.resolve('@omnirelay/leadership')))

// By scope, what to do when its first run has begun, before the caller learns of it.
const beforeTheAnswer = new Map(), { insist } = Nodes.prototype

Nodes.prototype.insist = async function (attempt, ...rest) {
  const answer = await insist.call(this, attempt, ...rest), scope = attempt.body?.scope, act = beforeTheAnswer.get(scope)
  if (answer.attempts && beforeTheAnswer.delete(scope)) await act(answer, this)
  return answer
}

export default function () {
  it('a timeout does not wait for an answer, and keeps the attempt', async () => {
    const scope = 'take/timeout', returned = deferred()
    beforeTheAnswer.set(scope, () => returned.promise)
    for (let timeout = 500; beforeTheAnswer.has(scope); timeout *= 2) { // on a slow machine, it can pass before the run begins
      await assert.rejects(once(scope, 'k', () => assert.fail('it ran'), { ttl, timeout, attempts: 1 }), { name: 'GaveUp' })
    }
    returned.resolve()
    assert.deepEqual(await once(scope, 'k', lease => lease.attempt, { ttl, attempts: 1 }), { ran: true, result: 1 })
  })

  it('a caller that stops does not wait for its answer, and keeps the attempt', async () => {
    const stop = new AbortController(), returned = deferred()
    beforeTheAnswer.set('take/stop', () => stop.abort() ?? returned.promise)
    await assert.rejects(once('take/stop', 'k', () => assert.fail('it ran'), { ttl, signal: stop.signal }), { name: 'GaveUp' })
    returned.resolve()
    assert.equal((await once('take/stop', 'k', () => {}, { ttl, attempts: 1 })).ran, true)
  })

  it('a lost session is followed by another take', async () => {
    beforeTheAnswer.set('take/lost', ({ session }, nodes) => nodes.command(`/control/sessions/${session.session}/close`, {}))
    assert.deepEqual(await once('take/lost', 'k', lease => lease.attempt, { ttl, process: 'lost' }), { ran: true, result: 1 })
  })

  it('a waiter says what it waits for on standard error', async () => {
    const scope = 'take/log'
    let waiter
    const says = text => until(`a wait for ${text}`, () => new RegExp(`waiting to run k of ${scope}: .*${text}`).test(waiter.said))
    await lead(scope, async () => {
      waiter = script(`await leadership.once('${scope}', 'k', () => console.log('ran'), { ttl: ${ttl} })`)
      await says('holder')
      await candidates(scope, direct ? 0 : 1) // the holder took its lock without a candidacy
      await api('scopes/cordon', { scopes: [scope] })
    }, { ttl, process: 'holder' })
    await says('cordoned')
    await api('scopes/uncordon', { scopes: [scope] })
    await waiter.line('ran')
    assert.equal(await waiter.exited, 0)
  })
}
