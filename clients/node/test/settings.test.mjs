// Changed files and variables apply to the very next call, whatever the package remembers of earlier ones.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { before, it } from 'node:test'
import { leader, once } from '@omnirelay/leadership'
import { cluster } from './cluster.mjs'
import { script, temporary, ttl } from './support.mjs'

const { Settings } = await import(new URL('settings.js', import.meta.resolve('@omnirelay/leadership')))

const issued = name => join(dirname(cluster.ca), name)
let calls = 0

// Changes a file as within one tick of its clock: the inode, the size and the time of modification stay the same.
function rewrite(path, content) {
  writeFileSync(path, content.padEnd(4096, '\n'))
  utimesSync(path, 1, 1)
}

function fileFor(name) {
  const member = { cert: issued(`${name}.pem`), key: issued(`${name}-key.pem`) }
  return JSON.stringify({ nodes: cluster.nodes, ca: cluster.ca, clients: { member } })
}

// Runs a job, and resolves to its member as the cluster sees it.
async function runner(options) {
  return (await once(`settings/${calls++}`, 'key', lease => leader(lease.scope, options), { ttl, ...options })).result.member
}

export default function () {
  before(() => {
    for (const name of ['ann', 'bob']) execFileSync('omnirelay', ['cert', 'issue', 'member', name, '--out', name], { cwd: issued('') })
  })

  it('follows a rewritten cluster file', async () => {
    const options = { cluster: join(temporary(), 'cluster.json') }
    for (const name of ['ann', 'bob', 'ann']) {
      rewrite(options.cluster, fileFor(name))
      assert.equal(await runner(options), name)
    }
    rewrite(options.cluster, '{')
    for (let call = 0; call < 2; call++) await assert.rejects(runner(options), /must be JSON/)
    rmSync(options.cluster)
    await assert.rejects(runner(options), /ENOENT/)
  })

  it('names the cluster file that points to a missing file', async () => {
    const path = join(temporary(), 'cluster.json'), whole = JSON.parse(fileFor('ann')), own = whole.clients.member
    const entries = [{ ...own, cert: 'absent' }, { ...own, key: 'absent' }, { tokenFile: 'absent' }]
    for (const change of [{ ca: 'absent' }, ...entries.flatMap(entry => [{ clients: { member: entry } }, { clients: { read: entry } }])]) {
      writeFileSync(path, JSON.stringify({ ...whole, ...change }))
      await assert.rejects(leader('settings/none', { cluster: path }), /absent.*the cluster file .*cluster\.json$/)
    }
    await assert.rejects(runner({ cluster: path, ca: cluster.ca, cert: 'absent', key: 'absent' }), /absent'$/)
  })

  it('follows a link that is swapped as in Kubernetes', async () => {
    const dir = temporary()
    symlinkSync('..data/cluster.json', join(dir, 'cluster.json'))
    for (const name of ['ann', 'bob']) {
      mkdirSync(join(dir, name))
      rewrite(join(dir, name, 'cluster.json'), fileFor(name))
      symlinkSync(name, join(dir, '..new'))
      renameSync(join(dir, '..new'), join(dir, '..data'))
      assert.equal(await runner({ cluster: dir }), name)
    }
  })

  it('resolves the paths of equal cluster files beside each of them', () => {
    const content = JSON.stringify({ nodes: cluster.nodes, ca: cluster.ca, clients: { member: { tokenFile: 'token' } } })
    for (const dir of [temporary(), temporary()]) {
      rewrite(join(dir, 'cluster.json'), content)
      rewrite(join(dir, 'token'), 'token')
      assert.equal(new Settings({ cluster: dir }).tokenFile, join(dir, 'token'))
    }
  })

  it('follows a rewritten certificate', () => {
    const dir = temporary(), options = { cert: join(dir, 'cert'), key: join(dir, 'key') }, all = []
    for (const name of ['ann', 'bob']) {
      rewrite(options.cert, readFileSync(issued(`${name}.pem`), 'utf8'))
      rewrite(options.key, readFileSync(issued(`${name}-key.pem`), 'utf8'))
      all.push(new Settings(options))
      for (const settings of all) assert.equal(settings.credentials().member, name)
    }
  })

  it('follows a rewritten token file', async () => {
    const options = { tokenFile: join(temporary(), 'token') }
    rewrite(options.tokenFile, 'one')
    const earlier = new Settings(options)
    rewrite(options.tokenFile, 'two')
    for (const settings of [earlier, new Settings(options)]) assert.equal(await settings.bearer(), 'two')
  })

  it('reads files as people save them', async () => {
    const path = join(temporary(), 'saved'), ca = readFileSync(cluster.ca, 'utf8'), other = readFileSync(issued('bob.pem'), 'utf8')
    for (const text of [`\ufeff${ca}${other}`, `${other}# a comment\n${ca}`.replaceAll('\n', ' \r\n')]) {
      writeFileSync(path, text)
      assert.equal(await leader('settings/none', { ca: path }), undefined)
    }
    writeFileSync(path, '\ufefftoken \r\n')
    assert.equal(await new Settings({ tokenFile: path }).bearer(), 'token')
  })

  it('names a refused file and the cause', () => {
    const path = join(temporary(), 'saved'), ca = readFileSync(cluster.ca, 'utf8')
    for (const [option, content, cause] of [
      ['ca', Buffer.from(`\ufeff${ca}`, 'utf16le'), 'save it as UTF-8'],
      ['ca', `${ca}\n\ufeff${ca}`, 'contains "\\ufeff"'],
      ['ca', ca.replaceAll('--', '\u2014') + ca, 'line 1 contains "\\u2014"'],
      ['ca', `  ${ca}${ca}`, 'line 1 is indented'],
      ['ca', `${ca.replaceAll('\n', '\\n')}\n${ca}`, 'line 1 has BEGIN and END on one line'],
      ['ca', `${ca.slice(0, 100)}\n${ca}`, 'line 1 is incomplete'],
      ['ca', ca.slice(28) + ca, 'is incomplete'],
      ['ca', ca + ca.slice(0, 93) + ca.slice(158), 'is incomplete'],
      ['ca', '', 'has no PEM block'],
      ['tokenFile', Buffer.from('\ufeffhunter', 'utf16le'), 'save it as UTF-8'],
      ['tokenFile', 'hunter\u200b', 'contains "\\u200b"'],
      ['tokenFile', '\'hunter\'', 'contains "\'"'],
      ['cluster', '{\u200b}', '\\u200b'],
      ['cluster', '{"nodes":\u00a0[]}', '\\u00a0'],
    ]) {
      writeFileSync(path, content)
      assert.throws(() => new Settings({ [option]: path }), ({ message }) =>
        message.includes(path) && message.includes(cause) && !message.includes('hunter'), cause)
    }
  })

  it('follows changed variables', async () => {
    const dir = temporary()
    for (const name of ['ann', 'bob']) rewrite(join(dir, name), fileFor(name))
    const child = script(`for (const name of ['ann', 'bob']) {
      Object.assign(process.env, { OMNIRELAY_CLUSTER: ${JSON.stringify(dir)} + '/' + name, OMNIRELAY_PROCESS: 'of-' + name })
      const { result } = await leadership.once('variables/' + name, 'key', lease => leadership.leader(lease.scope), { ttl: ${ttl} })
      console.log('led by', result.member, result.process)
    }`)
    for (const name of ['ann', 'bob']) assert.equal(await child.line('led by'), `${name} of-${name}`)
  })
}
