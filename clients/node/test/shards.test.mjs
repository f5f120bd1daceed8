// The manual's recipe for shards, as it is printed.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { api } from './cluster.mjs'
import { printed, script, start, until } from './support.mjs'

const page = 'docs/build/shards.md', source = printed(page, 'function scopeOf')
const read = path => readFileSync(join(process.env.CHECKOUT, path), 'utf8')
const resolved = source.replace('@omnirelay/leadership', import.meta.resolve('@omnirelay/leadership'))
const { owner, owns, scopeOf } = await import(`data:text/javascript,${encodeURIComponent(resolved)}`)

export default function () {
  it('gives keys the same shards as Go', () => {
    for (const { key, count, scope } of JSON.parse(read('adapters/shards/testdata/keys.json'))) assert.equal(scopeOf(key, count), scope)
  })

  it('lets workers share the shards and take over', async t => {
    const declare = start('sh', ['-c', read(page).match(/^omnirelay .*\$\(seq .*/m)[0]])
    assert.equal(await declare.exited, 0, declare.said)
    const keys = new Map(Array.from({ length: 1000 }, (_, n) => [scopeOf(String(n)), String(n)]))
    assert.equal(keys.size, 64)
    async function ownersAre(...addresses) {
      const tokens = (await api('leaders')).tokens.filter(token => keys.has(token.scope))
      const samples = new Map(tokens.map(token => [token.address, keys.get(token.scope)]))
      for (const address of addresses) if (!samples.has(address) || await owner(samples.get(address)) !== address) return false
      return samples.size === addresses.length
    }

    assert.equal(await owner('alice'), undefined)
    assert.equal(owns('alice'), false)
    const handler = `setInterval(() => owns('alice') && console.log('serving alice'), 100)\n`
    const workers = [8001, 8002].map(port => script(`${source}${handler}await serve('127.0.0.1:${port}')`))
    t.after(() => {
      for (const worker of workers) worker.kill()
      return api('scopes/retire', { scopes: [...keys.keys()] })
    })
    await until('two owners', () => ownersAre('127.0.0.1:8001', '127.0.0.1:8002'))
    workers[0].kill('SIGKILL')
    await until('the failover', () => ownersAre('127.0.0.1:8002'))
    for (const scope of keys.keys()) await workers[1].line(`owning ${scope}`)
    await workers[1].line('serving alice')
  })
}
