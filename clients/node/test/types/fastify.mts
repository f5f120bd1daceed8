import fastify, { type FastifyRequest } from 'fastify'
import { authorityOf, Guard } from '@omnirelay/leadership'

const guard = new Guard('marks'), app = fastify()
app.post('/', guard.fastify('billing/eu', async (request, reply) => reply.code(201).send(authorityOf(request.raw).fence)))
app.post<{ Params: { region: string }, Reply: { url: string } }>(
  '/:region', guard.fastify(request => `billing/${request.params.region}`, request => ({ url: request.url })))

app.post<object>('/any', guard.fastify(request => request.url.slice(1), (_, reply) => { reply.code(204).send() }))

const handler = async (request: FastifyRequest<{ Body: { amount: number } }>) => request.body.amount
app.put('/', guard.fastify('billing/eu', handler))
