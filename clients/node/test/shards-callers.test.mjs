// A handover waits for a handler for as long as that runs, and only briefly for a caller that stalls or has gone.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { program } from './support.mjs'

const promises = { stalled: 'does not let a caller keep a shard', slow: 'waits for a slow handler, whatever its caller does' }

export default function () {
  for (const framework of ['node:http', 'Express', 'Fastify']) {
    for (const [kind, promise] of Object.entries(promises)) {
      it(`${framework} ${promise}`, async () => {
        const child = program('callers.mjs', framework, kind)
        assert.equal(await child.exited, 0, child.said)
      })
    }
  }
}
