// worker.mjs COUNT KEYS serves the set orders, as main.go describes. With the argument "recipe", it runs recipe.mjs instead.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { pathToFileURL } from 'node:url'

const installed = pathToFileURL(process.env.NODE_PACKAGE).href, { Shards } = await import(installed)
const source = readFileSync(new URL('recipe.mjs', import.meta.url), 'utf8').replace('@omnirelay/leadership', installed)
const recipe = await import(`data:text/javascript,${encodeURIComponent(source)}`)
const orders = process.argv[2] === 'recipe' ? undefined : new Shards('orders', Number(process.argv[2]))
const gate = orders?.middleware(request => decodeURIComponent(request.url))
const server = createServer((request, response) => {
  if (request.url === '/owned') response.end(JSON.stringify(JSON.parse(process.argv[3]).filter(key => (orders ?? recipe).owns(key))))
  else gate(request, response, () => response.end('node'))
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const address = `127.0.0.1:${server.address().port}`, stop = new AbortController()
console.log(`listening on ${address};`)
if (orders) {
  process.once('SIGTERM', () => stop.abort())
  await orders.run({ address, signal: stop.signal })
  console.log('drained')
  process.stdin.once('end', () => server.close()).resume()
} else {
  await recipe.serve(address)
}
