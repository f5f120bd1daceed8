// abandoned.mjs DIRECTORY: a client disconnects from an async handler that goes on for longer than abandonAfter.
import { once } from 'node:events'
import { request } from 'node:http'
import { setImmediate as turn } from 'node:timers/promises'
import express from 'express'
import { Guard } from '@omnirelay/leadership'

// Timers of 30 s take 1 ms. The mock timers of node:test cannot refresh a timer.
const { setTimeout: realTimeout } = globalThis
globalThis.setTimeout = (call, ms, ...args) => realTimeout(call, ms === 30_000 ? 1 : ms, ...args)

const guard = new Guard(process.argv[2], { patience: 100 })
const successor = () => guard.do('s', 2, () => 'admitted').catch(error => error.name)
while (await guard.do('s', 1, () => false).catch(() => true)) await turn()

const server = express().post('/', guard.middleware('s'), async (_, response) => {
  client.destroy()
  await once(response, 'close')
  await new Promise(resolve => setTimeout(resolve, 10))
  console.log('after a minute', await successor())
  response.end()
  setImmediate(async () => {
    while (await successor() !== 'admitted') await turn()
    console.log('after the write admitted')
    server.close()
  })
}).listen(0, '127.0.0.1')
await once(server, 'listening')
const headers = { 'leadership-scope': 's', 'leadership-fence': '1' }
const client = request({ host: '127.0.0.1', port: server.address().port, method: 'POST', headers }).on('error', () => {}).end()
