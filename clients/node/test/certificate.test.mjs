import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { lead, leader, once, run, watch } from '@omnirelay/leadership'
import { api, cluster } from './cluster.mjs'
import { start, until } from './support.mjs'

export default function () {
  it('uses clients.read only for reading, and names a cluster file without a credential', async () => {
    const directory = dirname(dirname(cluster.ca)), options = { cluster: join(directory, 'reader.json') }
    const whole = JSON.parse(readFileSync(join(directory, 'cluster.json')))
    writeFileSync(options.cluster, JSON.stringify({ ...whole, clients: { read: whole.clients.read } }))
    await lead('read/lock', async lease => assert.equal((await leader('read/lock', options)).fence, lease.fence), { ttl: 60_000 })
    const refusedByNode = /only members.*; the cluster file .*reader.json has a credential only for reading/ // only nodes know the grants
    await assert.rejects(once('read/job', 'key', () => {}, options), refusedByNode)
    await assert.rejects(lead('read/lock', () => {}, options), refusedByNode)
    await assert.rejects(run('read/service', () => {}, options), refusedByNode)
    await assert.rejects(leader('read/lock', { ...options, bearer: 'wrong' }), { code: 'unauthenticated' })
    writeFileSync(options.cluster, JSON.stringify({ ...whole, clients: { read: whole.clients.member } }))
    assert.ok((await once('read/job', 'key', () => {}, options)).ran, "a member's certificate leads under either name, as in 0.8")
    writeFileSync(options.cluster, JSON.stringify({ ...whole, clients: {} }))
    await assert.rejects(leader('read/lock', options), /no credential found in the cluster file .*reader.json/)
  })

  it('reports a refused certificate while another node is down', async () => {
    const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
    const [{ Nodes }, { Settings }] = await Promise.all(['nodes.js', 'settings.js'].map(internal))
    const nodes = new Nodes(new Settings({ endpoints: ['https://127.0.0.1:1', 'https://127.0.0.1:2'], bearer: 'token', log() {} }))
    const fail = (code, message) => nodes.failed(nodes.current, Object.assign(new Error(message), { code })).message
    assert.match(fail('ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED', 'certificate expired'), /certificate expired/)
    assert.match(fail('ECONNREFUSED', 'refused'), /certificate expired/)
    assert.match(fail('ECONNREFUSED', 'refused'), /refused/, 'the first node is down too')
    nodes.close()
  })

  it('keeps its lease and its watch while the nodes refuse a renewed certificate', async t => {
    const cwd = dirname(cluster.ca), stop = new AbortController(), logs = []
    const cert = async command => {
      const child = start('omnirelay', ['cert', ...command.split(' ')], { cwd })
      assert.equal(await child.exited, 0, child.said)
    }
    const end = file => new X509Certificate(readFileSync(join(cwd, file))).validTo
    await cert('ca dev --dir untrusted')
    await until('two certificates with the same dates', async () => {
      await Promise.all(['--dir untrusted --out refused', '--out accepted'].map(flags => cert(`issue member member-1 --force ${flags}`)))
      return end('untrusted/refused.pem') === end('accepted.pem')
    })
    await cert('issue member member-1 --out refused --valid 95s')
    t.after(() => stop.abort())
    const options = { cert: join(cwd, 'refused.pem'), key: join(cwd, 'refused-key.pem'), signal: stop.signal, log: text => logs.push(text) }
    const events = watch('refused/other', options)
    await events.next()
    const elected = events.next()
    await lead('refused/own', async lease => {
      for (const name of ['refused-key.pem', 'refused.pem']) copyFileSync(join(cwd, 'untrusted', name), join(cwd, name))
      assert.match(await until('a warning', () => logs[0]), /cannot connect with the renewed certificate.*refused.pem at /)
      await lead('refused/other', () => elected, { ttl: 60_000 })
      await events.return()
      for (const suffix of ['-key.pem', '.pem']) copyFileSync(join(cwd, `accepted${suffix}`), join(cwd, `refused${suffix}`))
      await until("the end of the nodes' warning", async () => !(await api('status')).expiringCertificates?.length)
      assert.ok(!lease.signal.aborted)
    }, { ...options, ttl: 20_000 })
    assert.equal(logs.length, 1, logs.join('\n'))
  })

  it('leaves its connections when a certificate that is due has been renewed', async t => {
    const cwd = dirname(cluster.ca), stop = new AbortController()
    const issue = async valid => {
      const child = start('omnirelay', `cert issue member member-1 --out due --force --valid ${valid}`.split(' '), { cwd })
      assert.equal(await child.exited, 0, child.said)
    }
    const warning = async () => (await api('status')).expiringCertificates?.[0]
    await issue('95s') // it is due at once
    t.after(() => stop.abort())
    const options = { cert: join(cwd, 'due.pem'), key: join(cwd, 'due-key.pem'), signal: stop.signal }
    const events = watch('renewed/never', options)
    await events.next()
    void events.next()
    await lead('renewed/lock', async lease => {
      const { expiresAt } = await warning()
      await issue('60d')
      await until('the end of the warning', async () => !await warning())
      assert.ok(Date.now() < Date.parse(expiresAt) && !lease.signal.aborted)
    }, { ...options, ttl: 20_000 })
  })
}
