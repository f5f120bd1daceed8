import { checkNames, type Names } from './options.js'
import { masked } from './secrets.js'

/** Selects the existing and future scopes that match all given fields. At least one field besides `priority` is required. */
export interface Scope {
  /** A single scope, such as `billing/eu`. The first campaign creates it. */
  id?: string | undefined
  /** Required together with `id` if the member's access grant names a kind. */
  kind?: string | undefined
  namespace?: string | undefined
  labels?: Readonly<Record<string, string>> | undefined
  /** From -1,000,000 to 1,000,000. The candidate with the highest priority is elected. */
  priority?: number | undefined
}

/** The id of one scope, alone or with a kind and a priority. */
export type OneScope = string | Scope & { id: string }

/** A candidacy, as the API takes it. */
export interface Stand {
  selector: Omit<Scope, 'priority'>
  priority: number | undefined
  asLock?: true
  reportsOpen?: true
}

const scopeNames: Names<Scope> = { id: true, kind: true, namespace: true, labels: true, priority: true }

export function isScopeId(id: unknown): id is string {
  return typeof id === 'string' && id.length <= 256 && /^[\w.-]+(\/[\w.-]+){0,7}$/.test(id)
}

export function checkScopeId(id: unknown): string {
  if (isScopeId(id)) return id
  throw new TypeError(`invalid scope "${masked(String(id)).slice(0, 80)}"; use up to 8 names joined by /, such as billing/eu`)
}

export function standFor(scope: string | Scope | undefined, defaultKind?: string): Stand {
  if (scope && typeof scope === 'object') checkNames('a scope', scope, scopeNames)
  const { id, kind, namespace, labels, priority }: Scope = typeof scope === 'string' ? { id: scope } : scope ?? {}
  if (typeof scope === 'string' || Object.hasOwn(scope ?? {}, 'id')) checkScopeId(id) // an unset variable must not widen the campaign
  if (!id && !kind && !namespace && Object.keys(labels ?? {}).length === 0) {
    throw new TypeError('an empty scope would select every scope; give an id such as billing/eu, a kind, a namespace or labels')
  }
  return { selector: { id, kind: kind ?? defaultKind, namespace, labels }, priority }
}
