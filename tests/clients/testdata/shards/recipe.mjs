// The worker of docs/build/shards.md in release 1.0. Do not change it.
import { createHash } from 'node:crypto'
import { leader, run } from '@omnirelay/leadership'

const leases = new Map()

export function scopeOf(key, count = 64) {
  const hashed = createHash('sha256').update(key).digest().readBigUInt64BE()
  return `shard/orders/${String(hashed * BigInt(count) >> 64n).padStart(4, '0')}`
}

export const serve = address => run({ kind: 'shard', namespace: 'orders' }, async lease => {
  console.log(`owning ${lease.scope}`) // load its state here
  leases.set(lease.scope, lease)
  while (lease.held()) await lease.sleep(1000)
}, { address })

export const owns = key => leases.get(scopeOf(key))?.held() ?? false
export const owner = async key => (await leader(scopeOf(key)))?.address
