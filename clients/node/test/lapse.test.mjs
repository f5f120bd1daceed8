// How the audit trail records work that stops because its lease was not renewed.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { api, lastRun } from './cluster.mjs'
import { script, ttl, until } from './support.mjs'

const calls = {
  run: `run(scope, work, { ttl: ${ttl}, signal: stop.signal })`,
  once: `once(scope, 'k', work, { ttl: ${ttl} })`,
  lead: `lead(scope, work, { ttl: ${ttl} })`,
}

// The work moves the clock into the end of its lease, while the registry still holds the session.
async function endOf(call) {
  const scope = `lapse/${call}`, child = script(`
    const scope = '${scope}', stop = new AbortController(), real = performance.now.bind(performance)
    function work(lease) {
      performance.now = () => real() + 0.8 * ${ttl}
      stop.abort()
      lease.check()
    }
    process.stdin.resume()
    await leadership.${calls[call]}.catch(() => {})`)
  return await recordedEnd(scope, child)
}

async function recordedEnd(scope, child) {
  const { kind, reason } = await until('the end of the leadership', async () =>
    (await api(`audit?scope=${scope}`)).records.find(record => ['EXPIRED', 'STEPPED_DOWN'].includes(record.kind)))
  child.kill()
  return `${kind} ${reason}`
}

export default function () {
  for (const call of Object.keys(calls)) {
    it(`a lapse in ${call} is recorded as an expiry`, async () => {
      assert.equal(await endOf(call), 'EXPIRED lease-lapsed')
    })
  }

  for (const call of ['lead', 'once']) it(`${call} releases work that ended in time in order after a lapse`, async () => {
    const scope = `lapse/late/${call}`, child = script(`
      const inside = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
      const { Nodes } = await inside('nodes.js'), { Unavailable } = await inside('errors.js'), { command } = Nodes.prototype
      const scope = '${scope}', work = () => {}, real = performance.now.bind(performance)
      let lost = 0
      Nodes.prototype.command = async function (path, ...rest) {
        if (!path.endsWith('/resign') || ++lost > 2) return command.call(this, path, ...rest)
        performance.now = () => real() + 0.8 * ${ttl}
        throw new Unavailable('lost')
      }
      process.stdin.resume()
      await leadership.${calls[call]}.catch(() => {})`)
    assert.equal(await recordedEnd(scope, child), 'STEPPED_DOWN resigned')
    assert.equal((await lastRun(scope))?.result, call === 'once' ? 'succeeded' : undefined)
  })
}
