// Uses today's Node.js package, on nodes of a release. The arguments are its entry point and the nodes' protocol.
import assert from 'node:assert/strict'

const { Client } = await import(process.argv[2])
const client = new Client({ ttl: 10_000 }), never = () => assert.fail('the work must not run')

// A node before 0.4 refuses the process name, the schedule and the longest run time, and cannot wait for a view or a key.
assert.deepEqual(await client.oncePer('js/job', '1200mo', () => 42, { maxRunTime: 60_000 }), { ran: true, result: 42 })
await client.lead('js/job', async ({ fence }) => {
  assert.equal((await client.leader('js/job')).fence, fence)
  assert.deepEqual(await client.oncePer('js/job', '1200mo', never), { ran: false })
  await assert.rejects(client.lead('js/job', never, { wait: false }), { name: 'Busy' })
})

const limited = () => client.once('js/limited', 'k', () => { throw new RangeError('told to fail') }, { attempts: 1 })
if (Number(process.argv[3]) < 5) {
  await assert.rejects(limited(), { name: 'Refused', code: 'unsupported' })
} else {
  await assert.rejects(limited(), RangeError)
  await assert.rejects(limited(), { name: 'NoAttemptsLeft' })
}

const stop = new AbortController()
let successor
await client.lead('js/run', async () => {
  for await (const { kind } of client.watch('js/run')) if (kind === 'SNAPSHOT') break
  successor = client.run('js/run', () => stop.abort(), { signal: stop.signal })
  await assert.rejects(client.lead('js/run', never, { timeout: 500 }), { name: 'GaveUp' })
})
await successor
assert.ok(stop.signal.aborted)
