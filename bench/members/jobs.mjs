// Runs empty jobs. For each line "PREFIX COUNT AT_ONCE" of its input, it prints how many ran. The argument is the entry
// point of the package.
import { createInterface } from 'node:readline'

const { once } = await import(process.argv[2])

for await (const line of createInterface({ input: process.stdin })) {
  const [prefix, count, atOnce] = line.split(' ')
  let started = 0
  let ran = 0
  await Promise.all(Array.from({ length: Number(atOnce) }, async () => {
    while (started < Number(count)) {
      await once(`${prefix}-${started++}`, 'key', async () => { ran++ }, { store: process.env.BENCH_STORE })
    }
  }))
  console.log(String(ran))
}
