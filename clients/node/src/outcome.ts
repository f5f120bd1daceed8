import { inspect } from 'node:util'
import { messageOf, NotRecorded } from './errors.js'
import { shortened } from './secrets.js'
import { within } from './time.js'
import type { Elected, Turn } from './turn.js'

const successWithin = 60_000, failureWithin = 5000
const maxError = 128 // bytes

export async function recordSuccess(turn: Turn, elected: Elected): Promise<void> {
  // A long lease is meant to outlast an outage of the store.
  const patience = Math.max(successWithin, turn.caller.settings.store ? elected.session.ttl : 0)
  try {
    await within(patience, giveUp => record(turn, elected, { succeeded: true }, giveUp))
  } catch (cause) {
    throw new NotRecorded(`the work of ${turn.scope} succeeded, but was not recorded and may run again: ${messageOf(cause)}`, { cause })
  }
}

/** If this fails, the run counts as interrupted, which also lets the key run again. */
export async function recordFailure(turn: Turn, elected: Elected, error: unknown): Promise<void> {
  await within(failureWithin, giveUp => record(turn, elected, { succeeded: false, error: describe(error) }, giveUp)).catch(() => undefined)
}

function record({ caller }: Turn, { leadership }: Elected, outcome: object, giveUp: AbortSignal): Promise<void> {
  return caller.record({ ...leadership.claim, ...outcome }, giveUp)
}

// Returns a thrown value as text that the cluster accepts: short, and without control characters.
function describe(error: unknown): string {
  const text = (error instanceof Error ? String(error) : inspect(error)).replace(/[\p{Cc}\p{Bidi_Control}]/gu, ' ')
  return shortened(text, maxError)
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
