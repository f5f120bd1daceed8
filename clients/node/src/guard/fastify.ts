import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Hold } from './hold.js'
import { admit, type Policy } from './middleware.js'

/** The part of Fastify's request that the package uses. */
export interface RawRequest {
  raw: IncomingMessage
}

/** The part of Fastify's reply that the package uses. */
export interface RawReply {
  raw: ServerResponse
}

interface Reply extends RawReply {
  code: (status: number) => Reply
  headers: (values: Record<string, string>) => Reply
  send: (body: Buffer) => Reply
  then: (fulfilled: () => void) => void
}

/** Wraps the handler itself, because no hook of Fastify is called when a handler returns after a timeout or a disconnect. */
export function fastifyHandler(
  policy: Policy<RawRequest>, handler: (request: RawRequest, reply: RawReply) => unknown,
): (request: RawRequest, reply: Reply) => Promise<unknown> {
  return async function (this: unknown, request, reply) {
    let hold: Hold | boolean
    try {
      hold = await admit(policy.entrance(request, request.raw), request.raw, reply.raw, policy)
    } catch (error) {
      const problem = policy.refusal(request.raw, error)
      if (!problem) throw error
      return reply.code(problem.status).headers(problem.headers).send(Buffer.from(problem.body))
    }
    if (hold === false) return undefined
    const call = (): Promise<unknown> | undefined => {
      const result = handler.call(this, request, reply)
      return result === undefined ? undefined : Promise.resolve(result)
    }
    return (hold === true ? call() : run(hold, call, reply)) ?? reply // a handler that returns nothing sends its reply itself
  }
}

function run(hold: Hold, call: () => unknown, reply: Reply): unknown {
  // After a disconnect, Fastify's own `await reply` ends too early or never, depending on its version.
  reply.then = fulfilled => { void hold.awaitResponse().then(fulfilled) }
  const send = reply.send.bind(reply)
  reply.send = body => {
    hold.sent() // after a disconnect, Fastify drops a web stream without ending the response
    return send(body)
  }
  const result = hold.run(call)
  if (!(result instanceof Promise)) return result
  return result.then((payload: unknown) => {
    if (payload === undefined) hold.returned()
    return payload
  })
}
