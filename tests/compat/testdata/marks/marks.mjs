// Calls actions through the guard of the Node.js package, and prints "admitted" or "stale" for each.
//
// usage: marks.mjs PACKAGE DIRECTORY SCOPE=FENCE...
const [library, directory, ...pairs] = process.argv.slice(2)
const { Guard, StaleToken } = await import(library)

const guard = new Guard(directory)
for (const [scope, fence] of pairs.map(pair => pair.split('='))) {
  try {
    await guard.do(scope, Number(fence), () => console.log('admitted'))
  } catch (error) {
    if (!(error instanceof StaleToken)) throw error
    console.log('stale')
  }
}
await guard.close()
