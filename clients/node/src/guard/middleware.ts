import type { IncomingMessage, ServerResponse } from 'node:http'
import { messageOf } from '../errors.js'
import type { Log } from '../log.js'
import { checkScopeId } from '../scope.js'
import { onAbort } from '../time.js'
import type { Action } from './gate.js'
import { claimOf, pathOf, Problem, sendProblem } from './protocol.js'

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

interface Context {
  enter: (scope: string, fence: number) => Promise<Action>
  abandonAfter: number
  log: Log
}

// The ES module and the CommonJS module can both be loaded in one program, and share this key.
const authority = Symbol.for('@omnirelay/leadership.authority')

/** Returns the leadership under which a guard admitted a request. It throws if no guard did. */
export function authorityOf(request: IncomingMessage): Authority {
  const found = Reflect.get(request, authority) as Authority | undefined
  if (!found) throw new TypeError('no guard has admitted this request; put guard.middleware(scope) before its handler')
  return found
}

export function middleware<R extends IncomingMessage>(scopeOf: ScopeOf<R>, context: Context): Middleware<R> {
  const admit = async (request: R, response: ServerResponse): Promise<boolean> => {
    const scope = wantedScope(scopeOf, request)
    if (scope === null) return true
    const fence = claimOf(request, scope), action = await context.enter(scope, fence)
    if (response.closed || response.writableEnded || action.signal.aborted) {
      action.end()
      action.signal.throwIfAborted()
      return false
    }
    Reflect.set(request, authority, { scope, fence, signal: action.signal })
    holdUntilEnd(action, request, response, context)
    return true
  }
  return (request, response, next) => {
    admit(request, response).then(admitted => { if (admitted) next() }, (error: unknown) => {
      if (!sendProblem(request, response, error)) next(error)
    }).catch((error: unknown) => { // Express catches the errors of handlers, but a plain server does not
      context.log('a guarded handler failed', error)
      response.destroy()
    })
  }
}

function wantedScope<R>(scopeOf: ScopeOf<R>, request: R): string | null {
  try {
    const scope = scopeOf(request)
    return scope === null ? null : checkScopeId(scope) // undefined is usually a mistake, and must not open the route
  } catch (error) {
    throw new Problem('authority-invalid', 'scope', messageOf(error))
  }
}

// A handler goes on when its client disconnects, so the response's events do not say that it is done. Its call of end does.
function holdUntilEnd(action: Action, request: IncomingMessage, response: ServerResponse, { abandonAfter, log }: Context): void {
  let ended = false, timer: NodeJS.Timeout | undefined
  for (const name of ['end', 'destroy'] as const) {
    const original = response[name].bind(response) as (...args: unknown[]) => ServerResponse
    response[name] = (...args: unknown[]) => {
      ended = true
      clearTimeout(timer)
      queueMicrotask(action.end)
      return original(...args)
    }
  }
  response.once('close', () => {
    if (ended || abandonAfter >= 2 ** 31) return
    timer = setTimeout(() => {
      log(`the handler of ${pathOf(request)} never ended its response; the guard no longer waits for it`)
      action.end()
    }, abandonAfter).unref()
  })
  // A former leader that was paused in the middle of its upload must not block its successor.
  onAbort(action.signal, () => { if (!request.complete) request.destroy() })
}
