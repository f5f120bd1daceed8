// Like jobs.mjs, with etcd's Node.js client: a lock, and a key that records the job. Arguments: a server, and the directory of
// the package etcd3.
const { createInterface } = require('node:readline')
const [hosts, directory] = process.argv.slice(2)
const { Etcd3 } = require(directory)

const client = new Etcd3({ hosts })

function run(name) {
  return client.lock(name).do(async () => {
    if (await client.get(`done/${name}`).exists()) return false
    await client.put(`done/${name}`).value('')
    return true
  })
}

createInterface({ input: process.stdin }).on('close', () => client.close()).on('line', async line => {
  const [prefix, count, atOnce] = line.split(' ')
  let started = 0
  let ran = 0
  await Promise.all(Array.from({ length: Number(atOnce) }, async () => {
    while (started < Number(count)) if (await run(`${prefix}-${started++}`)) ran++
  }))
  console.log(String(ran))
})
