import type { IncomingMessage, ServerResponse } from 'node:http'
import { messageOf } from '../errors.js'
import { checkScopeId } from '../scope.js'
import { aroundHandlers } from './express.js'
import type { Action } from './gate.js'
import { Hold, type HoldOptions } from './hold.js'
import { claimOf, Problem, problemOf } from './protocol.js'

/** Returns the scope that a request acts on, or null for a request that needs no leader. An error results in status 400. */
export type ScopeOf<R> = (request: R) => string | null

export type Middleware<R> = (request: R, response: ServerResponse, next: (error?: unknown) => void) => void

/** The leadership under which a request was admitted. */
export interface Authority {
  scope: string
  fence: number
  /** Aborted with {@link StaleToken} when a newer leader arrives. The handler should then stop and end the response. */
  signal: AbortSignal
}

export interface Context extends HoldOptions {
  enter: (scope: string, fence: number) => Promise<Action>
}

// The ES module and the CommonJS module can both be loaded in one program, and share this key.
const authority = Symbol.for('@omnirelay/leadership.authority')

/** Returns the leadership under which a guard admitted a request. It throws if no guard did. */
export function authorityOf(request: IncomingMessage): Authority {
  const found = Reflect.get(request, authority) as Authority | undefined
  if (!found) throw new TypeError('no guard has admitted this request; put guard.middleware(scope) before its handler')
  return found
}

/** Resolves to the hold of an admitted request, to true if it needs no leader, and to false if it was answered or closed meanwhile. */
export async function admit(
  scopeOf: () => string | null, request: IncomingMessage, response: ServerResponse, context: Context,
): Promise<Hold | boolean> {
  const scope = wantedScope(scopeOf)
  if (scope === null) return true
  const fence = claimOf(request, scope), action = await context.enter(scope, fence)
  if (response.closed || response.writableEnded || action.signal.aborted) {
    action.end()
    action.signal.throwIfAborted()
    return false
  }
  Reflect.set(request, authority, { scope, fence, signal: action.signal })
  return new Hold(action, request, response, context)
}

export function middleware<R extends IncomingMessage>(scopeOf: ScopeOf<R>, context: Context): Middleware<R> {
  return (request, response, next) => {
    admit(() => scopeOf(request), request, response, context).then(hold => {
      if (hold instanceof Hold) holdHandlers(hold, request, context)
      if (hold) next()
    }, (error: unknown) => {
      const problem = problemOf(request, error)
      if (!problem) next(error)
      else if (!response.headersSent) response.writeHead(problem.status, problem.headers).end(problem.body)
    }).catch((error: unknown) => { // Express catches the errors of handlers, but a plain server does not
      context.log('a guarded handler failed', error)
      response.destroy()
    })
  }
}

function holdHandlers(hold: Hold, request: IncomingMessage, context: Context): void {
  const { scope, fence } = authorityOf(request)
  aroundHandlers(request, (handler, next) => {
    if (!hold.released) return hold.run(handler)
    // A timeout has answered before this handler's turn, so the handler needs an admission of its own.
    return context.enter(scope, fence).then(async ({ end }) => {
      try {
        await handler()
      } finally {
        end()
      }
    }).catch(next)
  })
}

function wantedScope(scopeOf: () => string | null): string | null {
  try {
    const scope = scopeOf()
    return scope === null ? null : checkScopeId(scope) // undefined is usually a mistake, and must not open the route
  } catch (error) {
    throw new Problem('authority-invalid', 'scope', messageOf(error))
  }
}
