// Leads the scope in its argument, and prints when it gains and loses the lease. After a loss, it logs whether the machine stalled it.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { run } from '@omnirelay/leadership'

const delays = monitorEventLoopDelay({ resolution: 100 })
delays.enable()

await run(process.argv[2], async lease => {
  console.log('leading')
  while (lease.held()) await lease.sleep(1000)
  console.log('lost')
  console.error(`longest stall: ${Math.round(delays.max / 1e6)} ms; pages read from disk: ${process.resourceUsage().majorPageFault}`)
})
