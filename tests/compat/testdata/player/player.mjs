// Makes the calls that TestFaults orders, with the package in COMPAT_MEMBER. player.go describes the input and output.
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'

const leadership = await import(process.env.COMPAT_MEMBER)

const report = (order, event) => console.log(`${order.ID} ${Date.now() / 1000} ${event.replaceAll('\n', ' ')}`)

function sleep(order, lease, signal) {
  if (order.Deaf) return delay(order.Work * 1000, true)
  return order.Quiet === 'own' ? delay(order.Work * 1000, true, { signal }).catch(() => false) : lease.sleep(order.Work * 1000)
}

async function work(order, lease, signal) {
  report(order, 'began')
  const result = !await sleep(order, lease, signal) ? 'stopped' : order.Fail ? 'failed' : 'succeeded'
  report(order, `ended ${result}`)
  if (order.Finish) lease.markFinished()
  if (result !== 'succeeded' && !order.Quiet) throw new Error(`the work ${result}`)
}

async function ownShard(order, { store, member }) {
  const set = new leadership.Shards(order.Scope, 1, { store, member }), stop = new AbortController()
  const workIn = stage => delay(stage === order.Shard ? order.Work * 1000 : 0)
  const serve = async () => {
    while (!set.owns('key')) await delay(50)
    await set.serving('key', () => {
      report(order, 'cancelled')
      stop.abort()
      return workIn('call')
    })
  }
  await Promise.all([serve(), set.run({
    gained: () => report(order, 'began'),
    lost: () => workIn('lost').then(() => report(order, 'ended succeeded')),
    signal: stop.signal,
  })])
  return 'ran'
}

async function call(order, signal) {
  const options = { signal, store: process.env.OMNIRELAY_STORE || undefined, member: 'caller', wait: !order.NoWait, timeout: Math.ceil(order.Timeout * 1000) || undefined }
  if (order.TTL) options.ttl = order.TTL * 1000
  if (order.Shard) return ownShard(order, options)
  const run = lease => work(order, lease, signal)
  if (!order.Key) return leadership.lead(order.Scope, run, options).then(() => 'ran')
  const { ran } = await leadership.once(order.Scope, order.Key, run, { ...options, attempts: order.Attempts || undefined })
  return ran ? 'ran' : 'skipped'
}

async function perform(order) {
  report(order, 'called')
  const stop = new AbortController()
  const timer = order.Cancel && setTimeout(() => {
    report(order, 'cancelled')
    stop.abort()
  }, order.Cancel * 1000)
  const outcome = await call(order, stop.signal).catch(error => (error.name === 'NoAttemptsLeft' ? 'exhausted' : String(error)))
  clearTimeout(timer)
  report(order, `returned ${outcome}`)
  if (order.Exit) process.exit(0)
}

createInterface({ input: process.stdin }).on('close', () => process.exit(0)).on('line', async line => {
  for (const order of JSON.parse(line)) await perform(order)
})
