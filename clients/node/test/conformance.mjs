// The member that `omnirelay conform` tests.
import { createInterface } from 'node:readline'
import { run } from '@omnirelay/leadership'

let current, finish

createInterface({ input: process.stdin }).on('close', () => process.exit()).on('line', line => {
  if (line === 'check') {
    console.log(current?.held() ? `yes ${current.headers['leadership-scope']} ${current.headers['leadership-fence']}` : 'no')
  } else if (line === 'finish') {
    current = undefined
    finish()
  }
})

await run(process.env.CONFORM_SCOPE, lease => new Promise(resolve => {
  current = lease
  finish = resolve
  console.log(`start ${lease.fence}`)
}), { store: process.env.CONFORM_STORE, ttl: Number(process.env.CONFORM_TTL_MS), grace: 3_600_000 })
