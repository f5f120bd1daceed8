import assert from 'node:assert/strict'
import { once } from 'node:events'
import { chmodSync, readFileSync } from 'node:fs'
import { request } from 'node:https'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { startPostgres } from './store.mjs'
import { direct, start, temporary, ttl, until } from './support.mjs'

/** The content of the cluster file. */
export const cluster = {}

/** Starts one node. Its store is PostgreSQL, so the tests of the SQL guard have a server too. */
export async function startCluster() {
  const dir = temporary()
  chmodSync(dir, 0o755) // under root, PostgreSQL runs as another user
  await start('leaderd', ['dev', '--dir', dir, '--nodes', '1', '--base-port', '0', '--store', 'postgres']).line('ready')
  Object.assign(cluster, JSON.parse(readFileSync(join(dir, 'cluster.json'), 'utf8')))
  process.env.OMNIRELAY_CLUSTER = dir
  delete process.env.OMNIRELAY_WITNESS
  delete process.env.OMNIRELAY_PROCESS
}

/** Starts the PostgreSQL of direct mode. */
export async function startStore() {
  Object.assign(process.env, { OMNIRELAY_STORE: (await startPostgres()).url, XDG_CONFIG_HOME: temporary() })
  for (const name of ['CLUSTER', 'WITNESS', 'PROCESS']) delete process.env[`OMNIRELAY_${name}`]
}

// It asks the copy that also serves the calls with this TTL, because another one may lag.
async function askChild(path, body) {
  const internal = name => import(new URL(name, import.meta.resolve('@omnirelay/leadership')))
  const [{ Nodes }, { Settings }] = await Promise.all(['nodes.js', 'settings.js'].map(internal))
  return new Nodes(new Settings({ ttl })).insist({ path: `/control/${path}`, body }, AbortSignal.timeout(90_000))
}

/** Calls the API as an administrator. */
export async function api(path, body) {
  if (direct) return askChild(path, body)
  const [ca, cert, key] = [cluster.ca, cluster.clients.admin.cert, cluster.clients.admin.key].map(file => readFileSync(file))
  const options = { ca, cert, key, agent: false, method: body ? 'POST' : 'GET', headers: { 'Content-Type': 'application/json' } }
  const [response] = await once(request(`${cluster.nodes[0].http}/control/${path}`, options).end(JSON.stringify(body)), 'response')
  const answer = await json(response)
  assert.equal(response.statusCode, 200, JSON.stringify(answer))
  return answer
}

export async function lastRun(scope) {
  return (await api(`jobs?linearizable=true&scope=${scope}`)).jobs[0]?.lastRun
}

/** Waits until a number of sessions campaign for a scope, and returns them. */
export function candidates(scope, count) {
  return until(`${count} candidates for ${scope}`, async () => {
    const all = (await api('sessions')).sessions.filter(session => session.stands.some(stand => stand.selector.id === scope))
    return all.length === count && all
  })
}

/** Returns a route to the node. While `refuses` is set, it closes new connections. `reset` closes the existing ones. */
export async function proxy(t) {
  const sockets = new Set(), route = { refuses: false, reset: () => sockets.forEach(socket => socket.destroy()) }
  route.connections = () => sockets.size / 2
  const server = createServer(near => {
    if (route.refuses) return near.destroy()
    const far = connect(new URL(cluster.nodes[0].http).port, '127.0.0.1')
    for (const [from, to] of [[near, far], [far, near]]) {
      sockets.add(from.on('error', () => {}).on('close', () => to.destroy()))
      from.pipe(to)
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    route.reset()
  })
  route.options = { cluster: process.env.OMNIRELAY_CLUSTER, endpoints: [`https://127.0.0.1:${server.address().port}`], log() {} }
  return route
}
