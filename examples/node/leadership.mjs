// Leader election with fencing tokens. Copy this file into your project; it needs only Node.js 20 or later.
// The package in clients/node accepts the same calls, has many more features, and learns of elections sooner.
//
//   await run('billing/eu', consume)           // one process at a time runs consume(lease)
//   await once('db/migrate', 'v42', migrate)   // one process runs migrate(lease) to success
//
// The cluster file named by OMNIRELAY_CLUSTER gives the nodes and the member's certificate. The numbered rules in the
// comments are the timing rules of docs/build/members.md. All durations are in milliseconds.

import { ChildProcess } from 'node:child_process'
import { createHash, randomBytes, randomInt, randomUUID, X509Certificate } from 'node:crypto'
import dns from 'node:dns/promises'
import { existsSync, readFileSync, statSync } from 'node:fs'
import https from 'node:https'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { Writable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import tls from 'node:tls'
import { inspect, types } from 'node:util'

const maxAnswer = 1 << 20 // characters
const maxError = 128 // bytes
const recordWithin = 30_000
const lookupWithin = 100
const pollEvery = 1000, pollFor = 4000

/** The cluster refused a request, and a retry would not help. code is one of those in docs/reference/errors.md. */
export class Refused extends Error {
  constructor(code, detail) {
    super(`${code}: ${detail}`)
    this.code = code
  }
}

/** The reason of a lease's signal, and what Lease.check throws, when the work must stop. */
export class LeaseEnded extends Error { name = 'LeaseEnded' }

/** The work of once succeeded, but the cluster did not confirm the record. The work may run again. */
export class NotRecorded extends Error { name = 'NotRecorded' }

/** The signal of once ended the wait. The work was not called, and may not have been done elsewhere either. */
export class GaveUp extends Error { name = 'GaveUp' }

/** The work of oncePer was not called, because a later period is waiting or has begun. */
export class Superseded extends Error { name = 'Superseded' }

// The outcome of a request is unknown, or the request may succeed later.
class Unavailable extends Error {}

/** One leadership of a scope. Send fence, the fencing token, with every write (rule 9). */
class Lease {
  #session

  constructor(session) {
    this.#session = session
    this.scope = session.scope
    this.fence = session.fence
    this.headers = { 'leadership-scope': this.scope, 'leadership-fence': String(this.fence) }
  }

  /** Aborted when the work must stop. Pass it to fetch and other calls that wait. */
  get signal() {
    this.#session.informed = true
    return this.#session.work.signal
  }

  /** Returns whether the work may go on. It reads the clock, so call it before every action (rule 4). */
  held() {
    const held = this.#session.valid() && !this.#session.work.signal.aborted
    this.#session.informed ||= !held
    return held
  }

  /** Throws LeaseEnded unless the work may go on. */
  check() {
    if (!this.held()) throw this.signal.reason
  }

  /** Sleeps, but wakes when the work must stop. Resolves to held(). */
  async sleep(ms) {
    await sleep(ms, this.#session.work.signal)
    return this.held()
  }
}

/**
 * Campaigns for scope, and calls work(lease) whenever this process leads it.
 *
 * work must stop all activity and settle soon after lease.signal is aborted. The scope is then released, and the
 * campaign continues. An error from work is logged. run resolves when options.signal is aborted, and rejects with
 * Refused if the cluster does not allow the campaign. The other options are ttl, and kind, the kind of the scope.
 */
export async function run(scope, work, options) {
  checkWork(work)
  const member = new Member(scope, options)
  for (let pause = 100; !member.signal.aborted;) {
    const backOff = await member.campaign(async lease => {
      const began = now()
      try {
        await perform(work, lease)
        return lease.held() && now() - began < 200
      } catch (error) {
        if (lease.held() || !(error instanceof LeaseEnded && !error.cause || error?.name === 'AbortError')) {
          console.error('leadership: the work for %s failed:', scope, error)
        }
        return lease.held()
      }
    })
    if (backOff) await sleep(jitter(pause), member.signal)
    pause = backOff ? Math.min(2 * pause, 30_000) : 100
  }
}

/**
 * Runs work(lease) to success once for key, across all processes. Resolves to { ran, result }.
 *
 * ran is false only if the key has succeeded. If options.signal is aborted during the wait, once throws GaveUp.
 * If work throws, or returns after its lease told it to stop, once throws and a waiting process runs the work.
 * A process that exits or dies after its effect and before the record causes a second run.
 */
export async function once(scope, key, work, options) {
  return runJob(new Member(scope, options), { key }, work)
}

/** Like once, with the start of the current period as the key. Periods count from the Unix epoch. */
export async function oncePer(scope, period, work, options) {
  if (!(period >= 1000) || period % 1000) throw new RangeError(`invalid period ${period} ms; use a multiple of 1000`)
  const key = new Date(Math.floor(Date.now() / period) * period).toISOString().replace('.000', '')
  return runJob(new Member(scope, options), { key, period: `${period / 1000}s` }, work)
}

async function runJob(member, job, work) {
  checkWork(work)
  job = { ...job, scope: member.selector.id }
  if (!await member.isDue(member.nodes, job).finally(() => member.nodes.close())) return skipped(job, member.verdict)
  member.watch(job)
  return runWhenElected(member, job, work).finally(() => member.released.abort())
}

async function runWhenElected(member, job, work) {
  let outcome
  while (!outcome && !member.givesUp()) {
    if (member.crowded) {
      await sleep(pollEvery, member.released.signal)
      continue
    }
    outcome = await member.campaign(async (lease, session) => {
      const claim = { scope: lease.scope, fenceToken: lease.fence }
      try {
        const { completed, verdict } = await member.command(`/${member.session}/begin`, { ...claim, ...job }, () => !lease.held())
        if (completed) return skipped(job, verdict || 'completed')
      } catch (error) {
        if (error instanceof Unavailable || ['not-leader', 'session-ended'].includes(error.code)) return
        throw error
      }
      if (!lease.held()) return
      member.released.abort()
      let result
      try {
        result = await perform(work, lease).then(complete).finally(() => session.settle())
        if (session.informed) session.work.signal.throwIfAborted() // `while (lease.held())` must not complete the key
      } catch (error) {
        await member.finish({ ...claim, succeeded: false, error: describe(error) }).catch(() => {}) // the run then counts as interrupted
        throw error
      }
      await member.finish({ ...claim, succeeded: true })
      return { ran: true, result }
    })
  }
  return outcome ?? skipped(job, member.verdict)
}

// Returns the outcome of a completed key, and throws for every other reason not to run.
function skipped({ scope, key }, verdict) {
  if (verdict === 'completed') return { ran: false }
  if (verdict === 'superseded') throw new Superseded(`${key} of ${scope} was not run: a later period is waiting or has begun`)
  if (verdict) throw new Refused('conflict', `${key} of ${scope} was not run: the cluster's verdict is ${verdict}`)
  throw new GaveUp(`gave up waiting for ${key} of ${scope}: the signal was aborted`)
}

function checkWork(work) {
  if (typeof work !== 'function' || types.isGeneratorFunction(work) || work.length > 1 && !types.isAsyncFunction(work)) {
    throw new TypeError('the work must be a function of the lease that returns or resolves when it is done, without a callback or yield')
  }
}

// Calls work, and settles when it has run to its end.
async function perform(work, lease) {
  let result = await work(lease)
  if (Array.isArray(result) && result.some(isThenable)) {
    result = result.map(part => isThenable(part) ? Promise.resolve(part) : part) // a query builder runs each time that it is awaited
    await settle(result)
  }
  if (isUnfinished(result) || result instanceof Writable && !result.writableFinished) throw new TypeError(unfinished)
  return result
}

// Awaits or refuses the unfinished work in the result of a job, within arrays, sets, maps and plain objects at any depth.
async function complete(result) {
  for (let seen = new Set(), found = [result]; found.length > 0;) {
    const pending = []
    for (const part of found) { // which grows meanwhile
      if (typeof part !== 'object' || !part || seen.has(part)) continue
      seen.add(part)
      if (isUnfinished(part)) pending.push(Promise.reject(new TypeError(unfinished)))
      else if (!isThenable(part)) for (const inner of partsOf(part)) found.push(inner)
      else if (!/^Promise \{\s*<rejected>/.test(inspect(part, { depth: 0 }))) pending.push(part) // the work may have handled that
    }
    found = await settle(pending)
  }
  return result
}

const unfinished = 'the work returned a generator, stream or child process that has not finished; await its end in the work'
const isThenable = value => typeof value === 'object' && typeof value?.then === 'function'
const isUnfinished = value =>
  types.isGeneratorObject(value) || value instanceof ChildProcess && value.exitCode === null && value.signalCode === null

function partsOf(value) {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return value
  const isPlain = [null, Object.prototype].includes(Object.getPrototypeOf(value))
  return isPlain ? Object.keys(value).map(key => Object.getOwnPropertyDescriptor(value, key).value) : []
}

// Waits for all, and then throws the first error.
function settle(parts) {
  const promises = parts.map(part => Promise.resolve(part))
  return Promise.allSettled(promises).then(() => Promise.all(promises))
}

// Returns a thrown value as text that the cluster accepts: short, and without control characters.
function describe(error) {
  const text = (error instanceof Error ? String(error) : inspect(error)).replace(/[\p{Cc}\p{Bidi_Control}]/gu, ' ')
  return new TextDecoder().decode(Buffer.from(text).subarray(0, maxError), { stream: true }) // drops a split character
}

// The candidacy of one call to run or once. Each leadership has its own session.
class Member {
  session = 0
  released = new AbortController() // aborted when a job has nothing left to wait for
  crowded = false // a job must wait without a session
  verdict // why a job's key must not run, once that is known

  constructor(scope, { ttl = 5000, kind = '', signal = new AbortController().signal } = {}) {
    if (!scope) throw new TypeError('the scope is empty; give a name such as billing/eu')
    Object.assign(this, { selector: { id: scope, kind }, ttl, signal, cluster: readCluster() })
    this.nodes = new Nodes(this.cluster, Math.ceil(ttl / 4))
    this.witness = Witness.at(this.cluster.witness)
  }

  // Repeats a request under one id until a node answers it, or until giveUp() is true.
  async command(route, body, giveUp) {
    for (body = { ...body, requestId: randomUUID() }; ;) {
      try {
        return await this.nodes.post(route, body)
      } catch (error) {
        if (error.code === 'too-old') body = { ...body, requestId: randomUUID(), base: Number(error.message.split(' ').pop()) } // rule 13
        else if (!(error instanceof Unavailable) || giveUp()) throw error
      }
    }
  }

  givesUp() {
    return this.signal.aborted || this.released.signal.aborted
  }

  // Returns false if the job's key is known not to run. If no node says so, the campaign decides.
  async isDue(nodes, job, wait) {
    for (let tries = this.cluster.urls.length; tries > 0 && !this.givesUp(); tries--) {
      try {
        const { verdict, revision, crowded = false } = await nodes.request('POST', '/control/jobs/await', { ...job, wait })
        if (verdict !== 'due') {
          this.verdict = verdict
          return false
        }
        job.since = revision
        this.crowded = crowded
        break
      } catch (error) {
        if (!(error instanceof Unavailable)) break
      }
    }
    return true
  }

  // Ends the wait to be elected once the job's key must not run. That does not affect work that has begun.
  async watch(job) {
    const nodes = new Nodes(this.cluster, pollFor + 2000, this.released.signal)
    for (let asked = now(); !this.givesUp() && await this.isDue(nodes, job, `${pollFor / 1000}s`); asked = now()) {
      await sleep(asked + pollEvery - now(), this.released.signal)
    }
    this.released.abort()
    nodes.close()
  }

  async open(stands, giveUp) {
    const opened = await this.command('', {
      memberId: this.cluster.member, ttl: `${(this.ttl / 1000).toFixed(3)}s`, stands, replaces: this.session, labels: this.witness.labels,
      base: 1,
    }, giveUp)
    this.session = opened.session
    return opened
  }

  // Returns the result of lead when elected, or undefined if the session ends first. Then releases the scope (rule 7).
  async campaign(lead) {
    let session
    try {
      session = new Session(this, await this.open([{ selector: this.selector }], () => this.givesUp()))
    } catch (error) {
      if (error instanceof Unavailable) return
      throw error
    }
    const stop = () => session.stopWork('the campaign was stopped')
    this.signal.addEventListener('abort', stop)
    const leave = () => session.fence || stop()
    this.released.signal.addEventListener('abort', leave)
    if (this.givesUp()) stop()
    try {
      await session.decided
      if (session.error) throw session.error
      const lease = new Lease(session)
      if (lease.held()) return await lead(lease, session)
    } finally {
      this.signal.removeEventListener('abort', stop)
      this.released.signal.removeEventListener('abort', leave)
      session.settle()
      session.end('the scope was released')
      await this.command(`/${this.session}/close`, {}, after(this.ttl)).catch(() => {}) // the session then expires
      this.nodes.close()
    }
  }

  // Records the result of a run and releases the scope, in one step.
  async finish(result) {
    const giveUp = after(recordWithin)
    const resign = () => this.command(`/${this.session}/resign`, { finished: [result] }, giveUp)
    try {
      await this.command(`/${this.session}/withdraw`, { selector: this.selector }, giveUp).then(resign).catch(error => {
        if (!(error instanceof Refused)) throw error
        // The session has expired. A new one may report the result until another run begins.
        return this.open([], giveUp).then(resign)
      })
    } catch (cause) {
      throw new NotRecorded(`the result of ${result.scope} was not recorded: ${cause.message}`, { cause })
    }
  }
}

// Renews a session, and tracks its lease and its grant.
class Session {
  work = new AbortController() // aborted when the work must stop
  informed = false // the work has seen the lease end, or has its signal
  #ended = new AbortController()
  #until = Infinity // no view is applied before the first acknowledgement sets it
  #over = false // no loss is left to log
  #timer
  #decide

  constructor(member, opened) {
    this.scope = member.selector.id
    this.decided = new Promise(resolve => { this.#decide = resolve }) // elected, or stopped before that
    this.#renew(member, opened).catch(error => {
      if (!['session-ended', 'not-found'].includes(error.code)) this.error = error
      this.#lose(error.message)
    })
  }

  valid() {
    if (now() >= this.#until) this.#lose('the lease has expired') // rule 5
    return !this.#ended.signal.aborted
  }

  // Notes that the work has settled, so that what follows is no loss.
  settle() {
    this.valid()
    this.#over = true
  }

  #lose(why) {
    this.end(why)
    this.#report(why)
  }

  #report(why) {
    if (this.fence && !this.#over) console.error('leadership: lost the lease of %s under fencing token %d: %s', this.scope, this.fence, why)
    this.#over = true
  }

  stopWork(why) {
    this.work.abort(new LeaseEnded(`this process no longer leads ${this.scope}: ${why}`))
    this.#decide()
  }

  end(why) {
    clearTimeout(this.#timer)
    this.#ended.abort()
    this.stopWork(why)
  }

  async #renew({ nodes, ttl, witness }, { session, revision: cursor }) {
    for (let number = 1; this.valid(); number++) { // rule 8
      witness.connect()
      const sent = now() // rule 2
      const answer = await nodes.post(`/${session}/keepalive`, { number, cursor }).catch(error => {
        if (!(error instanceof Unavailable)) throw error
      })
      if (!answer || !this.valid()) continue
      // Rule 3. The last fifth of the TTL is left for the work to stop, and for a clock that is being slewed.
      this.#until = sent + parseFloat(answer.lease) * 1000 - ttl / 5
      clearTimeout(this.#timer)
      this.#timer = setTimeout(() => this.#lose('the lease has expired'), this.#until - now())
      if (answer.view?.revision >= cursor) { // rule 6
        cursor = answer.view.revision
        this.#apply(answer.view)
      }
      await sleep(sent + ttl / 5 - now(), this.#ended.signal)
    }
  }

  #apply({ live, grants }) {
    const grant = grants.find(g => g.token.scope === this.scope)
    if (!live || this.fence && this.fence !== grant?.token.fenceToken) return this.#lose('the scope was taken away')
    if (!grant) return
    if (grant.handOver?.final) this.#report('the cluster demands it at once')
    this.fence = grant.token.fenceToken
    if (grant.handOver && !grant.handOver.preparing) this.stopWork(`a handover was requested (${grant.handOver.reason})`)
    this.#decide()
  }
}

const lookups = new Map(), addresses = new Map() // by host name: the lookup in progress, and the last good answer

// Starts a lookup, unless one is in progress. The promise gives the error, if there is one.
function lookUp(host) {
  if (!lookups.has(host)) {
    lookups.set(host, dns.lookup(host, { all: true }).then(found => { addresses.set(host, found) }, error => {
      if (error.code === 'ENOTFOUND') addresses.delete(host) // a name server that only fails says nothing about the name
      return error
    }).finally(() => lookups.delete(host)))
  }
  return lookups.get(host)
}

// The lookup option of a connection. It uses the last known addresses if the name server is slow or fails.
function lookup(host, { all }, done) {
  Promise.race(addresses.has(host) ? [lookUp(host), delay(lookupWithin)] : [lookUp(host)]).then(error => {
    const found = addresses.get(host)
    if (!found) done(error)
    else if (all) done(null, found)
    else done(null, found[0].address, found[0].family)
  })
}

// Connections to one node at a time. After a failure it moves on to the next node.
class Nodes {
  #agent
  #failures = 0
  #rejected = false

  constructor(cluster, timeout, cancel) {
    Object.assign(this, { cluster, timeout, current: randomInt(cluster.urls.length) })
    cancel?.addEventListener('abort', () => this.#agent?.destroy()) // a call that waits must not keep the process alive
  }

  post(route, body) {
    return this.request('POST', '/control/sessions' + route, body)
  }

  async request(method, route, body) {
    const { urls } = this.cluster, index = this.current
    let why
    try {
      const { status, answer } = await this.#exchange(method, new URL(route, urls[index]), body)
      if (status === 200) {
        this.#failures = 0
        this.#rejected = false
        return answer
      }
      why = [answer.field, answer.detail].filter(Boolean).join(': ')
      if (answer.code === 'unauthenticated' && !this.#rejected) this.#rejected = true // rule 14: a new connection may bring a renewal
      else if (answer.code && !['unavailable', 'halted', 'internal', 'overloaded', 'limit'].includes(answer.code)) throw new Refused(answer.code, why)
    } catch (error) {
      if (error instanceof Refused) throw error
      why = error.name === 'AbortError' ? 'timed out' : error.message || error.code
    }
    this.close() // behind a load balancer, only a new connection reaches another node
    this.current = (index + 1) % urls.length
    if (++this.#failures === 2 * urls.length) console.error('leadership: no node serves this member; retrying: %s: %s', urls[index], why)
    await delay(jitter(Math.min(10 * this.#failures, this.timeout / 2)))
    throw new Unavailable(`${urls[index]}: ${why}`)
  }

  async #exchange(method, url, body) {
    this.#agent ??= new https.Agent({ keepAlive: true, lookup, secureContext: this.cluster.tls() })
    const options = { method, agent: this.#agent, headers: { 'Content-Type': 'application/json' }, signal: AbortSignal.timeout(this.timeout) }
    const response = await new Promise((resolve, reject) => https.request(url, options, resolve).on('error', reject).end(JSON.stringify(body)))
    let text = ''
    for await (const part of response.setEncoding('utf8')) {
      if ((text += part).length > maxAnswer) throw new Error('the answer is too large')
    }
    return { status: response.statusCode, answer: JSON.parse(text) }
  }

  // Closes the idle connections, and each of the others when its request is done.
  close() {
    if (!this.#agent) return
    this.#agent.maxFreeSockets = 0
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket.destroy()
    this.#agent = undefined
  }
}

function readCluster() {
  const userConfig = { darwin: path.join(os.homedir(), 'Library/Application Support'), win32: process.env.APPDATA }[process.platform] ||
    process.env.XDG_CONFIG_HOME || path.join(os.homedir(), '.config')
  let file = process.env.OMNIRELAY_CLUSTER ||
    ['.dev/cluster.json', path.join(userConfig, 'omnirelay/cluster.json'), '/etc/omnirelay/cluster.json'].find(existsSync)
  if (!file) throw new Error('no cluster file found; start a cluster with `leaderd dev`, or set OMNIRELAY_CLUSTER')
  file = path.resolve(file, statSync(file).isDirectory() ? 'cluster.json' : '')
  const beside = name => path.resolve(path.dirname(file), name)
  let content, urls, ca, cert, key
  try {
    content = JSON.parse(new TextDecoder().decode(readFileSync(file))) // the decoder drops a byte order mark
    urls = content.nodes.filter(node => node.http).map(node => new URL(node.http).origin);
    [ca, cert, key] = [content.ca, content.clients.member.cert, content.clients.member.key].map(beside)
    if (urls.length === 0) throw new Error('no node has a URL')
  } catch (cause) {
    throw new Error(`${file} must be JSON with nodes[].http, ca and clients.member: ${cause.message}`, { cause })
  }
  const member = /URI:spiffe:\/\/[^/]+\/member\/([^,]+)/.exec(new X509Certificate(readFileSync(cert)).subjectAltName)?.[1]
  if (!member) throw new Error(`${cert} is not a member's certificate; issue one with \`omnirelay cert issue member NAME\``)
  const witness = content.witness || '/run/omnirelay/witness.sock'
  let context
  const cluster = {
    urls, member, witness: process.env.OMNIRELAY_WITNESS || (witness === 'off' ? witness : beside(witness)),
    // The certificates are read again after every failure, so that renewed ones take effect.
    tls() {
      try {
        const files = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) }
        new X509Certificate(files.ca) // createSecureContext accepts any text
        context = tls.createSecureContext(files)
      } catch (error) {
        if (!context) throw error // the last good ones stay in use while the files are being replaced
      }
      return context
    },
  }
  cluster.tls() // report unusable files now
  for (const { hostname } of urls.map(url => new URL(url))) {
    if (!hostname.startsWith('[')) lookUp(hostname) // a failover has no time for a slow name server
  }
  return cluster
}

// Lets the host's witness report the exit of this process, so that a successor need not wait (docs/build/witness.md).
class Witness {
  static #byPath = new Map()
  #secret = randomBytes(32).toString('hex')
  #socket

  static at(socketPath) {
    if (!this.#byPath.has(socketPath)) this.#byPath.set(socketPath, new Witness(socketPath))
    return this.#byPath.get(socketPath)
  }

  constructor(socketPath) {
    this.path = socketPath
    this.labels = socketPath === 'off' ? {} : { 'exit-digest': createHash('sha256').update(this.#secret).digest('hex') }
  }

  // Connects, or connects again if the witness has restarted.
  connect() {
    if (this.#socket || this.path === 'off') return
    this.#socket = net.connect({ path: this.path }).unref().setEncoding('utf8')
      .on('data', answer => answer.startsWith('error') && console.error('leadership: the witness refused this process: %s', answer.trim()))
      .on('error', () => {}) // a witness is optional
      .on('close', () => { this.#socket = undefined })
    this.#socket.write(`watch ${this.#secret} ${process.pid}\n`)
  }
}

// Rule 1. On Linux, only the uptime includes suspended time.
const now = process.platform === 'linux' ? () => os.uptime() * 1000 : () => performance.now()

// Returns a function that reports whether that much time has passed.
function after(ms) {
  const end = now() + ms
  return () => now() >= end
}

const jitter = ms => ms * (0.5 + Math.random() / 2)

// Sleeps until the time has passed or the signal is aborted. A timer can wait for at most 2^31 - 1 ms.
async function sleep(ms, signal) {
  for (const longest = 2 ** 31 - 1; ms > 0 && !signal.aborted; ms -= longest) {
    await delay(Math.min(ms, longest), undefined, { signal }).catch(() => {})
  }
}
