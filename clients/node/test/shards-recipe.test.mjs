// Workers that were written for release 1.0, which had no sets of shards in Node.js.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { api } from './cluster.mjs'
import { owner, owns, scopeOf } from './programs/recipe.mjs'
import { keysOf, worker } from './sets.mjs'
import { script, start, until } from './support.mjs'

export default function () {
  it('share the shards, take over from each other, and share them with a set', async t => {
    const declare = start('sh', ['-c', 'omnirelay mesh scopes declare $(seq -f shard/recipe/%04g 0 63)'])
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
    const workers = [8001, 8002].map(port => script(`
      import { owns, serve } from '${new URL('programs/recipe.mjs', import.meta.url)}'
      setInterval(() => owns('alice') && console.log('serving alice'), 100)
      await serve('127.0.0.1:${port}')`))
    t.after(() => { for (const each of workers) each.kill() })
    await until('two owners', () => ownersAre('127.0.0.1:8001', '127.0.0.1:8002'))
    workers[0].kill('SIGKILL')
    await until('the failover', () => ownersAre('127.0.0.1:8002'))
    for (const scope of keys.keys()) await workers[1].line(`owning ${scope}`)
    await workers[1].line('serving alice')

    const { shards } = worker(t, 'recipe', 64, 'new')
    const key = await until('a shard of the new worker', () => keysOf(shards).find(each => shards.owns(each)))
    assert.equal(scopeOf(key), shards.scope(shards.of(key)))
    await until('both kinds of workers', () => ownersAre('127.0.0.1:8002', 'new:80'))
  })
}
