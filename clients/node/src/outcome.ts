import { inspect } from 'node:util'
import type { Result } from './api.js'
import { shortened } from './secrets.js'

const maxError = 128 // bytes

/** Describes a thrown value as the cluster accepts it: briefly, and without control characters. */
export function failureOf(error: unknown): Result {
  try {
    const text = (error instanceof Error ? String(error) : inspect(error)).replace(/[\p{Cc}\p{Bidi_Control}]/gu, ' ')
    return { succeeded: false, error: shortened(text, maxError) }
  } catch {
    return { succeeded: false, error: 'an error that cannot be printed' }
  }
}

const warnings = new Set<() => void>()

function warnAll(): void {
  for (const warn of warnings) warn()
}

/** Calls `warn` if the process exits before the returned function is called. No request can be sent at that point. */
export function warnOnExit(warn: () => void): () => void {
  if (warnings.add(warn).size === 1) process.on('exit', warnAll)
  return () => {
    if (warnings.delete(warn) && warnings.size === 0) process.off('exit', warnAll)
  }
}
