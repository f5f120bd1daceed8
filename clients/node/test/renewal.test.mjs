import assert from 'node:assert/strict'
import { it } from 'node:test'
import { program } from './support.mjs'

const passes = scenario => async () => {
  const child = program('renewal.mjs', scenario)
  assert.equal(await child.exited, 0, child.said)
}

export default function () {
  it('keeps a connection to the next node until a short lease ends', passes('spare'))
  it('needs one further connection for any number of slow keepalives', passes('slow'))
  it('renews five times in a TTL, and has no other timer that wakes it', passes('idle'))
  it('ends a session when its lease does, although nobody asks', passes('deadline'))
  it('ends a session within one keepalive interval after a suspension', passes('suspended'))
  it('waits for an answer as long as it arrives', passes('arriving'))
  it('reads a whole snapshot although its caller is busy', passes('snapshot'))
  it('stays with a node that refuses a wait for views during a short lease', passes('unavailable'))
  it('reconnects to a single node that refuses several calls for an expired certificate', passes('expired'))
  it('keeps the base of an opening or a back-off until it is too old', passes('base'))
  it('waits less for a name server if the TTL is short', passes('lookup'))
  it('passes a silent address without a timeout, and reaches a far one', { skip: process.platform !== 'linux' }, async () => {
    const child = program('addresses.mjs')
    assert.equal(await child.exited, 0, child.said)
  })
}
