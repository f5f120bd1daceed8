import { once, run } from './leadership.mjs'

const { ran } = await once('db/migrate', 'v42', async lease => console.log('migrating'))
console.log(ran ? 'migrated here' : 'already migrated')
await run('billing/eu', async lease => {
  while (lease.held()) { // check before every action
    console.log(`leading ${lease.scope} under fence ${lease.fence}`)
    await lease.sleep(1000)
  }
})
