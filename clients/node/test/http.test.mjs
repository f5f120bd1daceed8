// The package's HTTP/1.1, against what nodes and proxies may send.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { dirname, join } from 'node:path'
import { json, text } from 'node:stream/consumers'
import { it } from 'node:test'
import { createSecureContext } from 'node:tls'
import { cluster } from './cluster.mjs'
import { deferred, script, until } from './support.mjs'

const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
const [{ NodeAgent }, { readJson }, { ResponseParser }] = await Promise.all(['agent.js', 'answer.js', 'response.js'].map(internal))

const ok = 'HTTP/1.1 200 OK\r\n', chunked = `${ok}Transfer-Encoding: chunked\r\n\r\n`

// Like a link, it overwrites the bytes after each read.
function parse(response, size = Infinity) {
  const parser = new ResponseParser(), bytes = Buffer.from(response), parts = []
  for (let at = 0; at < bytes.length; at += size) {
    const read = Buffer.from(bytes.subarray(at, at + size))
    parts.push(Buffer.concat(parser.read(read)))
    read.fill(0)
  }
  return { parser, body: Buffer.concat(parts).toString() }
}

// Starts a server with the node's certificate. `open` counts its connections, and `total` also the closed ones.
async function serve(t, handle, { trusted = true, host = '127.0.0.1' } = {}) {
  const [cert, key] = ['node-1.pem', 'node-1-key.pem'].map(name => readFileSync(join(dirname(cluster.ca), name)))
  const server = createServer({ cert, key, keepAliveTimeout: 0 }, handle), site = { open: 0, total: 0, server }
  server.on('connection', socket => {
    site.open++
    site.total++
    socket.on('close', () => site.open--)
  })
  await once(server.listen(0, host), 'listening')
  t.after(() => server.close().closeAllConnections())
  const context = createSecureContext(trusted ? { ca: readFileSync(cluster.ca) } : {})
  site.agent = new NodeAgent(5000, new URL(`https://${host}:${server.address().port}`), context)
  site.send = (call, signal = new AbortController().signal, bearer) => site.agent.send({ path: '/', ...call }, bearer, signal)
  return site
}

export default function () {
  it('reads a response however it is split', () => {
    const cases = [
      [`${ok}Content-Length: 5\r\n\r\n"äb"`, '"äb"', true],
      [`HTTP/1.1 100 Continue\r\n\r\n${ok}content-LENGTH:2 \r\n\r\n{}`, '{}', true],
      [`${chunked}1;a=b\r\n{\r\nA\r\n\r\n0\r\n\r\n  }\r\n0\r\nTrailer: 1\r\n\r\n`, '{\r\n0\r\n\r\n  }', true],
      [`${ok}Content-Length: 0\r\n\r\n`, '', true],
      ['HTTP/1.1 204\r\n\r\n', '', true],
      [`${ok}Connection: keep-alive\r\nConnection: Close\r\nContent-Length: 2\r\n\r\n{}`, '{}', false],
      ['HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}', '{}', false],
      [`${ok}Content-Length: 2\r\n\r\n{}${ok}`, '{}', false],
    ]
    for (const [response, expected, isReusable] of cases) {
      for (let size = 1; size <= response.length; size++) {
        const { parser, body } = parse(response, size)
        assert.deepEqual([body, parser.isDone, parser.isReusable], [expected, true, isReusable], `${response} in parts of ${size}`)
      }
    }
    assert.equal(parse(`${ok}X-Retry-After: 1\r\nRetry-After: 2\r\n\r\n`).parser.head.header('retry-after'), '2')
  })

  it('lets the end of the connection complete only a body without a length', () => {
    const cases = [[`${ok}\r\n{}`, true], [`${ok}Content-Length: 3\r\n\r\n{}`, false], [`${chunked}2\r\n{}\r\n`, false]]
    for (const [response, isDone] of cases) {
      const { parser, body } = parse(response)
      parser.end()
      assert.deepEqual([body, parser.isDone, parser.isReusable], ['{}', isDone, false], response)
    }
  })

  it('refuses a response whose length is unclear, or that is not HTTP', () => {
    const lengths = ['-1', '', '1e3', '2\r\nContent-Length: 3', '2\r\nTransfer-Encoding: chunked']
    const others = ['SSH-2.0\r\n\r\n', `${ok}Transfer-Encoding: gzip\r\n\r\n`, `${chunked}x\r\n`, `${chunked}1\r\nab\r\n`]
    for (const response of [...lengths.map(length => `${ok}Content-Length: ${length}\r\n\r\n`), ...others]) {
      assert.throws(() => parse(response), /the answer/, response)
    }
    for (const start of [ok, chunked]) assert.throws(() => parse(start + '0'.repeat(20_000), 1000), /more than 16 KiB/)
  })

  it('sends requests that a server understands, on one connection', async t => {
    const site = await serve(t, async (request, response) => {
      const { method, url, headers: { authorization, host, 'last-event-id': id } } = request
      response.end(JSON.stringify({ method, url, authorization, host, id, body: method === 'POST' ? await json(request) : undefined }))
    })
    const host = `127.0.0.1:${site.server.address().port}`
    for (const body of [{ small: 'ä' }, { large: '€'.repeat(200_000) }, { small: 'again' }]) {
      assert.deepEqual(await readJson(await site.send({ body })), { method: 'POST', url: '/', host, body })
    }
    const answer = await site.send({ path: '/a?b=c', headers: { 'Last-Event-ID': '1.2' } }, undefined, 'token')
    assert.deepEqual(await readJson(answer), { method: 'GET', url: '/a?b=c', authorization: 'Bearer token', host, id: '1.2' })
    assert.throws(() => site.send({}, undefined, 'two\r\nlines'), { code: 'ERR_INVALID_CHAR' })
    assert.equal(site.total, 1)
    site.agent.retire()
    await until('the end of the connection', () => site.open === 0)
  })

  it('sends nothing to a server with an unknown CA, or with a certificate for another address', async t => {
    await assert.rejects((await serve(t, assert.fail, { trusted: false })).send({}), /certificate/)
    if (process.platform !== 'linux') return
    await assert.rejects((await serve(t, assert.fail, { host: '127.0.0.2' })).send({}), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
  })

  it('verifies a node in spite of NODE_TLS_REJECT_UNAUTHORIZED=0', async t => {
    const cases = [['127.0.0.1', undefined, /unable to verify|self.signed/], ['127.0.0.2', cluster.ca, /altnames/]]
    for (const [host, ca, reason] of cases.slice(0, process.platform === 'linux' ? 2 : 1)) {
      const { server } = await serve(t, (_, response) => response.end('{}'), { host })
      const options = JSON.stringify({ endpoints: [`https://${host}:${server.address().port}`], ca, bearer: 'secret' })
      const child = script(`process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0'
        const say = outcome => console.log('outcome', String(outcome))
        await leadership.leader('a', { ...${options}, log: say }).then(say, say)`)
      assert.match(await child.line('outcome'), reason)
      child.kill()
    }
  })

  it('connects again after a server has closed an idle connection, or has written to it', async t => {
    const sockets = [], site = await serve(t, (request, response) => sockets.push(request.socket) && response.end('{}'))
    for (const spoil of [socket => socket.end(), socket => socket.write('HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n'), undefined]) {
      assert.deepEqual(await readJson(await site.send({})), {})
      spoil?.(sockets.at(-1))
      await until('the end of the connection', () => !spoil || site.open === 0)
    }
    assert.equal(site.total, 3)
  })

  it('closes the connection of a response that is aborted, dropped or cut short', async t => {
    let latest
    const site = await serve(t, (request, response) => { if (request.url === '/') (latest = response).write('{') })
    const early = new AbortController(), late = new AbortController(), unanswered = site.send({ path: '/silent' }, early.signal)
    await once(site.server, 'request')
    early.abort()
    await assert.rejects(unanswered, /aborted/)
    const begun = await site.send({}, late.signal)
    late.abort()
    await assert.rejects(readJson(begun), /aborted/)
    const dropped = await site.send({})
    dropped.body.destroy()
    const cut = await site.send({})
    latest.socket.end()
    await assert.rejects(readJson(cut), /closed before the answer was complete/)
    await until('the end of the connections', () => site.open === 0)
  })

  it('reads a stream no faster than its caller does', async t => {
    const part = 'x'.repeat(1 << 20), written = deferred()
    const site = await serve(t, (_, response) => written.resolve(response.end(part.repeat(4))))
    const { body } = await site.send({})
    await written.promise
    await until('a full buffer', () => body.readableLength >= body.readableHighWaterMark)
    for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate)
    assert.ok(body.readableLength < part.length, `${body.readableLength} bytes`)
    assert.equal((await text(body)).length, 4 * part.length)
  })
}
