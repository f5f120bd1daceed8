// The child process of direct mode, and the private channel to it (cmd/internal/child).
import { spawn } from 'node:child_process'
import { connect, type ClientHttp2Session, type OutgoingHttpHeaders } from 'node:http2'
import type { Socket } from 'node:net'
import type { Answer } from './answer.js'
import { Refused } from './errors.js'
import type { Signal } from './latch.js'
import { remedy } from './program.js'
import { after, onAbort } from './time.js'
import { exitKey } from './witness.js'

const maxChildren = 64
const quitWithin = 10_000

const running = new Map<string | undefined, Promise<ClientHttp2Session>>() // by registry
const quitters = new Set<() => Promise<void>>()
let hasServed = false

/** Returns the connection to this thread's child, which is started first if it is not running. It does not keep the process alive. */
export async function child(program: string, registry: string | undefined): Promise<ClientHttp2Session> {
  if (!running.has(registry) && running.size >= maxChildren) {
    throw new Refused('invalid', `this process uses ${maxChildren} registries, each with a child; call close() first`, 'registry')
  }
  const started: Promise<ClientHttp2Session> = running.get(registry) ??
    start(program, registry, () => { if (running.get(registry) === started) running.delete(registry) })
  running.set(registry, started)
  return started
}

/** Resolves when the children have closed their connections and exited. */
export async function closeChildren(): Promise<void> {
  running.clear()
  await Promise.all([...quitters].map(quit => quit()))
}

function start(program: string, registry: string | undefined, ended: () => void): Promise<ClientHttp2Session> {
  return new Promise<ClientHttp2Session>((resolve, reject) => {
    const fail = (isTemporary: boolean, why: string): void => {
      ended()
      reject(isTemporary || hasServed ? new Error(why) : new Refused('unsupported', `${why}; ${remedy}`))
    }
    // It has a session of its own, so a terminal's signals do not reach it.
    const env = { ...process.env, LEADERSHIP_REGISTRY: registry }
    const spawned = spawn(program, ['serve-package', 'stream-1'], { stdio: ['pipe', 'ignore', 'inherit', 'pipe'], detached: true, env })
    spawned.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      fail(['EAGAIN', 'EMFILE', 'ENFILE'].includes(code), `cannot start ${program}: ${code}`)
    })
    if (spawned.pid === undefined) return
    const channel = spawned.stdio[0] as Socket, stream = spawned.stdio[3] as Socket
    let state: 'starting' | 'serving' | 'quitting' = 'starting'
    const quit = (): Promise<void> => new Promise(exited => {
      const cancel = after(state === 'starting' ? 0 : quitWithin, () => spawned.kill('SIGKILL'))
      state = 'quitting'
      spawned.once('exit', cancel).once('exit', () => { exited() }).ref()
      channel.write('q')
    })
    quitters.add(quit)
    spawned.on('exit', (_, signal) => { // a service manager's SIGTERM can come before the child ignores it
      fail(signal === 'SIGTERM', `${program} cannot serve this package, and may be of another release`)
      quitters.delete(quit)
      stream.destroy()
    })
    spawned.unref()
    for (const socket of [channel, stream]) socket.unref().on('error', () => undefined) // the exit follows
    channel.write(`watch ${exitKey} ${process.pid}\n`)
    // The child sends its HTTP/2 settings only after it has accepted the greeting.
    const session = connect('http://child', { createConnection: () => stream }).on('error', () => undefined)
    session.unref()
    session.once('remoteSettings', () => {
      hasServed = true
      state = 'serving'
      session.once('close', () => {
        ended()
        if (state !== 'quitting') spawned.kill('SIGKILL')
      })
      resolve(session)
    })
  }).catch((error: unknown) => {
    ended()
    throw error
  })
}

/** Resolves when the response begins. Aborting the signal also ends the response's body. */
export function ask(
  session: ClientHttp2Session, headers: OutgoingHttpHeaders, body: string | undefined, signal: Signal,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const controller = new AbortController() // only a real signal resets the stream with the code CANCEL
    const stream = session.request(headers, { signal: controller.signal, endStream: body === undefined })
    stream.on('close', onAbort(signal, () => { controller.abort() }))
    stream.on('error', reject).on('close', () => { reject(new Error('the child process has ended')) })
    stream.on('response', answer => { resolve({ status: answer[':status'] ?? 0, header: name => answer[name]?.toString(), body: stream }) })
    if (body !== undefined) stream.end(body)
  })
}
