import { StaleToken } from './errors.js'

/** Receives a warning, and the error behind it if there is one. */
export type Log = (message: string, error?: unknown) => void

function toConsole(message: string, error?: unknown): void {
  if (error instanceof StaleToken) error = `(${String(error)})` // expected of a former leader, so it needs no stack
  console.error('leadership: %s', message, ...error === undefined ? [] : [error])
}

/** Returns a log that never throws, because background tasks have no caller to take the error. */
export function safeLog(log: Log = toConsole): Log {
  return (message, error) => {
    try {
      log(message, error)
    } catch {
      toConsole(message, error)
    }
  }
}
