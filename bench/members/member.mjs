// The Node.js member of the packages and idle rows. Arguments: the entry point of the package, the scope, and the TTL in seconds.
const [entry, scope, ttl] = process.argv.slice(2)
const { run } = await import(entry)

console.log(`calls ${process.hrtime.bigint()}`)
await run(scope, async lease => {
  console.log(`acts ${process.hrtime.bigint()}`)
  await lease.sleep(3_600_000)
  console.log(`stops ${process.hrtime.bigint()}`)
}, { store: process.env.BENCH_STORE, ttl: ttl * 1000 })
