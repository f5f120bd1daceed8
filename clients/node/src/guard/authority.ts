// Which requests a guard admits, and what it tells their handlers.
import type { IncomingMessage } from 'node:http'
import { messageOf } from '../errors.js'
import { checkScopeId } from '../scope.js'
import type { Action } from './gate.js'
import type { HoldOptions } from './hold.js'
import type { Policy } from './middleware.js'
import { claimOf, Problem, problemOf } from './protocol.js'

/** Returns the scope that a request acts on, or null for a request that needs no leader. An error results in status 400. */
export type ScopeOf<R> = (request: R) => string | null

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

export function guardPolicy<R>(scopeOf: ScopeOf<R>, { enter, ...options }: Context): Policy<R> {
  return {
    ...options,
    refusal: problemOf,
    entrance(request, raw) {
      const scope = wantedScope(() => scopeOf(request))
      if (scope === null) return null
      const fence = claimOf(raw, scope)
      return async () => {
        const action = await enter(scope, fence)
        Reflect.set(raw, authority, { scope, fence, signal: action.signal })
        return action
      }
    },
  }
}

function wantedScope(scopeOf: () => string | null): string | null {
  try {
    const scope = scopeOf()
    return scope === null ? null : checkScopeId(scope) // undefined is usually a mistake, and must not open the route
  } catch (error) {
    throw new Problem('authority-invalid', 'scope', messageOf(error))
  }
}
