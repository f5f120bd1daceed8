// No key is served by two workers at once, while workers join, drain, stop and lose their leases under calls.
// LEADERSHIP_TEST_SEED selects other steps.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { Misrouted } from '@omnirelay/leadership'
import { api } from './cluster.mjs'
import { interceptors, worker } from './sets.mjs'
import { until } from './support.mjs'

const seed = Number(process.env.LEADERSHIP_TEST_SEED ?? 1), count = 6

// A linear congruential generator. It returns a function that returns a whole number below a limit.
function generator(state) {
  return limit => Math.floor((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32 * limit)
}

// Sees what all workers do, which they can because they share a process. A callback or a call counts as an activity.
class Ledger {
  violations = []
  outlived = { handover: 0, lease: 0 } // calls that were running when their shards closed
  #shards = Array.from({ length: count }, () => ({ fence: 0, open: undefined, running: new Set() }))

  async record(name, what, shard, lease, act) {
    const state = this.#shards[shard], activity = { name, what, lease }
    const fault = text => this.violations.push(`${what} of ${name} for shard ${shard} under fence ${lease.fence} began ${text}`)
    for (const other of state.running) {
      const wasTold = lease.signal.aborted || other.lease.signal.aborted // for a call, that means that the lease was lost
      const mayOverlap = other.name === name ? what === 'a call' && other.what === what : wasTold
      if (!mayOverlap) fault(`during ${other.what} of ${other.name}`)
    }
    if (what === 'a call' && lease.fence < state.fence) fault(`after fence ${state.fence}`)
    if (what === 'a call' && state.open !== lease.fence) fault('while the shard was not open')
    state.fence = Math.max(state.fence, lease.fence)
    state.running.add(activity)
    await act()
    state.running.delete(activity)
    if (what === 'gained' && lease.fence === state.fence) state.open = lease.fence
  }
}

class Fleet {
  ledger = new Ledger()
  live = []
  #all = []
  #calls = new Set()
  #random = generator(seed) // for the calls, whose number depends on the machine

  constructor(t) {
    this.t = t
  }

  join() {
    const name = `w${this.#all.length}`, client = { ttl: 2000 }, drain = this.#all.length % 3 ? 60_000 : 0
    const callback = what => (shard, lease) => this.ledger.record(name, what, shard, lease, () => delay(this.#random(30)))
    const options = { gained: callback('gained'), lost: callback('lost'), linger: Infinity, drain, client }
    const started = { ...worker(this.t, 'churn', count, name, options), name }
    this.#all.push(started)
    this.live.push(started)
    return started
  }

  // Waits until the live workers, apart from one, serve all shards.
  serves(without) {
    return until('all shards to be served', () => this.live.reduce((sum, each) => each === without ? sum : sum + each.owned(), 0) >= count)
  }

  // Calls every worker, including those that have stopped. A slow call goes on for a while after its shard has closed.
  call(shard, isSlow = false) {
    for (const { name, shards, keys } of this.#all) {
      const act = async lease => {
        if (isSlow) await until('the end of the step', () => !shards.owns(keys[shard]) || this.isQuiet)
        if (isSlow && !shards.owns(keys[shard])) this.ledger.outlived[lease.held() ? 'handover' : 'lease']++
        await delay(this.#random(isSlow ? 300 : 20))
      }
      const call = shards.serving(keys[shard], lease => this.ledger.record(name, 'a call', shard, lease, () => act(lease)))
        .catch(error => { if (!(error instanceof Misrouted)) this.ledger.violations.push(error.stack) })
        .finally(() => this.#calls.delete(call))
      this.#calls.add(call)
    }
  }

  // Takes a step while each shard has a slow call, and others keep arriving.
  async underCalls(step) {
    await this.serves()
    this.isQuiet = false
    for (let shard = 0; shard < count; shard++) this.call(shard, true)
    const traffic = (async () => { for (; !this.isQuiet; await delay(15)) this.call(this.#random(count)) })()
    await step().finally(() => { this.isQuiet = true })
    await Promise.all([traffic, ...this.#calls])
  }
}

function stepsOf(fleet, random) {
  const busiest = () => fleet.live.toSorted((a, b) => b.owned() - a.owned())[0]
  return {
    join: () => fleet.join().ready(),
    async leave() {
      await fleet.join().ready()
      const [left] = fleet.live.splice(fleet.live.indexOf(busiest()), 1)
      await left.stop()
      await fleet.serves()
    },
    async transfer() {
      const from = busiest(), shard = from.keys.findIndex(key => from.shards.owns(key)), others = fleet.live.filter(each => each !== from)
      const { process: toProcess } = others[random(others.length)]
      // A stall of the machine may have ended a session, or moved the shard already.
      const isAsked = shard >= 0 && await api('transfer', { scope: from.shards.scope(shard), toProcess }).catch(() => false)
      if (isAsked) await until('the handover', () => !from.shards.owns(from.keys[shard]))
    },
    async partition() {
      const cut = busiest()
      interceptors.set(cut.process, () => Promise.reject(new Error('a partition')))
      await fleet.serves(cut).finally(() => interceptors.delete(cut.process))
    },
  }
}

export default function () {
  it(`serves no key twice at once, with seed ${seed}`, async t => {
    const fleet = new Fleet(t), random = generator(seed), steps = stepsOf(fleet, random), taken = []
    await Promise.all([fleet.join().ready(), fleet.join().ready()])
    const bag = ['join', 'leave', 'leave', 'leave', 'transfer', 'transfer', 'partition', 'partition']
    const { violations, outlived } = fleet.ledger
    while (bag.length > 0 || !outlived.handover || !outlived.lease) {
      assert.ok(taken.length < 20, `no call has outlived both kinds of ends: ${JSON.stringify(outlived)}`)
      taken.push(bag.splice(random(bag.length), 1)[0] ?? (outlived.lease ? 'transfer' : 'partition'))
      await fleet.underCalls(steps[taken.at(-1)])
      assert.deepEqual(violations, [], `after ${taken.join(', ')}`)
    }
    t.diagnostic(`${taken.join(', ')}; calls that outlived an end: ${JSON.stringify(outlived)}`)
  })
}
