import { execFile, execFileSync } from 'node:child_process'
import { chownSync } from 'node:fs'
import { promisify } from 'node:util'
import { start, temporary, until } from './support.mjs'

const run = promisify(execFile)

/** Starts a PostgreSQL that listens only on a Unix socket. */
export async function startPostgres() {
  const cwd = temporary(), id = flag => Number(execFileSync('id', [flag, 'postgres']))
  const how = process.getuid() === 0 ? { cwd, uid: id('-u'), gid: id('-g') } : { cwd } // PostgreSQL refuses to run as root
  if (how.uid) chownSync(cwd, how.uid, how.gid)
  await run('initdb', ['--no-sync', '--auth=trust', '--username=test', '--encoding=UTF8', 'data'], how)
  let server
  const serve = () => {
    server = start('postgres', ['-F', '-D', 'data', '-k', cwd, '-c', 'listen_addresses=', '-c', 'log_min_messages=panic'], how)
    server.kill = server.kill.bind(server, 'SIGINT') // SIGTERM would wait for the clients
    return until('PostgreSQL', () => run('pg_isready', ['-h', cwd]).catch(() => false))
  }
  await serve()
  return {
    url: `postgres://test@/postgres?host=${cwd}`,
    async restart(meanwhile) {
      server.kill()
      await server.exited
      await meanwhile?.()
      await serve()
    },
  }
}
