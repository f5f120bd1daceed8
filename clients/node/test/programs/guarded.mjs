// guarded.mjs express|fastify: an application of the suite in tests/guards, which describes its routes. It listens on descriptor 3.
import { once } from 'node:events'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { authorityOf, Guard } from '@omnirelay/leadership'

const guard = new Guard('marks', { patience: 200, abandonAfter: Infinity }) // no rule may depend on abandonAfter
const large = Buffer.alloc(16 << 20)

class Job {
  constructor(request) {
    [, this.style, this.action, this.scope] = request.url.split('/')
    this.request = request
    this.fence = request.headers['leadership-fence']
    this.log = `${this.scope}.log`
    this.streams = ['large', 'flood', 'stream', 'idle'].includes(this.action)
  }

  record(event) {
    appendFileSync(this.log, `${event} ${this.fence}\n`)
  }

  async write() {
    if (this.action === 'fail') throw new Error('the handler fails')
    this.record('begun')
    while (existsSync(`${this.scope}.hold${this.fence}`)) await sleep(20)
    this.record('wrote')
  }

  // Answers in the handler's place as soon as its write has begun.
  async timeOut(answer) {
    if (!this.action.endsWith('timeout')) return
    while (!existsSync(this.log) || !readFileSync(this.log, 'utf8').includes(`begun ${this.fence}`)) await sleep(20)
    answer()
  }

  async *chunks() {
    yield this.action === 'large' ? large : 'x'
    if (this.action === 'late') await this.write()
    if (this.action === 'idle') await once(authorityOf(this.request).signal, 'abort')
    while (['flood', 'stream'].includes(this.action)) yield sleep(20, large.subarray(0, this.action === 'flood' ? 1 << 20 : 1))
  }
}

async function withExpress() {
  const { default: express } = await import('express')
  const admit = guard.middleware(request => request.job.scope)
  const read = [(request, response, next) => next(request.job.record('entered')), express.raw({ type: () => true })]
  express()
    .use((request, response, next) => {
      request.job = new Job(request)
      request.job.timeOut(() => response.status(504).end())
      next()
    })
    .post('/plain/*rest', admit, read, ({ job }, response, next) => {
      if (job.action === 'late') pipeline(Readable.from(job.chunks()), response).catch(() => {})
      else if (job.streams) Readable.from(job.chunks()).pipe(response)
      else return job.write().then(() => response.end(), next)
    })
    .use(admit, read)
    .post('/async/*rest', async ({ job }, response) => {
      if (job.action === 'late') response.end()
      if (!job.streams) await job.write()
      else if (job.action === 'stream') await pipeline(job.chunks(), response)
      else for await (const chunk of job.chunks()) if (!response.write(chunk)) await once(response, 'drain')
      response.end()
    })
    .listen({ fd: 3 })
}

async function withFastify() {
  const { default: fastify } = await import('fastify')
  const app = fastify(), scopeOf = request => request.raw.job.scope
  app.addHook('onRequest', async ({ raw }, reply) => {
    raw.job = new Job(raw)
    raw.job.record('entered')
    raw.job.timeOut(() => reply.code(504).send())
  })
  app.post('/plain/*', guard.fastify(scopeOf, ({ raw: { job } }, reply) => {
    if (job.streams || job.action === 'late') reply.send(Readable.from(job.chunks()))
    else if (job.action.endsWith('timeout')) return job.write()
    else return job.write().then(() => reply.send())
  }))
  app.post('/async/*', guard.fastify(scopeOf, async ({ raw: { job } }, reply) => {
    if (job.streams) return Readable.from(job.chunks())
    if (job.action === 'late') await reply.send()
    await job.write()
  }))
  await app.ready()
  app.server.listen({ fd: 3 })
}

await { express: withExpress, fastify: withFastify }[process.argv[2]]()
