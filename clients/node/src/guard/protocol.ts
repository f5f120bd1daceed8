import type { IncomingMessage } from 'node:http'
import { GuardNotReady, StaleToken } from '../errors.js'
import { isScopeId } from '../scope.js'

// The headers and refusals are those of the Go guard, adapters/fence.

const problems = {
  'stale-token': { status: 409, title: 'The leader was replaced' },
  'authority-missing': { status: 428, title: 'Only a leader may do this' },
  'authority-invalid': { status: 400, title: 'The authority is malformed' },
  'scope-mismatch': { status: 403, title: 'The caller leads another scope' },
  'guard-not-ready': { status: 503, title: 'The guard is not ready' },
}

/** A refusal of a request's headers. */
export class Problem extends Error {
  constructor(readonly code: keyof typeof problems, readonly field: string, detail: string) {
    super(`${field}: ${detail}`)
  }
}

/** Returns the fence that a request claims for a scope. Node.js joins repeated headers with commas, which makes them invalid. */
export function claimOf(request: IncomingMessage, wanted: string): number {
  const read = (name: string, valid: (text: string) => boolean, remedy: string): string => {
    const text = String(request.headers[name] ?? '')
    if (text && !valid(text)) throw new Problem('authority-invalid', name, `invalid value "${text.slice(0, 40)}"; send ${remedy}, once`)
    return text
  }
  const number = (name: string): string =>
    read(name, text => /^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text)), 'a number from 1 to 2^53-1')
  const scope = read('leadership-scope', isScopeId, 'an id such as billing/eu'), fence = number('leadership-fence')
  number('leadership-term')
  read('leadership-leader', text => /^[\w.-]{1,128}$/.test(text), 'a member id')
  const missing = scope ? 'leadership-fence' : 'leadership-scope'
  if (!scope || !fence) throw new Problem('authority-missing', missing, 'is missing; send the headers of the leader\'s lease')
  if (scope !== wanted) throw new Problem('scope-mismatch', 'leadership-scope', `the caller leads "${scope}", not "${wanted}"`)
  return Number(fence)
}

export function pathOf(request: IncomingMessage & { originalUrl?: string }): string {
  return (request.originalUrl ?? request.url ?? '').replace(/\?.*/s, '')
}

/** The response to a request that was not admitted. */
export interface Answer {
  status: number
  headers: Record<string, string>
  body: string
}

/** Returns the response to a refusal, with its RFC 9457 document, or undefined for any other error. */
export function problemOf(request: IncomingMessage, error: unknown): Answer | undefined {
  let problem: { code: keyof typeof problems } & Record<string, unknown>
  if (error instanceof StaleToken) problem = { code: 'stale-token', scope: error.scope, fence: error.fence, required: error.required }
  else if (error instanceof GuardNotReady) problem = { code: 'guard-not-ready' }
  else if (error instanceof Problem) problem = { code: error.code, field: error.field }
  else return undefined
  const { status, title } = problems[problem.code]
  const headers = {
    'Content-Type': 'application/problem+json',
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...status === 503 && { 'Retry-After': '1' },
  }
  const type = `urn:omnirelay:problem:${problem.code}`
  return { status, headers, body: JSON.stringify({ type, title, status, detail: error.message, instance: pathOf(request), ...problem }) }
}
