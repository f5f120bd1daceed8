// Uses the Node.js member of release 0.3 or later; see app.go for the commands. Never adapt it to the working tree.
//
// The command "defaults SCOPE" leads with default settings, prints "gained SCOPE", and stops when its input ends.
// COMPAT_MEMBER names the member's file, or the entry point of the package.
import { text } from 'node:stream/consumers'

const { once, oncePer, run } = await import(process.env.COMPAT_MEMBER)

const [command, scope, ...args] = process.argv.slice(2)
const stop = new AbortController()
process.on('SIGTERM', () => stop.abort())

async function lead(lease) {
  console.log(`leading ${lease.fence}`)
  while (await lease.sleep(60_000));
}

async function leadUntilInputEnds() {
  console.log(`gained ${scope}`)
  await text(process.stdin)
  stop.abort()
}

async function job() {
  console.log('ran')
  const result = args[1] === 'input' ? (await text(process.stdin)).trim() : args[1]
  if (result !== 'succeed') throw new Error('told to fail')
}

try {
  if (command === 'run') {
    await run(scope, lead, { ttl: 3_000_000, signal: stop.signal })
  } else if (command === 'defaults') {
    await run(scope, leadUntilInputEnds, { signal: stop.signal })
  } else if (command === 'once') {
    await once(scope, args[0], job, { ttl: 60_000 })
  } else {
    await oncePer(scope, args[0] * 1000, job, { ttl: 60_000 })
  }
} catch (error) {
  console.log(`error ${error.name}`)
  throw error
}
