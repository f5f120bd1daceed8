import { createHash } from 'node:crypto'
import { Refused } from '../errors.js'
import { masked } from '../secrets.js'

const maxShards = 10_000

/** Maps keys to shards and shards to scopes, as every language does. Stored data depends on that, so it never changes. */
export class Layout {
  readonly prefix: string

  constructor(readonly name: string, readonly count: number) {
    this.prefix = `shard/${checkName(name)}/`
    if (!Number.isInteger(count) || count < 1 || count > maxShards) {
      throw new RangeError(`invalid count of shards ${JSON.stringify(count)}; use a whole number from 1 to ${maxShards}`)
    }
  }

  of(key: string): number {
    if (typeof key !== 'string') throw new TypeError(`the key must be a string, but is of type ${typeof key}`)
    return Number(createHash('sha256').update(key).digest().readBigUInt64BE() * BigInt(this.count) >> 64n)
  }

  scope(shard: number): string {
    if (Number.isInteger(shard) && shard >= 0 && shard < this.count) return this.prefix + String(shard).padStart(4, '0')
    throw new RangeError(`invalid shard ${JSON.stringify(shard)}; use a whole number from 0 to ${this.count - 1}`)
  }

  scopeOf(key: string): string {
    return this.scope(this.of(key))
  }

  /** Returns the shard that a scope is, or undefined for a stray one, such as shard/orders/7. */
  shardOf(scope: string): number | undefined {
    const digits = scope.slice(this.prefix.length)
    return scope.startsWith(this.prefix) && /^\d{4}$/.test(digits) && Number(digits) < this.count ? Number(digits) : undefined
  }

  /** Returns an error if the labels of a shard state another count, because a key would then have two owners. */
  conflictWith(shard: number, { shards: label = '' }: Record<string, string>): Refused | undefined {
    const stated = /^[1-9]\d*$/.test(label) ? Number(label) : 0
    if (stated === this.count || stated <= shard || stated > maxShards) return undefined
    const remedy = 'use that count, or first stop all workers of the set and retire its shards'
    return new Refused('conflict', `${this.scope(shard)} is one of ${stated} shards, not of ${this.count}; ${remedy}`, 'count')
  }
}

function checkName(name: unknown): string {
  if (typeof name === 'string' && /^[\w.-]{1,63}$/.test(name)) return name
  const shown = masked(String(name)).slice(0, 80)
  throw new TypeError(`invalid name of a set "${shown}"; use 1 to 63 letters, digits, dots, underscores or hyphens`)
}
