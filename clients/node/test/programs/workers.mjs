// workers.mjs SCOPE: three workers of cluster mode migrate once, and campaign. A line "disconnect PID" retires a worker.
import cluster from 'node:cluster'
import { createInterface } from 'node:readline'
import { once, run } from '@omnirelay/leadership'

const scope = process.argv[2], ttl = 3_600_000

if (cluster.isPrimary) {
  const workers = [1, 2, 3].map(() => cluster.fork())
  cluster.on('exit', (worker, code) => console.log(`exited ${worker.process.pid} ${code}`))
  createInterface({ input: process.stdin }).on('line', line => workers.find(w => line === `disconnect ${w.process.pid}`).disconnect())
} else {
  const stop = new AbortController()
  cluster.worker.once('disconnect', () => stop.abort())
  console.log(`migrated ${(await once(`${scope}/migrate`, 'k', () => {}, { ttl })).ran}`)
  await run(scope, lease => {
    console.log(`leading ${process.pid}`)
    return lease.sleep(ttl)
  }, { ttl, signal: stop.signal })
}
