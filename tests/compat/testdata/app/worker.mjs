// Uses the Node.js package whose entry point COMPAT_MEMBER names; see main.go for the commands.
const { once, oncePer, run } = await import(process.env.COMPAT_MEMBER)

const [command, scope, ...args] = process.argv.slice(2)
const stop = new AbortController()
process.on('SIGTERM', () => stop.abort())

async function lead(lease) {
  console.log(`leading ${lease.fence}`)
  while (await lease.sleep(60_000));
}

async function job() {
  console.log('ran')
  if (args[1] !== 'succeed') throw new Error('told to fail')
}

if (command === 'run') {
  await run(scope, lead, { ttl: 3_000_000, signal: stop.signal })
} else if (command === 'once') {
  await once(scope, args[0], job, { ttl: 60_000 })
} else {
  await oncePer(scope, args[0] * 1000, job, { ttl: 60_000 })
}
