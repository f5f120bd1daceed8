import { execFileSync } from 'node:child_process'
import { findCommand } from './program.js'

/**
 * Returns the SQL that installs or upgrades the guard in PostgreSQL, as `omnirelay guard sql` prints it.
 * Run it in one transaction and without parameters, as the owner of the tables that you want to guard.
 * knex takes its question marks for placeholders, so pass it `guardSql().replaceAll('?', '\\?')`.
 */
export function guardSql(): string {
  return execFileSync(findCommand('guardSql'), ['guard', 'sql'], { encoding: 'utf8', stdio: 'pipe', timeout: 60_000 })
}
