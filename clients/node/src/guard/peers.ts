import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { isScopeId } from '../scope.js'

const maxPath = 103 // bytes in the address of a Unix socket; Node.js truncates a longer one silently
const maxLine = 300

/**
 * Connects the guards that share a directory, such as those in the workers of cluster mode.
 *
 * Each guard listens on a Unix socket there. A guard first saves a new mark and then announces it to every socket, so
 * another guard either gets the announcement, or starts to listen later and reads the mark.
 */
export class Peers {
  /** Resolves when other guards can find this one. */
  readonly listening: Promise<void>
  readonly #server: Server
  readonly #path: string

  /** `overtake` resolves when nothing runs in this process under a lower fence any more. */
  constructor(private readonly directory: string, private readonly overtake: (scope: string, fence: number) => Promise<void>) {
    const name = join(directory, randomBytes(6).toString('hex'))
    this.#path = `${name}.sock`
    const excess = Buffer.byteLength(this.#path) - maxPath
    if (excess > 0) throw new RangeError(`${directory} is ${excess} bytes too long to hold a Unix socket; use a shorter path`)
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    // Without `exclusive`, the primary of cluster mode would own the socket. Until it listens, it would look abandoned.
    this.#server = createServer(socket => { this.#serve(socket) }).on('error', () => undefined).unref()
    this.listening = once(this.#server.listen({ path: name, exclusive: true }), 'listening').then(() => rename(name, this.#path))
    this.listening.catch(() => undefined) // each admission reports it
  }

  /** Resolves when no guard, this one included, runs anything under a lower fence. */
  async announce(scope: string, fence: number): Promise<void> {
    const others = (await readdir(this.directory)).map(name => join(this.directory, name))
      .filter(path => path.endsWith('.sock') && path !== this.#path)
    await Promise.all([this.overtake(scope, fence), ...others.map(path => tell(path, `${scope} ${fence}\n`))])
  }

  async close(): Promise<void> {
    await this.listening.catch(() => undefined)
    await rm(this.#path, { force: true })
    this.#server.close()
  }

  #serve(socket: Socket): void {
    let line = ''
    socket.unref().setEncoding('utf8').on('error', () => undefined).on('data', (part: string) => {
      line += part
      if (!line.endsWith('\n') && line.length <= maxLine) return
      const [scope, fence] = line.trim().split(' ')
      if (isScopeId(scope) && Number.isSafeInteger(Number(fence))) void this.overtake(scope, Number(fence)).then(() => socket.end('ok'))
      else socket.destroy()
    })
  }
}

async function tell(path: string, line: string): Promise<void> {
  for (let tries = 0; tries < 3; tries++) { // a guard that dies meanwhile refuses the next connection
    const socket = connect({ path }).unref()
    try {
      socket.write(line)
      if ((await socket.toArray()).join('') === 'ok') return
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      if (['ECONNREFUSED', 'ENOENT'].includes(code)) return rm(path, { force: true }) // its process has exited
      if (!['ECONNRESET', 'EPIPE'].includes(code)) throw error
    }
  }
  throw new Error(`the guard at ${path} does not answer`)
}
