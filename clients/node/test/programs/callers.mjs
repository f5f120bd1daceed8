// callers.mjs FRAMEWORK stalled|slow: gives up a shard while each handler of that kind serves a caller, who stays or has left.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { clearInterval, setInterval } from 'node:timers'
import { Shards } from '@omnirelay/leadership'
import { deferred, ttl, until } from '../support.mjs'

const [framework, kind] = process.argv.slice(2)
const { default: express } = framework === 'Express' ? await import('express') : {}

// Timers of a second take 10 ms. Those of 30 s never fire for a stalled caller, and take 20 ms for a slow handler.
const { setTimeout: realTimeout } = globalThis, scaled = { 1000: 10, 30_000: kind === 'slow' ? 20 : ttl }
globalThis.setTimeout = (call, ms, ...args) => realTimeout(call, scaled[ms] ?? ms, ...args)

const chunk = Buffer.alloc(1 << 20), keyOf = () => 'alice'
const requests = {
  complete: 'POST / HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}',
  partial: 'POST / HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{',
}
const sendFile = response => response.sendFile(process.execPath, { dotfiles: 'allow' })
requests.pipelined = requests.complete + requests.partial
function* endless() { for (;;) yield chunk }
const bodyOf = request => new Promise((resolve, reject) => request.on('data', () => {}).on('end', resolve).on('error', reject))

// Each returns a server for a handler that gets the request and the response of node:http, and then its framework's own.
const frameworks = {
  'node:http': (shards, handle) => {
    const gate = shards.middleware(keyOf)
    return createServer((request, response) => gate(request, response, () => handle(request, response)))
  },
  'Express': (shards, handle) => createServer(express().set('env', 'test').post('/', shards.middleware(keyOf),
    (request, response, next) => handle(request, response, next))),
  'Fastify': async (shards, handle) => {
    const app = (await import('fastify')).default()
    app.removeAllContentTypeParsers()
    app.addContentTypeParser('*', (request, body, done) => done()) // otherwise Fastify reads the body before the gate
    app.post('/', shards.fastify(keyOf, (request, reply) => handle(request.raw, reply.raw, reply)))
    return (await app.ready()).server
  },
}

// Handlers that wait for their caller, who sends the named request and reads nothing. `gone` resolves when the connection has closed.
const stalled = {
  'iterates over the body': ['partial', async (request, response) => { response.end(await text(request)) }],
  'reads the body in callbacks': ['partial', (request, response) => { request.on('data', () => {}).on('end', () => response.end()) }],
  'reads the body of a second request, behind a response': ['pipelined', (request, response) => {
    request.on('data', () => {}).on('end', () => response.end(Buffer.alloc(32 << 20)))
  }],
  'awaits the body or an error': ['partial', async (request, response) => { response.end(await bodyOf(request)) }],
  'awaits only the body': ['partial', request => new Promise(ended => request.resume().on('end', ended))],
  'awaits the body too late': ['partial', (request, response, _, gone) => gone.then(() => bodyOf(request)).then(() => { response.end() })],
  'gives up without a response': ['partial', (_, __, ___, gone) => gone],
  'sends a large body': ['complete', (_, response) => { response.end(Buffer.alloc(32 << 20)) }],
  'awaits a large body': ['complete', (_, response) => new Promise(sent => response.end(Buffer.alloc(32 << 20), sent))],
  'awaits its body too late': ['partial', (_, response, __, gone) => gone.then(() => new Promise(sent => response.end('late', sent)))],
  'pipes': ['complete', (_, response) => { Readable.from(endless()).pipe(response) }],
  'awaits the finish of a pipe': ['complete', (_, response) => once(Readable.from(endless()).pipe(response), 'finish')],
  'awaits a pipeline': ['complete', (_, response) => pipeline(endless(), response)],
  'awaits drain or an error': ['complete', async (_, response) => { for (;;) if (!response.write(chunk)) await once(response, 'drain') }],
  'awaits only drain': ['complete', async (_, response) => {
    for (;;) if (!response.write(chunk)) await new Promise(drained => response.once('drain', drained))
  }],
  'sends events until the close': ['complete', (_, response) => {
    const timer = setInterval(() => response.write(chunk), 100)
    response.on('close', () => clearInterval(timer)).write(chunk)
  }],
}
const stalledIn = {
  Express: {
    'parses JSON': ['partial', (request, response, next) => { express.json()(request, response, next) }],
    'sends a file': ['complete', (_, response) => { sendFile(response) }],
    'sends a file too late': ['partial', (_, response, __, gone) => gone.then(() => sendFile(response))],
  },
  Fastify: {
    'returns a stream': ['complete', async () => Readable.from(endless())],
    'returns a web stream': ['complete', async () => Readable.toWeb(Readable.from(endless()))],
    'returns a web stream too late': ['partial', (_, __, ___, gone) => gone.then(() => new globalThis.Response('late'))],
  },
}

// Handlers that are slow by themselves, until `work` resolves.
const slow = {
  'has sent nothing': ['complete', (_, response, work) => work.then(() => { response.end() })],
  'has begun its response': ['complete', (_, response, work) => response.write('a') && work.then(() => { response.end() })],
  'has begun its response, and returns no promise': ['complete', (_, response, work) => {
    response.write('a')
    void work.then(() => response.end())
  }],
  'ignores an unfinished upload, and returns no promise': ['partial', (_, response, work) => { void work.then(() => response.end()) }],
  'ignores an unfinished upload': ['partial', (_, response, work) => work.then(() => { response.end() })],
  'has answered an unfinished upload': ['partial', (_, response, work) => response.end() && work],
  'cleans up after a failed upload': ['partial', (request, response, work) =>
    bodyOf(request).catch(() => work).then(() => { response.end() })],
  'cleans up after a failed iteration': ['partial', (request, response, work) =>
    text(request).catch(() => work).then(() => { response.end() })],
  'cleans up after a failed pipeline': ['complete', (_, response, work) => pipeline(endless(), response).catch(() => work)],
}

const set = `callers-${framework.replace(':', '-')}-${kind}`, shards = new Shards(set, 1, { ttl, process: set, log() {} })

async function check(request, handle, leaves) {
  const [began, gone, work] = [deferred(), deferred(), deferred()], stop = new AbortController()
  let isLost = false
  const running = shards.run({ signal: stop.signal, drain: 0, lost: () => { isLost = true } })
  const server = await frameworks[framework](shards, (incoming, response, own) => {
    incoming.socket.once('close', () => setImmediate(gone.resolve))
    began.resolve()
    return handle(incoming, response, kind === 'slow' ? work.promise : own, gone.promise)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await until('the shard', () => shards.owns('alice'))
  const socket = connect(server.address().port, '127.0.0.1').on('error', () => {})
  socket.write(requests[request])
  await began.promise
  if (leaves) await (socket.destroy() && gone.promise)
  stop.abort()
  if (kind === 'slow') {
    for (let round = 0; round < 8; round++) await new Promise(resolve => setTimeout(resolve, 30_000))
    assert.ok(!isLost, 'the shard was closed while its handler ran')
    work.resolve()
  }
  await until('lost', () => isLost)
  await running
  socket.destroy()
  server.close()
}

for (const [name, [request, handle]] of Object.entries(kind === 'slow' ? slow : { ...stalled, ...stalledIn[framework] })) {
  for (const leaves of [false, true]) {
    console.log(`the handler ${name}, and its caller ${leaves ? 'leaves' : 'stays'}`)
    await check(request, handle, leaves)
  }
}
process.exit() // the handlers that were abandoned may have timers
