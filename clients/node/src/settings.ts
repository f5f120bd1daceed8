import { randomUUID, X509Certificate } from 'node:crypto'
import { hostname } from 'node:os'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { Opened } from './api.js'
import { readCluster, type Cluster } from './cluster.js'
import { messageOf } from './errors.js'
import { checkPem, readText } from './input-files.js'
import { safeLog, type Log } from './log.js'
import { prefetch } from './lookup.js'
import type { ClientOptions } from './options.js'
import { masked } from './secrets.js'
import { chooseStore, defaultTtl, type Store } from './store.js'
import { checkDuration, fromDuration } from './time.js'
import { tokenFrom } from './token.js'
import { exitLabel, Witness } from './witness.js'

const maxEndpoints = 64, maxLabels = 16

interface Credentials {
  context: SecureContext
  member: string | undefined
  /** The dates of the certificate, in Unix milliseconds. */
  validity: { start: number, end: number } | undefined
}

const bearerIds = new WeakMap<object, string>()
const safeTtls = new Map<string, number>() // by a cluster's URLs, its first report; later ones vary with the round trips
let warnedOfRegistry = false, warnedOfTtl = false // once per process, because each call may have its own client
let latest: { files: string, credentials: Credentials } | undefined // parsing them costs more than a job

/** A client's options, checked and with their defaults. */
export class Settings {
  /** It is undefined for a cluster. */
  readonly store: Store | undefined
  readonly urls: URL[]
  /** Whether the user has chosen the TTL. */
  readonly fixedTtl: boolean
  readonly grace: number | undefined
  readonly process: string
  readonly log: Log
  readonly witness: Witness | undefined
  /** It is equal for clients that can share their sessions and connections. */
  readonly key: string
  readonly tokenFile: string | undefined
  /** What the cluster file lacks, if anything. It only explains a refusal, because a grant can make any credential a member's. */
  readonly lack: string | undefined
  /** Whether a node has accepted the credential. */
  accepted = false
  readonly #ttl: number
  readonly #cluster: string
  readonly #options: ClientOptions
  readonly #files: Pick<Cluster, 'ca' | 'cert' | 'key'>
  readonly #witnessed: boolean
  #credentials: Credentials | undefined

  constructor(options: ClientOptions) {
    this.#options = { ...options }
    this.log = safeLog(options.log)
    this.store = chooseStore(options, this.log)
    this.#ttl = this.store?.ttl ?? checkDuration('ttl', options.ttl ?? defaultTtl, 100, 3_600_000)
    this.fixedTtl = typeof options.ttl === 'number'
    const grace = options.grace ?? undefined
    this.grace = grace === undefined ? undefined : checkDuration('grace', grace, 0)
    this.process = processName(options.process)
    const cluster: Cluster = this.store || options.endpoints && !options.cluster ? { endpoints: [] } : readCluster(options.cluster)
    this.urls = this.store ? [new URL('http://child')] : parseEndpoints(options.endpoints ?? cluster.endpoints)
    this.#cluster = this.urls.join(' ')
    const hasOwn = Boolean(options.cert || options.key || options.bearer || options.tokenFile)
    const { cert, key, tokenFile } = hasOwn ? options : cluster
    this.lack = hasOwn ? undefined : cluster.lack
    if (tokenFile && options.bearer) throw new TypeError('both bearer and tokenFile are set; set only one of them')
    if (!cert !== !key) throw new TypeError('only one of cert and key is set; set both, or use a bearer token')
    this.#files = { ca: options.ca ?? cluster.ca, cert, key }
    const witness = options.witness || process.env.OMNIRELAY_WITNESS || cluster.witness
    this.witness = Witness.at(witness)
    this.#witnessed = this.store ? witness !== 'off' : this.witness !== undefined
    const { bearer, member, labels, address, weight } = options
    if (typeof bearer === 'function' && !bearerIds.has(bearer)) bearerIds.set(bearer, randomUUID())
    const credential = [this.#files, tokenFile, typeof bearer === 'function' ? bearerIds.get(bearer) : bearer]
    const ttl = this.store?.ttl ?? options.ttl
    this.key = JSON.stringify([this.store, this.urls, credential, ttl, member, this.process, labels, address, weight, witness])
    if (this.store) return
    if (options.registry !== undefined) {
      throw new TypeError('registry names a registry in a store, but this call uses a cluster; pass store too, or leave it out')
    }
    if (process.env.LEADERSHIP_REGISTRY && !warnedOfRegistry) {
      warnedOfRegistry = true
      this.log('a cluster has only one registry, so LEADERSHIP_REGISTRY is ignored; give each tenant its own scopes')
    }
    this.tokenFile = tokenFile
    if (tokenFile) {
      const token = namingOrigin(hasOwn ? undefined : cluster.path, () => tokenFrom(tokenFile))
      this.#options = { ...options, bearer: token, member: options.member ?? '' }
    }
    this.#credentials = namingOrigin(hasOwn && options.ca ? undefined : cluster.path, () => this.#readCredentials())
    for (const url of this.urls) prefetch(url.hostname)
  }

  /** Unless the user has chosen it, it is at least the cluster's safe TTL, once that is known. */
  get ttl(): number {
    return this.fixedTtl ? this.#ttl : Math.max(this.#ttl, safeTtls.get(this.#cluster) ?? 0)
  }

  /** Whether the TTL may yet be raised. Nodes report the safe TTL only when they open a session, so that one must lead nothing. */
  get awaitsSafeTtl(): boolean {
    return !this.fixedTtl && !this.store && !safeTtls.has(this.#cluster)
  }

  /** Notes what a node calls safe, and logs if the user's TTL is shorter. */
  noteSafeTtl({ safeTtl }: Opened): void {
    const safe = Math.round(fromDuration(safeTtl ?? '0s'))
    if (!safeTtls.has(this.#cluster)) safeTtls.set(this.#cluster, safe)
    if (!this.fixedTtl || this.ttl >= safe || warnedOfTtl) return
    warnedOfTtl = true
    this.log('the TTL is too short for this cluster: the loss of a node can cost this member its scopes; ' +
      `raise ttl from ${this.ttl} to at least ${safe}`)
  }

  get certFile(): string | undefined {
    return this.#files.cert
  }

  /** Reads the current certificates (renewal). */
  credentials(): Credentials | undefined {
    try {
      this.#credentials = this.#readCredentials()
    } catch {
      // The last good ones stay in use while the files are being replaced.
    }
    return this.#credentials
  }

  #readCredentials(): Credentials {
    const read = (name: 'ca' | 'cert' | 'key'): string | undefined => {
      const path = this.#files[name]
      if (path && (typeof path !== 'string' || path.includes('-----'))) throw new Error(`${name} is not a path`) // never print a key
      return path ? readText(path) : undefined
    }
    try {
      const ca = read('ca'), cert = read('cert'), key = read('key'), files = [ca, cert, key].map(String).join('\0')
      if (latest?.files === files) return latest.credentials
      for (const [path, text] of [[this.#files.ca, ca], [this.#files.cert, cert], [this.#files.key, key]]) {
        if (path) checkPem(path, text ?? '')
      }
      if (ca) new X509Certificate(ca) // createSecureContext accepts a file without certificates, and then trusts nobody
      const context = createSecureContext({ ca, cert, key }), parsed = cert ? new X509Certificate(cert) : undefined
      const validity = parsed && { start: Date.parse(parsed.validFrom), end: Date.parse(parsed.validTo) }
      latest = { files, credentials: { context, member: parsed && memberOfCertificate(parsed), validity } }
      return latest.credentials
    } catch (cause) {
      // OpenSSL's errors, such as that of a key for another certificate, name no file.
      const named = cause instanceof Error && 'library' in cause ? ` (${Object.values(this.#files).filter(Boolean).join(', ')})` : ''
      throw new Error(`ca, cert and key must be the paths of PEM files${named}: ${messageOf(cause)}`, { cause })
    }
  }

  get hasBearer(): boolean {
    return Boolean(this.#options.bearer)
  }

  async bearer(): Promise<string | undefined> {
    const { bearer } = this.#options
    return (typeof bearer === 'function' ? await bearer() : bearer)?.trim() // a token from a file may end with a newline
  }

  /** Whether a refused token was valid before, and may yet be replaced. */
  get awaitsRenewal(): boolean {
    return this.accepted && typeof this.#options.bearer === 'function'
  }

  /**
   * Returns the fields that describe this process when it opens a session. With an empty member id, the nodes decide.
   * With `holdsLocks`, the registrar never rebalances what the session leads.
   */
  async identity({ holdsLocks = false } = {}): Promise<{ memberId: string, [field: string]: unknown }> {
    const { member, bearer, address, weight } = this.#options
    const labels = { ...this.#options.labels, ...holdsLocks && { 'holds-locks': 'true' } }
    const isWitnessed = this.#witnessed && Object.keys(labels).length < maxLabels // otherwise a crash leaves the session to expire
    const memberId = this.store?.member ?? member ?? (bearer ? memberOfToken(await this.bearer()) : this.#credentials?.member) ?? ''
    return { memberId, process: this.process, labels: { ...labels, ...isWitnessed && exitLabel }, address, weight }
  }
}

// Adds to an error the cluster file, if any, that names the files. The error keeps its class and its code.
function namingOrigin<T>(clusterFile: string | undefined, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (clusterFile && error instanceof Error) error.message += `; check the paths in the cluster file ${clusterFile}`
    throw error
  }
}

function parseEndpoints(endpoints: readonly string[]): URL[] {
  if (!Array.isArray(endpoints) || endpoints.length === 0 || endpoints.length > maxEndpoints) {
    throw new TypeError(`the endpoints must be an array of 1 to ${maxEndpoints} URLs`)
  }
  return endpoints.map((endpoint: string) => {
    const url = URL.canParse(endpoint) && new URL(endpoint)
    if (url && url.protocol === 'https:') return url
    throw new TypeError(masked(`invalid endpoint "${endpoint}"; write it like https://10.0.0.1:7411`))
  })
}

function processName(given?: string): string {
  const name = given || process.env.OMNIRELAY_PROCESS || `${hostname().replace(/[^\w.-]/g, '_').slice(0, 100)}-${process.pid}`
  if (/^[\w.-]{1,128}$/.test(name)) return name
  throw new TypeError(`invalid process name "${name.slice(0, 80)}"; use up to 128 letters, digits, dots, underscores or hyphens`)
}

function memberOfCertificate(certificate: X509Certificate): string | undefined {
  return /URI:spiffe:\/\/[^/]+\/member\/([^,]+)/.exec(certificate.subjectAltName ?? '')?.[1]
}

function memberOfToken(token = ''): string | undefined {
  try {
    return (JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString()) as { member?: string }).member
  } catch {
    return undefined // the caller reports this without quoting the token
  }
}
