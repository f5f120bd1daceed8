// The Node.js member under test: worker.mjs MODE SCOPE TTL-SECONDS [KEY]. worker.py does the same in Python.
import { createInterface } from 'node:readline'

const { once, oncePer, run } = await import(process.env.NODE_PACKAGE)
const [mode, scope, seconds, key = 'k'] = process.argv.slice(2)
const stop = new AbortController(), options = { ttl: seconds * 1000, signal: stop.signal }
process.on('SIGTERM', () => stop.abort())
const say = (...words) => console.log(words.join(' '))

async function lead(lease) {
  say('begin', lease.fence, process.hrtime.bigint())
  for (let before; before = process.hrtime.bigint(), lease.held(); await lease.sleep(50)) say('act', lease.fence, before)
  say('end', lease.fence, 0)
}

async function job(lease) {
  say('begin', lease.fence, 0)
  const order = await new Promise(resolve => createInterface({ input: process.stdin }).once('line', resolve))
  process.stdin.destroy()
  if (order !== 'succeed') throw new Error('told to fail\n\u202e' + '\u20ac'.repeat(100)) // the cluster refuses this text as it is
  return 42
}

if (mode === 'run') {
  await run(scope, lead, options)
} else {
  const { ran, result } = await (mode === 'once' ? once(scope, key, job, options) : oncePer(scope, 1e12, job, options))
  say(ran ? `ran with result ${result}` : 'skipped')
}
