import type { Log } from './log.js'

/** Says how to reach the store or the cluster, and describes this process. All durations are in milliseconds. */
export interface ClientOptions {
  /** The URL of a PostgreSQL, etcd or Redis, for direct mode. The default is `OMNIRELAY_STORE`. */
  store?: string | undefined
  /** The name of the registry in the store. The default is `LEADERSHIP_REGISTRY`. */
  registry?: string | undefined
  /** The cluster file or its directory. The default is `OMNIRELAY_CLUSTER`, else that of `leaderd dev`, else `/etc/omnirelay`. */
  cluster?: string | undefined
  /** The nodes' URLs, such as `https://10.0.0.1:7411`. With these, no cluster file is read unless `cluster` names one. */
  endpoints?: readonly string[] | undefined
  /** The path of the CA certificates in PEM format. The default is the cluster file's, or else those of Node.js. */
  ca?: string | undefined
  /** The path of the member's certificate. A renewed one takes effect after a failure, or before the old one expires. */
  cert?: string | undefined
  /** The path of the certificate's private key. */
  key?: string | undefined
  /** A bearer token, or a function that returns the current one. The function is called for every request. */
  bearer?: string | (() => string | Promise<string>) | undefined
  /** The path of a file that contains the bearer token. It is read again for every request. The default is the cluster file's. */
  tokenFile?: string | undefined
  /** The member id. The default is the credential's, and in direct mode the name of the script. */
  member?: string | undefined
  /** The name of this process in tokens and events. The default is `OMNIRELAY_PROCESS`, or else HOST-PID. */
  process?: string | undefined
  /** Up to 14 labels that describe this process, such as its `zone`. */
  labels?: Readonly<Record<string, string>> | undefined
  /** The host:port at which this process accepts calls. It is published in its tokens. */
  address?: string | undefined
  /** This process's relative share of scopes when they are balanced, from 1 to 1,000. */
  weight?: number | undefined
  /**
   * How long a session lasts without a keepalive: from 100 ms to an hour. The default is 4 s, or the cluster's safe TTL if that is longer.
   * In direct mode it is 1 s to a minute. There a job may set up to ten minutes, and by default can get a longer lease.
   */
  ttl?: number | undefined
  /**
   * How long work may take to settle after it was told to stop. The scope is then released, although the work still runs.
   * By default there is no limit: while the lease is renewed, the successor waits for the work.
   */
  grace?: number | undefined
  /** The socket of the witness, or `off`. The default is `OMNIRELAY_WITNESS`, the cluster file's, or the machine's. */
  witness?: string | undefined
  /** Receives warnings. The default writes them to standard error. */
  log?: Log | undefined
}

export interface RunOptions {
  /** Ends the call. Work in progress is told to stop, and the call waits for it. */
  signal?: AbortSignal | undefined
  /** The kind of the scopes that name none. */
  kind?: string | undefined
}

export interface LeadOptions extends RunOptions {
  /** If false, the call throws {@link Busy} instead of waiting for another leader. It still waits for an unreachable cluster. */
  wait?: boolean | undefined
  /**
   * The call throws {@link GaveUp} if it has waited this long. It does not limit the work.
   * While the registry answers, it waits up to 5 s more for a pending request, and still runs if that wins the scope.
   * A later win is released in the background.
   * With 0, the call tries once, for up to 5 s.
   */
  timeout?: number | undefined
}

export interface LockOptions extends LeadOptions {
  /**
   * True if the scope needs a leader only while somebody wants it. If this process dies inside the work, an undeclared scope
   * then alerts for an hour, and not until it is led again or retired.
   */
  lock?: boolean | undefined
}

export interface JobOptions extends LeadOptions {
  /** How many runs of the key may begin, among all processes. With 1, the key runs at most once. */
  attempts?: number | undefined
  /** The work is told to stop after this time. Without a `grace`, the scope is released 30 s later. */
  maxRunTime?: number | undefined
  /** The job is reported as overdue after this time without a success. The default is one and a half periods. */
  overdueAfter?: number | undefined
}

export interface PeriodOptions extends JobOptions {
  /** The time zone whose clocks the periods follow, such as `Europe/Berlin`. The default is UTC. */
  timeZone?: string | undefined
}

export interface ReadOptions {
  /** Ends the call, which otherwise waits for an unreachable cluster. */
  signal?: AbortSignal | undefined
}

/** The names of a type's options. The compiler checks that none is missing. */
export type Names<T> = Record<keyof T, true>

export const clientNames: Names<ClientOptions> = {
  store: true, cluster: true, endpoints: true, ca: true, cert: true, key: true, bearer: true, tokenFile: true, member: true, process: true,
  labels: true, address: true, weight: true, ttl: true, grace: true, witness: true, log: true, registry: true,
}
export const runNames: Names<RunOptions> = { signal: true, kind: true }
export const leadNames: Names<LeadOptions> = { ...runNames, wait: true, timeout: true }
export const lockNames: Names<LockOptions> = { ...leadNames, lock: true }
export const jobNames: Names<JobOptions> = { ...leadNames, attempts: true, maxRunTime: true, overdueAfter: true }
export const periodNames: Names<PeriodOptions> = { ...jobNames, timeZone: true }
export const readNames: Names<ReadOptions> = { signal: true }

/** Refuses unknown options, because a misspelled one could run a job twice. */
export function checkNames(owner: string, options: unknown, ...known: object[]): void {
  if (typeof options !== 'object' || options === null) throw new TypeError(`the options of ${owner} must be an object`)
  const unknown = Object.keys(options).find(name => !known.some(names => Object.hasOwn(names, name)))
  if (unknown !== undefined) {
    throw new TypeError(`unknown option "${unknown.slice(0, 80)}"; ${owner} takes ${known.flatMap(Object.keys).join(', ')}`)
  }
}
