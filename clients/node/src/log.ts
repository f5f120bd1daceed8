import { inspect } from 'node:util'
import { StaleToken } from './errors.js'
import { masked } from './secrets.js'

/** Receives a warning, and the error behind it if there is one. */
export type Log = (message: string, error?: unknown) => void

function toConsole(message: string, error?: unknown): void {
  if (error instanceof StaleToken) error = `(${String(error)})` // expected of a former leader, so it needs no stack
  console.error('leadership: %s', message, ...error === undefined ? [] : [error])
}

function withoutPassword(error: unknown): unknown {
  const text = inspect(error, { customInspect: false }), safe = masked(text)
  return safe === text ? error : Object.assign(new Error(safe.split('\n', 1)[0]), { stack: safe })
}

/** Returns a log that never throws, because background tasks have no caller to take the error. */
export function safeLog(log: Log = toConsole): Log {
  return (text, cause) => {
    const message = masked(text), error = withoutPassword(cause)
    try {
      log(message, error)
    } catch {
      toConsole(message, error)
    }
  }
}

/** Returns a log that writes only the first of the warnings that arise together, as they do for thousands of shards. */
export function inBursts(log: Log): Log {
  let count = 0
  return (message, error) => {
    if (count++ > 0) return
    queueMicrotask(() => {
      const more = count - 1
      count = 0
      log(more > 0 ? `${message} (and ${more} similar warnings)` : message, error)
    })
  }
}
