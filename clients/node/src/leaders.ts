import type { Token } from './api.js'
import { isRefused } from './errors.js'
import type { Signal } from './latch.js'
import type { Nodes } from './nodes.js'

/** The leader of a scope, as others see it. */
export interface Leader {
  scope: string
  kind: string
  member: string
  /** The name of the leader's process. */
  process: string
  fence: number
  term: number
  /** The address that the leader published, or an empty string. */
  address: string
  /** The labels of the scope. */
  labels: Record<string, string>
}

export function leaderOf({ scope, scopeKind, leaderId, process = '', fenceToken, term, address, labels }: Token): Leader {
  return { scope, kind: scopeKind, member: leaderId, process, fence: fenceToken, term, address, labels }
}

export type NamedLeader = Pick<Leader, 'member' | 'process' | 'fence'>

export function ledBy({ member, process, fence }: NamedLeader): string {
  return `led by ${[member, process].filter(Boolean).join('/')} under fence ${fence}`
}

/** Reads the leader of a scope, including every change that was acknowledged before the call. */
export async function readLeader(
  nodes: Nodes, scope: string, giveUp: Signal | undefined,
): Promise<{ leader: Leader | undefined, revision: number }> {
  const path = `/control/leaders?linearizable=true&scope=${encodeURIComponent(scope)}`
  try {
    const { tokens: [token], revision } = await nodes.insist<{ tokens: Token[], revision: number }>({ path, cancel: [giveUp] }, giveUp)
    return { leader: token && leaderOf(token), revision }
  } catch (error) {
    if (isRefused(error, 'not-found')) return { leader: undefined, revision: 0 }
    throw error
  }
}
