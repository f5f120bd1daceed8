// Leads the scope in its argument, and prints when it gains and loses the lease.
import { run } from '@omnirelay/leadership'

await run(process.argv[2], async lease => {
  console.log('leading')
  while (lease.held()) await lease.sleep(1000)
  console.log('lost')
})
