import { existsSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { messageOf } from './errors.js'
import { parseJson, readText } from './input-files.js'
import { masked } from './secrets.js'

/** The content of a cluster file, with absolute paths. */
export interface Cluster {
  path?: string
  endpoints: readonly string[]
  ca?: string | undefined
  cert?: string | undefined
  key?: string | undefined
  tokenFile?: string | undefined
  witness?: string | undefined
  /** Says that the file has no credential for a member, if so. */
  lack?: string | undefined
}

interface ClusterFile {
  nodes: { http?: string }[]
  ca?: string
  clients?: Partial<Record<string, { cert?: string, key?: string, tokenFile?: string }>>
  witness?: string
}

const maxBytes = 1 << 20

let latest: { file: string, text: string, cluster: Readonly<Cluster> } | undefined // every call reads the file, but few must parse it

/** Returns the path, or else the first cluster file in the places in which the Go SDK looks. */
export function findCluster(path = process.env.OMNIRELAY_CLUSTER): string | undefined {
  return path || ['.dev/cluster.json', join(userConfig(), 'omnirelay/cluster.json'), '/etc/omnirelay/cluster.json'].find(existsSync)
}

export function readCluster(path?: string): Readonly<Cluster> {
  let file = findCluster(path)
  if (!file) {
    throw new Error('no cluster file found; pass a database URL as store, start a cluster with `leaderd dev`, set OMNIRELAY_CLUSTER, ' +
      'or pass endpoints')
  }
  if (masked(file) !== file && !existsSync(file)) {
    throw new Error(`the cluster file ${masked(file)} does not exist; pass a database URL as store`)
  }
  try {
    file = resolve(file, statSync(file).isDirectory() ? 'cluster.json' : '')
    const status = statSync(file)
    if (!status.isFile() || status.size > maxBytes) throw new Error('it is not a regular file of at most 1 MiB')
    const text = readText(file)
    if (latest?.file !== file || latest.text !== text) latest = { file, text, cluster: parse(text, file) }
    return latest.cluster
  } catch (cause) {
    throw new Error(`the cluster file ${file} must be JSON with nodes[].http, ca and clients: ${messageOf(cause)}`, { cause })
  }
}

function parse(text: string, file: string): Cluster {
  const { nodes, ca, clients, witness } = parseJson(text) as ClusterFile
  const beside = (name?: string): string | undefined => name ? resolve(dirname(file), name) : undefined
  const [member, reader] = [clients?.member, clients?.read].map(own => own?.cert || own?.key || own?.tokenFile ? own : undefined)
  const client = member ?? reader
  const lack = reader
    ? `the cluster file ${file} has a credential only for reading; add clients.member to lead a scope or run a job`
    : `no credential found in the cluster file ${file}; add clients.member, or clients.read for reading`
  return {
    path: file,
    endpoints: nodes.flatMap(node => node.http ? [node.http] : []),
    ca: beside(ca),
    cert: beside(client?.cert),
    key: beside(client?.key),
    tokenFile: beside(client?.tokenFile),
    witness: witness === 'off' ? witness : beside(witness),
    lack: member ? undefined : lack,
  }
}

function userConfig(): string {
  if (process.platform === 'win32') return process.env.APPDATA ?? ''
  if (process.platform === 'darwin') return join(homedir(), 'Library/Application Support')
  return process.env.XDG_CONFIG_HOME || join(process.env.HOME ?? '/', '.config') // homedir() throws for a user without a home
}
