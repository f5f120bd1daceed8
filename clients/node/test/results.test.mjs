// Jobs whose results hold work that has not run.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { lead, once } from '@omnirelay/leadership'
import knex from 'knex'
import { cluster, lastRun } from './cluster.mjs'
import { ttl } from './support.mjs'

const shapes = {
  array: part => [1, part],
  mixed: part => [Promise.resolve(), part],
  object: part => ({ steps: [{ part }] }),
  set: part => new Set([part]),
  map: part => new Map([['step', part]]),
  promised: part => [Promise.resolve([part])],
}

// Has the shape of a PrismaPromise: a plain object that sends its query when it is first awaited.
function prismaQuery(send) {
  let sent
  const forward = name => (...handlers) => (sent ??= send())[name](...handlers)
  return { then: forward('then'), catch: forward('catch'), finally: forward('finally'), [Symbol.toStringTag]: 'PrismaPromise' }
}

export default function () {
  it('the queries of knex in a result run once, before the key is completed', async t => {
    const db = knex({ client: 'pg', connection: `postgres://postgres@${cluster.store.address}/postgres` }), table = 'lazy'
    t.after(() => db.destroy())
    await db.schema.createTable(table, columns => columns.text('shape'))
    for (const [shape, wrap] of Object.entries(shapes)) {
      const parts = wrap(db(table).insert({ shape })) // work that creates a promise may have started the query
      const { result } = await once('results/knex', shape, async () => parts, { ttl })
      assert.equal((await db(table).where({ shape })).length, 1, shape)
      if (shape === 'array') await Promise.all(result)
    }
    assert.equal((await db(table)).length, Object.keys(shapes).length)
    await assert.rejects(once('results/knex', 'fails', () => ({ query: db('missing').del() }), { ttl }), /does not exist/)
    assert.equal((await lastRun('results/knex')).result, 'failed')
  })

  it('a query that may have run is left alone, with a warning', async t => {
    const db = knex({ client: 'pg', connection: `postgres://postgres@${cluster.store.address}/postgres` }), table = 'awaited'
    t.after(() => db.destroy())
    await db.schema.createTable(table, columns => columns.text('shape'))
    const warnings = [], options = { ttl, log: line => line.includes('left alone') && warnings.push(line) }
    const work = (shape, wrap) => async () => {
      const query = db(table).insert({ shape })
      await query
      return wrap(query)
    }
    for (const [shape, wrap] of Object.entries(shapes)) await once('results/awaited', shape, work(shape, wrap), options)
    await lead('results/awaited', work('lock', shapes.array), options)
    const query = db(table).insert({ shape: 'started' })
    await once('results/awaited', 'started', () => [query.then(), query], options)
    assert.deepEqual((await db(table).pluck('shape')).sort(), [...Object.keys(shapes), 'lock', 'started'].sort())
    assert.equal(warnings.length, Object.keys(shapes).length + 2)
  })

  it(`queries like Prisma's run once, whether or not the work has awaited them`, async () => {
    let sent = 0
    const query = () => prismaQuery(() => delay(1).then(() => sent++)), awaited = query()
    await awaited
    await once('results/prisma', 'k', () => ({ awaited, rest: [query(), query()] }), { ttl })
    assert.equal(sent, 3)
  })

  it('generators and child processes in a result fail the run', async () => {
    for (const work of [() => shapes.object((function* () {})()), () => [spawn('true')]]) {
      await assert.rejects(once('results/lazy', 'k', work, { ttl }), TypeError)
      assert.equal((await lastRun('results/lazy')).result, 'failed')
    }
  })

  it('data and settled promises are returned as they are', async () => {
    const handled = Promise.reject(new Error('handled'))
    await handled.catch(() => {})
    let data = { then: 'later', handled, done: Promise.resolve(), out: process.stdout, get lazy() { return assert.fail() } }
    for (let depth = 0; depth < 20_000; depth++) data = [data]
    data.push(data, null, new Date())
    assert.ok((await once('results/data', 'k', () => data, { ttl })).result === data)
  })
}
