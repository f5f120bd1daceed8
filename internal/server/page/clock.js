// When things run, and the server's time.

// In a hidden tab, browsers run the page's repeating timers as rarely as once a minute. They do not slow a worker's.
const ticker = new Worker('ticker.js')

/**
 * onTick runs f four times a second, also in a hidden tab.
 * @param {() => void} f
 */
export function onTick(f) {
  ticker.addEventListener('message', f)
}

/**
 * @param {(run: () => void) => void} schedule
 * @param {() => void} f
 */
function coalesced(schedule, f) {
  let waits = false
  return () => {
    if (waits) return
    waits = true
    schedule(() => { waits = false; f() })
  }
}

/**
 * later returns a function that runs f once, some time after the first of many calls.
 * @type {(delayMs: number, f: () => void) => () => void}
 */
export const later = (delayMs, f) => coalesced(run => setTimeout(run, delayMs), f)

/**
 * onFrame returns a function that runs f once with the next frame. A hidden page has no frames.
 * @type {(f: () => void) => () => void}
 */
export const onFrame = f => coalesced(run => requestAnimationFrame(run), f)

let skewMs = 0 // by which the server's clock is ahead of the browser's

/** @param {string} time */
export function setServerTime(time) {
  skewMs = Date.parse(time) - Date.now()
}

export const serverNow = () => Date.now() + skewMs
