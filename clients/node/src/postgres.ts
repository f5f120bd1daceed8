import { LeadershipError, StaleToken } from './errors.js'
import type { Lease } from './lease.js'
import { safeLog } from './log.js'
import { Queries } from './queries.js'
import { complete } from './work.js'

/** The part of a client of `pg` that {@link fenced} uses. */
interface PgClient {
  query(text: string, values?: string[]): Promise<{ rowCount: number | null }>
  on(event: 'error', listener: () => void): unknown
  off(event: 'error', listener: () => void): unknown
  getTransactionStatus?(): string | null
}

interface PgPool<Client> {
  readonly totalCount: number
  // Types are inferred from the last overload, so both of pg's are listed.
  connect(): Promise<Client>
  connect(callback: never): void
}

interface Knex<Transaction> {
  readonly isTransaction?: boolean
  raw(sql: string, bindings: string[]): PromiseLike<unknown>
  transaction(work: (transaction: Transaction) => Promise<unknown>): Promise<unknown>
}

interface Sequelize<Transaction> {
  getDialect(): string
  query(sql: string, options: object): Promise<unknown>
  transaction(work: (transaction: Transaction) => Promise<unknown>): Promise<unknown>
  transaction(): Promise<Transaction>
}

type PooledClient = PgClient & { release(destroy: boolean): void }
type Database<Transaction> = PgPool<Transaction & PooledClient> | Knex<Transaction> | Sequelize<Transaction>
type Authority = Pick<Lease, 'scope' | 'fence'>

/** Runs a statement whose parameters are $1, $2 and so on, each used once and in order. Resolves to whether it selected a row. */
type Selects = (statement: string, ...values: string[]) => Promise<boolean>
type Transact = (work: (selects: Selects, transaction: unknown) => Promise<void>) => Promise<unknown>

/** The options of {@link fenced}. */
export interface FencedOptions {
  /** The schema of the guard. The default is `leadership_fence`. */
  readonly schema?: string
}

const ifReadCommitted = ' WHERE current_setting(\'transaction_isolation\') NOT IN (\'repeatable read\', \'serializable\')'
const staleText = /stale leader of "([^"]+)": fence (\d+), at least (\d+) is required$/ // knex puts the statement first
const inUse = new WeakSet<PgClient>()

/**
 * Runs an effect in one PostgreSQL transaction that the SQL guard has admitted under the lease, and then commits.
 * `db` is a pool or client of `pg`, or an instance of knex or Sequelize. The effect must run its queries in the transaction
 * that it is given. Rejects with {@link StaleToken} if the scope has a newer leader.
 */
export function fenced<Transaction, T>(
  db: Database<Transaction>, lease: Authority, effect: (transaction: Transaction) => T | PromiseLike<T>, options?: FencedOptions,
): Promise<T>
export function fenced<Client extends PgClient, T>(
  db: Client, lease: Authority, effect: (client: Client) => T | PromiseLike<T>, options?: FencedOptions,
): Promise<T>
export async function fenced(
  db: Database<unknown> | PgClient, lease: Authority, effect: (transaction: never) => unknown, options: FencedOptions = {},
): Promise<unknown> {
  const { schema = 'leadership_fence' } = options, transact = driverOf(db), fence = String(lease.fence)
  if (!/^[a-z_][a-z0-9_]{0,39}$/.test(schema)) {
    throw new TypeError(`invalid schema "${schema}": want at most 40 of a-z, 0-9 and _, not starting with a digit`)
  }
  // The triggers of releases before 0.5 read only these settings.
  const prefix = schema === 'leadership_fence' ? 'leadership' : schema
  const admit = (selects: Selects, condition = ''): Promise<boolean> => selects(
    `SELECT "${schema}".admit($1, $2), set_config('${prefix}.scope', $3, true), set_config('${prefix}.fence', $4, true)${condition}`,
    lease.scope, fence, lease.scope, fence)
  let outcome: { result: unknown } | undefined
  const attempt = (condition: string): Promise<unknown> => transact(async (selects, transaction) => {
    if (!await admit(selects, condition)) return
    const queries = new Queries(`the transaction for ${lease.scope}`, safeLog())
    queries.observe(transaction)
    const result = await complete(await queries.call(effect, transaction as never), queries)
    // This also fails after an error that the effect has swallowed, where the drivers would report a successful commit.
    if (!await selects(`SELECT 1 WHERE current_setting('${prefix}.fence', true) = $1`, fence)) throw endedEarly()
    outcome = { result }
  })
  try {
    await attempt(ifReadCommitted)
    if (!outcome) {
      // Above READ COMMITTED, a successor's snapshot would be taken before it has waited for its predecessor.
      await transact(async selects => {
        await selects('SET TRANSACTION ISOLATION LEVEL READ COMMITTED')
        await admit(selects)
      })
      await attempt('')
    }
  } catch (error) {
    throw translated(error, schema)
  }
  return outcome?.result
}

function driverOf(db: Database<unknown> | PgClient): Transact {
  if ('getDialect' in db) {
    return work => db.transaction(transaction => work(async (statement, ...bind) =>
      (await db.query(statement, { bind, transaction, type: 'SELECT', raw: true }) as unknown[]).length === 1, transaction))
  }
  if ('raw' in db) {
    if (db.isTransaction) throw alreadyOpen()
    return work => db.transaction(transaction => work(async (statement, ...values) => {
      const result = await (transaction as Knex<unknown>).raw(statement.replace(/\$\d/g, '?'), values)
      return (result as { rowCount: number }).rowCount === 1
    }, transaction))
  }
  if ('totalCount' in db) {
    return async work => {
      const client = await db.connect()
      let failed = true
      try {
        await transactOn(client, work)
        failed = false
      } finally {
        client.release(failed) // a connection whose rollback has timed out must not be used again
      }
    }
  }
  if (!('query' in db && 'on' in db)) throw new TypeError('fenced needs a pool or client of pg, or an instance of knex or Sequelize')
  return work => transactOn(db, work)
}

async function transactOn(client: PgClient, work: Parameters<Transact>[0]): Promise<void> {
  if (inUse.has(client) || ['T', 'E'].includes(client.getTransactionStatus?.() ?? '')) throw alreadyOpen()
  const ignore = (): void => undefined // the query fails too; without a listener, a terminated connection would crash the process
  inUse.add(client)
  client.on('error', ignore)
  try {
    await client.query('BEGIN')
    await work(async (statement, ...values) => (await client.query(statement, values)).rowCount === 1, client)
    await client.query('COMMIT')
    client.off('error', ignore)
  } catch (error) {
    await client.query('ROLLBACK').then(() => client.off('error', ignore), ignore) // a broken connection keeps the listener
    throw error
  } finally {
    inUse.delete(client)
  }
}

function alreadyOpen(): Error {
  return new TypeError('fenced needs a transaction of its own, but one is open: pass the pool, or end that transaction first')
}

function endedEarly(): Error {
  return new LeadershipError('the fenced transaction ended before its effect: do not commit or roll back in the effect')
}

function translated(error: unknown, schema: string): unknown {
  const { original = error } = Object(error) as { original?: unknown } // Sequelize wraps the driver's error
  const { code, message = '' } = Object(original) as { code?: string, message?: string }
  if (code === '3F000' && message.includes(`"${schema}"`)) {
    return new LeadershipError(`this database has no schema ${schema}; install the guard with \`omnirelay guard sql\``, { cause: error })
  }
  const [, scope, fence, required] = code === 'LD003' && staleText.exec(message) || []
  return scope === undefined ? error : Object.assign(new StaleToken(scope, Number(fence), Number(required)), { cause: error })
}
