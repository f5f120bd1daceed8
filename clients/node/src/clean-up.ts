// The requests that go on after their call has returned. They do not keep the process alive.
import { afterIdle } from './time.js'

const pending = new Set<AbortController>()

/** Calls `use` with a signal that is aborted after a time, or by {@link endCleanUps}. */
export async function cleanUp<T>(ms: number, use: (giveUp: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController(), cancel = afterIdle(ms, () => { controller.abort() })
  pending.add(controller)
  try {
    return await use(controller.signal)
  } finally {
    pending.delete(controller)
    cancel()
  }
}

/** After close(), their requests would start the child process again. */
export function endCleanUps(): void {
  for (const controller of pending) controller.abort()
}
