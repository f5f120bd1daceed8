// What a job does when its wait ends, or its run is lost, while a take is pending.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { lead, once } from '@omnirelay/leadership'
import { api, candidates, lastRun } from './cluster.mjs'
import { direct, script, ttl, until } from './support.mjs'

const { Nodes } = await import(new URL('nodes.js', import.meta.resolve('@omnirelay/leadership')))

// By scope, what to do when its first run has begun, before the caller learns of it.
const beforeTheAnswer = new Map(), { call } = Nodes.prototype

Nodes.prototype.call = async function (attempt) {
  const answer = await call.call(this, attempt), scope = attempt.body?.scope, act = beforeTheAnswer.get(scope)
  if (answer.attempts && beforeTheAnswer.delete(scope)) await act(answer, this)
  return answer
}

export default function () {
  for (const attempts of [undefined, 1]) { // on a cluster, a limit makes the caller campaign
    it(`a timeout keeps a run that has begun, with attempts ${attempts}`, async () => {
      const scope = `take/timeout/${attempts}`
      await lastRun(scope) // in direct mode, this starts the copy
      let outcome
      for (let timeout = 500; !outcome; timeout *= 2) { // on a slow machine, the timeout can pass before the run begins
        const passed = delay(timeout + 100)
        beforeTheAnswer.set(scope, () => passed)
        outcome = await once(scope, 'k', () => beforeTheAnswer.has(scope), { ttl, timeout, attempts })
          .catch(error => { if (error.name !== 'GaveUp' || !beforeTheAnswer.has(scope)) throw error })
      }
      assert.deepEqual(outcome, { ran: true, result: false })
    })
  }

  it('a caller that stops releases the run', async () => {
    const stop = new AbortController()
    beforeTheAnswer.set('take/stop', () => stop.abort())
    await assert.rejects(once('take/stop', 'k', () => assert.fail('it ran'), { ttl, signal: stop.signal }), { name: 'GaveUp' })
    assert.equal((await lastRun('take/stop')).result, 'interrupted')
  })

  it('a lost session is followed by another take', async () => {
    beforeTheAnswer.set('take/lost', ({ session }, nodes) => nodes.command(`/control/sessions/${session.session}/close`, {}))
    assert.deepEqual(await once('take/lost', 'k', lease => lease.attempt, { ttl, process: 'lost' }), { ran: true, result: 2 })
  })

  it('a waiter says what it waits for on standard error', async () => {
    const scope = 'take/log'
    let waiter
    const says = text => until(`a wait for ${text}`, () => new RegExp(`waiting to run k of ${scope}: .*${text}`).test(waiter.said))
    await lead(scope, async () => {
      waiter = script(`await leadership.once('${scope}', 'k', () => console.log('ran'), { ttl: ${ttl} })`)
      await says('holder')
      await candidates(scope, direct ? 1 : 2)
      await api('scopes/cordon', { scopes: [scope] })
    }, { ttl, process: 'holder' })
    await says('cordoned')
    await api('scopes/uncordon', { scopes: [scope] })
    await waiter.line('ran')
    assert.equal(await waiter.exited, 0)
  })
}
