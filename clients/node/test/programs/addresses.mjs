// Connects to a name whose first address is silent. It replaces the name server, so it needs its own process.
import assert from 'node:assert/strict'
import { promises as dns } from 'node:dns'
import { once } from 'node:events'
import { get } from 'node:https'
import { connect, createServer } from 'node:net'
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'

const { DatedAgent } = await import(new URL('certificate.js', import.meta.resolve('@omnirelay/leadership')))
const [silent, working] = ['127.0.0.2', '127.0.0.1']
dns.lookup = () => Promise.resolve([silent, working].map(address => ({ address, family: 4 })))

const server = createServer().listen(0, working)
await once(server, 'listening')
const { port } = server.address(), url = new URL(`https://node.test:${port}`)

// This listener accepts nothing. Once its queue is full, the kernel drops further attempts without an answer.
await once(new Worker(`require('node:net').createServer().listen({ host: '${silent}', port: ${port}, backlog: 1 }, () => {
  require('node:worker_threads').parentPort.postMessage('listening')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
})`, { eval: true }), 'message')
for (let queued = 0; queued < 2; queued++) await once(connect(port, silent).on('error', () => {}), 'connect')

for (const ttl of [200, 1000, 2000]) {
  const [socket] = await once(get(url, { agent: new DatedAgent({ ttl, credentials() {} }, url) }), 'socket')
  const connected = once(socket, 'connect')
  while (!socket.autoSelectFamilyAttemptedAddresses?.length) await turn()
  await delay(ttl / 4) // no request has a shorter timeout; timers fire in order, however slow the machine is
  assert.equal(socket.autoSelectFamilyAttemptedAddresses.length, 2, `the addresses tried within a timeout, at a TTL of ${ttl} ms`)
  await connected
  assert.equal(socket.remoteAddress, working)
}
process.exit()
