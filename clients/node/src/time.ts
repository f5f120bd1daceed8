import { uptime } from 'node:os'
import { Latch, type Signal } from './latch.js'

const longestTimer = 2 ** 31 - 1 // a longer timer would fire at once

let offset = -Infinity

/**
 * Returns milliseconds on a monotonic clock that includes suspended time (steady-clock).
 *
 * On Linux, performance.now() stops while the machine sleeps. The uptime goes on, but has a resolution of 10 ms.
 */
export function now(): number {
  if (process.platform !== 'linux') return performance.now()
  const booted = uptime() * 1000, running = performance.now()
  offset = Math.max(offset, booted - running)
  return running + offset
}

/**
 * Like {@link now}, but it lacks a suspension that no call of that has seen yet, and so needs no system call.
 * It must never decide whether a lease is valid, or when a caller's timeout ends.
 */
export function roughlyNow(): number {
  return offset === -Infinity ? now() : performance.now() + offset
}

/** Calls `expired` after a time of any length, and returns a function that cancels the timer. */
export function after(ms: number, expired: () => void, keepsAlive = true): () => void {
  if (ms === Infinity && !keepsAlive) return () => undefined
  let timer: NodeJS.Timeout
  const arm = (left: number): void => {
    timer = left > longestTimer ? setTimeout(arm, longestTimer, left - longestTimer) : setTimeout(expired, Math.max(left, 0))
    if (!keepsAlive && typeof timer === 'object') timer.unref() // jsdom's timers are numbers
  }
  arm(ms)
  return () => { clearTimeout(timer) }
}

/** Like {@link after}, but the timer does not keep the process alive. */
export function afterIdle(ms: number, expired: () => void): () => void {
  return after(ms, expired, false)
}

// AbortSignal.any() leaks in Node.js 20, and an eleventh listener prints a warning, so all waits share one listener.
const listeners = new WeakMap<AbortSignal, Set<() => void>>()

/** Calls `listener` when a signal is aborted, or at once if it already is. Returns a function that removes the listener. */
export function onAbort(signal: Signal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener()
  if (!signal || signal.aborted) return () => undefined
  if (signal instanceof Latch) return signal.listen(listener)
  const all = listeners.get(signal) ?? new Set()
  if (!listeners.has(signal)) {
    listeners.set(signal, all)
    signal.addEventListener('abort', () => { for (const each of all) each() }, { once: true })
  }
  all.add(listener)
  return () => all.delete(listener)
}

/** Resolves when the time has passed or any signal is aborted, and leaves no timer or listener behind. */
export function sleep(ms: number, ...signals: (Signal | undefined)[]): Promise<void> {
  return wait(ms, signals, true)
}

/** Like {@link sleep}, but it does not keep the process alive. */
export function idle(ms: number, ...signals: (Signal | undefined)[]): Promise<void> {
  return wait(ms, signals, false)
}

function wait(ms: number, signals: (Signal | undefined)[], keepsAlive: boolean): Promise<void> {
  if (signals.some(signal => signal?.aborted)) return Promise.resolve()
  return new Promise(resolve => {
    const cancels = [after(ms, wake, keepsAlive)]
    for (const signal of signals) cancels.push(onAbort(signal, wake))
    function wake(): void {
      for (const cancel of cancels) cancel()
      resolve()
    }
  })
}

/** Returns a signal that is aborted when a promise settles. The promise's rejection counts as handled. */
export function settled(promise: Promise<unknown>): Signal {
  const latch = new Latch()
  const abort = (): void => { latch.abort('settled') }
  promise.then(abort, abort)
  return latch
}

/** Calls `use` with a signal that is aborted after a time. */
export async function within<T>(ms: number, use: (signal: Signal) => Promise<T>): Promise<T> {
  const latch = new Latch()
  const cancel = after(ms, () => { latch.abort() })
  try {
    return await use(latch)
  } finally {
    cancel()
  }
}

/** Calls `use` with a signal that is aborted together with the first of several. */
export function untilAny<T>(signals: Signal[], use: (signal: Signal) => Promise<T>): Promise<T> {
  const latch = new Latch(), cancels = signals.map(signal => onAbort(signal, () => { latch.abort(signal.reason) }))
  return use(latch).finally(() => { for (const cancel of cancels) cancel() })
}

export function jitter(ms: number): number {
  return ms * (0.5 + Math.random() / 2)
}

/** Formats a duration for the API. */
export function toDuration(ms: number): string {
  return `${(ms / 1000).toFixed(3)}s`
}

/** Returns the milliseconds of a duration from the API. */
export function fromDuration(text: string): number {
  return parseFloat(text) * 1000
}

export function checkDuration(name: string, ms: unknown, least: number, most = Infinity): number {
  if (typeof ms === 'number' && ms >= least && ms <= most) return ms
  const range = most === Infinity ? `at least ${least}` : `from ${least} to ${most}`
  throw new RangeError(`invalid ${name} ${String(ms)}; use a number of milliseconds, ${range}`)
}
