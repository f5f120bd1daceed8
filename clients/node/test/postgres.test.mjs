import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, it } from 'node:test'
import pg from 'pg'
import { lead } from '@omnirelay/leadership'
import { cluster } from './cluster.mjs'
import { deferred, printed, ttl, until } from './support.mjs'

const { fenced } = await import(`data:text/javascript,${encodeURIComponent(printed('docs/build/node.md', 'function fenced'))}`)

export default function () {
  const url = `postgres://postgres@${cluster.store.address}`, pool = new pg.Pool({ connectionString: `${url}/app` })
  const insert = (client, { scope, fence }) => client.query('INSERT INTO entry (scope, fence) VALUES ($1, $2)', [scope, fence])
  const write = lease => fenced(pool, lease, client => insert(client, lease))
  const entries = async scope => (await pool.query('SELECT fence FROM entry WHERE scope = $1 ORDER BY id', [scope])).rows.map(r => +r.fence)

  before(async () => {
    const admin = new pg.Pool({ connectionString: `${url}/postgres` })
    await admin.query('CREATE DATABASE app').finally(() => admin.end())
    await pool.query(execFileSync('omnirelay', ['guard', 'sql'], { encoding: 'utf8' }))
    await pool.query('CREATE TABLE entry (id serial, scope text, fence bigint)')
  })
  after(() => pool.end())

  it('refuses a former leader', async () => {
    const writeAsLeader = () => lead('sql', lease => write(lease).then(() => lease), { ttl })
    const former = await writeAsLeader(), current = await writeAsLeader()
    await assert.rejects(write(former), { code: 'LD003' })
    await write({ scope: 'sql', fence: 2 ** 53 - 1 })
    assert.deepEqual(await entries('sql'), [former.fence, current.fence, 2 ** 53 - 1])
  })

  it('rolls back after an error, also one that the effect has swallowed', async () => {
    const lease = { scope: 'failing', fence: 1 }
    await assert.rejects(fenced(pool, lease, client => insert(client, lease).then(() => client.query('nonsense'))), { code: '42601' })
    await assert.rejects(fenced(pool, lease, client => client.query('nonsense').catch(() => {})), /rolled back/)
    assert.deepEqual(await entries('failing'), [])
  })

  it('makes a successor wait for a paused leader, and survives the termination of that leader\'s session', async () => {
    const old = { scope: 'paused', fence: 1 }, paused = deferred()
    await write(old)
    const former = assert.rejects(fenced(pool, old, async client => {
      const ended = new Promise(resolve => client.once('end', resolve))
      await client.query('SET LOCAL idle_in_transaction_session_timeout = 0')
      paused.resolve(client.processID)
      await ended
      await insert(client, old)
    }))
    const pid = await paused.promise, successor = write({ scope: 'paused', fence: 2 })
    const waiting = 'SELECT pg_terminate_backend($1) FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))'
    await until('the successor to wait', async () => (await pool.query(waiting, [pid])).rowCount > 0)
    await Promise.all([former, successor])
    assert.deepEqual(await entries('paused'), [1, 2])
  })
}
