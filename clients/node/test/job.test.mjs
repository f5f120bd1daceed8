import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { PassThrough } from 'node:stream'
import { it } from 'node:test'
import * as leadership from '@omnirelay/leadership'
import { api, candidates, lastRun, proxy } from './cluster.mjs'
import { deferred, needsNodes, script, start, ttl, until } from './support.mjs'

const { once, oncePer } = leadership
const never = () => assert.fail('the work must not run')

// Begins a run that lasts until finish is called.
async function begin(scope, key, options) {
  const begun = deferred(), end = deferred()
  const call = once(scope, key, () => {
    begun.resolve()
    return end.promise
  }, { ttl, ...options })
  await Promise.race([begun.promise, call])
  return function finish() {
    end.resolve('done')
    return call
  }
}

// Resolves once a call waits. In direct mode a waiter has no session, so only its log shows that.
async function waiting(scope, options) {
  const logged = deferred(), call = once(scope, 'k', never, { ttl, log: line => / led /.test(line) && logged.resolve(), ...options })
  await Promise.race([logged.promise, call])
  return { call }
}

// Each of these stops before its end. `stop` aborts the signal of the call.
const unfinished = {
  'throws': [() => { throw new Error(`no\n\u202e${'€'.repeat(100)}`) }, /no/],
  'rejects-with-undefined': [() => Promise.reject(), error => error === undefined],
  'returns-a-generator': [() => (async function* () {})(), TypeError],
  'returns-a-child': [() => spawn('true'), TypeError],
  'returns-a-stream': [() => new PassThrough(), TypeError],
  'returns-failing-promises': [() => [1, 2].map(async () => { throw new RangeError() }), RangeError],
  'leaves-its-loop': [(lease, stop) => { while (lease.held()) stop() }, { name: 'LeaseEnded' }],
  'wakes-early': [async (lease, stop) => { await Promise.all([lease.sleep(ttl), stop()]) }, { name: 'LeaseEnded' }],
  'obeys-its-signal': [({ signal }, stop) => { while (!signal.aborted) stop() }, { name: 'LeaseEnded' }],
  'obeys-the-callers-signal': [(_, stop) => stop(), { name: 'LeaseEnded', message: /signal was aborted.*lease\.markFinished\(\)/ }],
  'throws-after-markFinished': [lease => { throw new RangeError(lease.markFinished()) }, RangeError],
}

export default function () {
  for (const [how, [work, expected]] of Object.entries(unfinished)) {
    it(`work that ${how} does not complete its key`, async () => {
      const scope = `job/${how}`, stop = new AbortController()
      const call = once(scope, 'k', async lease => work(lease, await Promise.resolve(() => stop.abort())), { ttl, signal: stop.signal })
      await assert.rejects(call, expected)
      assert.equal((await lastRun(scope)).result, 'failed')
      assert.deepEqual(await once(scope, 'k', () => 42, { ttl }), { ran: true, result: 42 })
      assert.deepEqual(await once(scope, 'k', never, { ttl }), { ran: false })
    })
  }

  it('markFinished completes the key, before or after the stop', async () => {
    for (const order of [['stop', 'mark'], ['mark', 'stop']]) {
      const stop = new AbortController(), key = order.join('-')
      const { result } = await once('job/marked', key, ({ held, markFinished }) => {
        for (const step of order) if (step === 'stop') stop.abort(); else markFinished()
        return held()
      }, { ttl, signal: stop.signal })
      assert.deepEqual([result, await once('job/marked', key, never, { ttl })], [false, { ran: false }])
    }
  })

  it('a run that cannot have seen its stop succeeds, although it has a signal', async () => {
    const options = { ttl, signal: new AbortController().signal }
    assert.equal((await once('job/unaware', 'k', () => leadership.endLease('job/unaware'), options)).ran, true)
  })

  it('work that cannot run to its end is refused before it uses an attempt', async () => {
    for (const work of [undefined, function* () {}, async function* () {}, (lease, done) => done()]) {
      await assert.rejects(once('job/refused', 'k', work, { ttl }), TypeError)
    }
    assert.equal(await lastRun('job/refused'), undefined)
  })

  it('giving up differs from a completed key', async () => {
    const scope = 'job/give-up', finish = await begin(scope, 'k'), stop = new AbortController()
    const { call } = await waiting(scope, { signal: stop.signal })
    stop.abort()
    await assert.rejects(call, { name: 'GaveUp' })
    await assert.rejects(once(scope, 'k', never, { ttl, signal: stop.signal }), { name: 'GaveUp' })
    await candidates(scope, 0)
    await finish()
  })

  it('waiters leave together, without a keepalive or an election', async () => {
    const scope = 'job/waiters', finish = await begin(scope, 'other')
    const waiters = await Promise.all(Array.from({ length: 5 }, () => waiting(scope)))
    await candidates(scope, 0) // they wait in line, behind a run that was taken
    await api('jobs/complete', { scope, key: 'k' })
    assert.deepEqual(await Promise.all(waiters.map(({ call }) => call)), Array(5).fill({ ran: false }))
    await finish()
  })

  it('a superseded period differs from a completed one', async () => {
    const scope = 'job/superseded', finish = await begin(scope, 'other')
    const early = assert.rejects(oncePer(scope, 1000, never, { ttl }), { name: 'Superseded' })
    await until('the first period to wait', async () => (await api(`jobs?scope=${scope}`)).jobs[0].keys.length === 2)
    const second = Math.floor(Date.now() / 1000)
    await until('the next period', () => Math.floor(Date.now() / 1000) > second + 1)
    const late = leadership.oncePer(scope, 1000, lease => lease.periodStart.toISOString().replace('.000', '') === lease.key, { ttl })
    await early
    await finish()
    assert.deepEqual(await late, { ran: true, result: true })
  })

  it('a waiter repeats a failed run at once, until no attempts are left', async () => {
    const attempts = [], options = { ttl, attempts: 2 }
    const outcomes = await Promise.allSettled([1, 2, 3].map(() => once('attempts', 'k', lease => {
      attempts.push(lease.attempt)
      throw new RangeError()
    }, options)))
    assert.deepEqual(attempts, [1, 2])
    assert.deepEqual(outcomes.map(({ reason }) => reason.name).sort(), ['NoAttemptsLeft', 'RangeError', 'RangeError'])
  })

  it('wait and timeout end the wait', async () => {
    const finish = await begin('impatient', 'k')
    await assert.rejects(once('impatient', 'k', never, { ttl, wait: false }), leadership.Busy)
    await assert.rejects(once('impatient', 'k', never, { ttl, timeout: 50 }), leadership.GaveUp)
    await finish()
    assert.deepEqual(await once('impatient', 'k', never, { ttl, wait: false }), { ran: false })
  })

  it('maxRunTime fails a run', async () => {
    await assert.rejects(once('slow', 'k', lease => lease.sleep(ttl), { ttl, maxRunTime: 10 }), /maxRunTime/)
    assert.equal((await lastRun('slow')).result, 'failed')
  })

  it('overdueAfter is recorded', async () => {
    await assert.rejects(async () => once('weekdays', 'k', never, { overdueAfter: 500 }), /overdueAfter/)
    await once('weekdays', 'k', () => {}, { ttl, overdueAfter: 7_200_000 })
    assert.equal((await api('jobs?linearizable=true&scope=weekdays')).jobs[0].overdueAfter, '7200s')
  })

  it('a job in a pool takes one election', async () => {
    await Promise.all(Array.from({ length: 10 }, async (_, n) => {
      await once(`pool/${n}`, 'k', () => {}, { ttl })
      assert.equal((await lastRun(`pool/${n}`)).result, 'succeeded')
      assert.equal((await api(`audit?scope=pool/${n}`)).records.filter(record => record.kind === 'ELECTED').length, 1)
    }))
  })

  it('a run that outlasts its grace is released, and its success still counts', async () => {
    const finish = await begin('stuck', 'k', { maxRunTime: 10, grace: 10, log() {} })
    await until('the release', async () => (await lastRun('stuck')).result === 'interrupted')
    assert.deepEqual(await finish(), { ran: true, result: 'done' })
    assert.equal((await lastRun('stuck')).result, 'succeeded')
  })

  it('a success that another run has overtaken is NotRecorded', async () => {
    const finish = await begin('overtaken', 'k', { maxRunTime: 10, grace: 10, log() {} })
    await once('overtaken', 'other', () => {}, { ttl })
    await assert.rejects(finish(), leadership.NotRecorded)
  })

  it('a result is recorded after an outage', needsNodes, async t => {
    const route = await proxy(t), warned = deferred()
    const finish = await begin('outage', 'k', { ...route.options, log: line => route.refuses && warned.resolve(line) })
    route.refuses = true
    route.reset()
    const call = finish()
    assert.match(await warned.promise, /no node serves this process/)
    route.refuses = false
    assert.equal((await call).ran, true)
  })

  it('process.exit interrupts a run, with a warning', async () => {
    const child = script(`await leadership.once('exits', 'k', () => process.exit(0), { ttl: 2000 })`)
    await child.line('leadership: the process exited before k of exits was recorded')
    await until('the interruption', async () => (await lastRun('exits')).result === 'interrupted')
  })

  it('a local timer that repeats a period in UTC is refused, unless it fires more often', async () => {
    const child = script(`process.env.TZ = 'Europe/London'
      const start = (scope, day, options) => {
        Date.now = () => Date.parse('2090-' + day + 'T00:00')
        return leadership.oncePer(scope, '1mo', () => {}, { ttl: 60000, ...options }).then(({ ran }) => ran, error => error.field)
      }
      const outcomes = []
      for (const day of ['03-01', '04-01', '05-01']) outcomes.push(await start('monthly-timer', day))
      for (const day of ['03-01', '03-31', '04-01', '04-02']) outcomes.push(await start('daily-timer', day))
      for (const day of ['03-01', '04-01']) outcomes.push(await start('utc-timer', day, { timeZone: 'UTC' }))
      console.log('outcomes', ...outcomes)`)
    assert.equal(await child.line('outcomes'), 'true timeZone true true false false true true false')
  })

  it('a 17th schedule is refused at once', async () => {
    const run = (months, work) => oncePer('schedules', `${months}mo`, work, { ttl })
    for (let months = 1; months <= 16; months++) await run(months, () => {})
    await assert.rejects(run(17, never), { name: 'Refused', field: 'period', message: /has 16 schedules.*jobs forget/ })
  })

  it('a period that `mesh run` has completed counts', async () => {
    const args = ['--scope', 'shared', '--once-per', '1200mo', '--time-zone', 'Asia/Kolkata', '--ttl', '1m', '--', 'true']
    const command = start('omnirelay', ['mesh', 'run', ...args])
    assert.equal(await command.exited, 0, command.said)
    assert.deepEqual(await oncePer('shared', '1200mo', never, { ttl, timeZone: 'Asia/Kolkata' }), { ran: false })
  })
}
