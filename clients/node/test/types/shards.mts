import { createServer } from 'node:http'
import express, { type Request } from 'express'
import fastify from 'fastify'
import { Shards } from '@omnirelay/leadership'

const orders = new Shards('orders', 64, { ttl: 10_000 }), gate = orders.middleware(request => request.url ?? null)
createServer((request, response) => gate(request, response, async () => response.end(orders.leaseOf(request).scope)))
express().post('/:id', orders.middleware<Request<{ id: string }>>(request => request.params.id), (_, response) => { response.end() })
fastify().post<{ Params: { id: string } }>(
  '/:id', orders.fastify(request => request.params.id, request => orders.leaseOf(request.raw).fence))

export const fence: number = await orders.serving('alice', async lease => lease.fence)
// @ts-expect-error: a key may have no owner
export const address: string = (await orders.owner('alice')).address
await orders.run({ gained: (shard, lease) => orders.scope(shard) === lease.scope, drain: 5000 })
