// The worker behind onTick in clock.js.

setInterval(() => { postMessage(null) }, 250)
