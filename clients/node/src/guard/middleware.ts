import type { IncomingMessage, ServerResponse } from 'node:http'
import { aroundHandlers } from './express.js'
import { Hold, type Admission, type HoldOptions } from './hold.js'
import type { Answer } from './protocol.js'

export type Middleware<R> = (request: R, response: ServerResponse, next: (error?: unknown) => unknown) => void

/** Admits one request, or rejects with the reason not to. It can be called again after the admission has ended. */
export type Entrance = () => Promise<Admission>

/** Decides which requests run, for a guard or a set of shards. */
export interface Policy<R> extends HoldOptions {
  /** Returns null for a request that needs no admission. It throws if the request is malformed. */
  entrance(request: R, raw: IncomingMessage): Entrance | null
  /** Returns the response to a refusal, or undefined for any other error. */
  refusal(raw: IncomingMessage, error: unknown): Answer | undefined
}

/** Resolves to the hold of an admitted request, to true if it needs no admission, and to false if it was answered or closed meanwhile. */
export async function admit(
  enter: Entrance | null, request: IncomingMessage, response: ServerResponse, options: HoldOptions,
): Promise<Hold | boolean> {
  if (!enter) return true
  const admission = await enter(), { signal } = admission, isOvertaken = signal.aborted
  if (!response.closed && !response.writableEnded && !isOvertaken) return new Hold(admission, request, response, options)
  admission.end()
  if (isOvertaken) throw signal.reason
  return false
}

export function middleware<R extends IncomingMessage>(policy: Policy<R>): Middleware<R> {
  async function pass(request: R, response: ServerResponse): Promise<Hold | boolean> {
    const enter = policy.entrance(request, request), hold = await admit(enter, request, response, policy)
    if (enter && hold instanceof Hold) holdHandlers(hold, request, enter)
    return hold
  }
  return (request, response, next) => {
    pass(request, response).then(hold => {
      if (hold instanceof Hold) return hold.run(next) // in a plain server, it is the handler
      if (hold) next()
      return undefined
    }, (error: unknown) => {
      const problem = policy.refusal(request, error)
      if (!problem) next(error)
      else if (!response.headersSent) response.writeHead(problem.status, problem.headers).end(problem.body)
    }).catch((error: unknown) => { // Express catches the errors of handlers, but a plain server does not
      policy.log('a guarded handler failed', error)
      response.destroy()
    })
  }
}

function holdHandlers(hold: Hold, request: IncomingMessage, enter: Entrance): void {
  aroundHandlers(request, (handler, next) => {
    if (!hold.released) return hold.run(handler)
    // A timeout has answered before this handler's turn, so the handler needs an admission of its own.
    return enter().then(async ({ end }) => {
      try {
        await handler()
      } finally {
        end()
      }
    }).catch(next)
  })
}
