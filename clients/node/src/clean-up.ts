// The requests that go on after their call has returned. They do not keep the process alive.
import { Latch, type Signal } from './latch.js'
import { afterIdle } from './time.js'

const pending = new Set<Latch>()

/** Calls `use` with a signal that is aborted after a time, or by {@link endCleanUps}. */
export async function cleanUp<T>(ms: number, use: (giveUp: Signal) => Promise<T>): Promise<T> {
  const latch = new Latch(), cancel = afterIdle(ms, () => { latch.abort() })
  pending.add(latch)
  try {
    return await use(latch)
  } finally {
    pending.delete(latch)
    cancel()
  }
}

/** After close(), their requests would start the child process again. */
export function endCleanUps(): void {
  for (const latch of pending) latch.abort()
}
