import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { decodeUtf8, messageOf } from '@sluice/foundation'
import { type MachineRecord, parseMachineRecord } from '../machine/machine-record.js'
import { dataPaths } from './data-paths.js'
import { redactedUrl } from '../supervisor/database-url.js'

const PROCESS_KINDS = [
  'supervisor',
  'postgres',
  'broker',
  'write-manager',
  'read-manager',
  'load-balancer',
] as const
export type ProcessKind = (typeof PROCESS_KINDS)[number]

export interface KafkaAddress {
  readonly host: string
  readonly port: number
}

export interface ProcessEntry {
  readonly name: string
  readonly kind: ProcessKind
  readonly id: number
  /** Null while the process is not running. */
  readonly pid: number | null
  readonly port: number | null
  /** For a broker, the URL of its database. It may contain a password. */
  readonly database?: string
  readonly kafka?: KafkaAddress
  /** With `--single`, the start time of the hosting process, which guards against pid reuse. */
  readonly hostStartedAt?: string
}

export interface ClusterState {
  /**
   * 2 with `machine`, and 3 if that has a CA, so that older versions reject the directory instead of running it as a
   * local cluster, or in plaintext.
   */
  readonly version: 1 | 2 | 3
  readonly machine?: MachineRecord
  /** 32 hex digits. */
  readonly clusterId: string
  readonly host: string
  readonly port: number
  /** Null until `sluice start` has connected to the server. */
  readonly postgresUrl: string | null
  /** Set if the cluster was started with an admin key. */
  readonly hasAdminKey?: true
  readonly processes: readonly ProcessEntry[]
}

export function versionWith({ tls }: MachineRecord): ClusterState['version'] {
  return tls === 'off' ? 2 : 3
}

export function newClusterId(): string {
  return randomBytes(16).toString('hex')
}

/** Returns undefined if the file does not exist, and throws an error that names the file if it is invalid. */
export function readClusterFile(path: string): ClusterState | undefined {
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  try {
    return parseClusterState(JSON.parse(decodeUtf8(bytes)))
  } catch (cause) {
    throw new Error(`${path} cannot be read (${messageOf(cause)}); ${remedyFor(path, cause)}`, { cause })
  }
}

class NewerVersionError extends Error {
  override readonly name = 'NewerVersionError'
}

function remedyFor(path: string, cause: unknown): string {
  if (cause instanceof NewerVersionError)
    return 'a newer version of Sluice wrote it, so use that version or a later one'
  return existsSync(dataPaths(dirname(path)).joinToken)
    ? 'repair or restore the file, or replace this machine (see docs/operating/operations.md)'
    : 'repair or restore the file, or start a new cluster in another data directory'
}

export function isMachineDirectory(directory: string): boolean {
  return readClusterFile(dataPaths(directory).clusterFile)?.machine !== undefined
}

/** Replaces the file atomically: a reader sees either the old state or the new one, even after a crash. */
export function writeClusterFile(path: string, state: ClusterState): void {
  mkdirSync(dirname(path), { recursive: true })
  const draft = `${path}.${process.pid}.tmp`
  // The file is private, because the PostgreSQL URL may contain a password.
  writeFileSync(draft, textOf(state), { mode: 0o600, flush: true })
  renameSync(draft, path)
}

/**
 * Returns the text of `cluster.json` without database passwords, for a backup. The next start writes the real
 * connection strings again.
 */
export function redactedClusterFile(state: ClusterState): string {
  const processes = state.processes.map((entry) =>
    entry.database === undefined ? entry : { ...entry, database: redactedUrl(entry.database) },
  )
  return textOf({ ...state, postgresUrl: null, processes })
}

function textOf(state: ClusterState): string {
  return `${JSON.stringify(state, null, 2)}\n`
}

function parseClusterState(value: unknown): ClusterState {
  const record = toRecord(value, 'the state')
  const { version, clusterId, host, port, postgresUrl, hasAdminKey, processes } = record
  if (typeof version === 'number' && version > 3) throw new NewerVersionError(`unknown version ${version}`)
  if (version !== 1 && version !== 2 && version !== 3) throw new Error(`unknown version ${String(version)}`)
  if (typeof clusterId !== 'string' || !/^[0-9a-f]{32}$/.test(clusterId))
    throw new Error('clusterId is not 32 hex digits')
  if (typeof host !== 'string') throw new Error('host is not a string')
  if (postgresUrl !== null && typeof postgresUrl !== 'string') throw new Error('postgresUrl is not a string')
  if (!Array.isArray(processes)) throw new Error('processes is not an array')
  return {
    version,
    clusterId,
    host,
    port: toNumber(port, 'port'),
    postgresUrl,
    ...(hasAdminKey === true ? { hasAdminKey } : {}),
    ...(version !== 1 && { machine: parseMachineRecord(record['machine']) }),
    processes: processes.map(parseEntry),
  }
}

function parseEntry(value: unknown): ProcessEntry {
  const { name, kind, id, pid, port, database, kafka, hostStartedAt } = toRecord(value, 'a process')
  if (typeof name !== 'string') throw new Error('the name of a process is not a string')
  const known = PROCESS_KINDS.find((one) => one === kind)
  if (known === undefined) throw new Error(`process ${name} has an unknown kind`)
  return {
    name,
    kind: known,
    id: toNumber(id, `id of ${name}`),
    pid: pid === null ? null : toNumber(pid, `pid of ${name}`),
    port: port === null ? null : toNumber(port, `port of ${name}`),
    ...(typeof database === 'string' ? { database } : {}),
    ...(kafka === undefined ? {} : { kafka: parseKafkaAddress(kafka, name) }),
    ...(typeof hostStartedAt === 'string' ? { hostStartedAt } : {}),
  }
}

function parseKafkaAddress(value: unknown, name: string): KafkaAddress {
  const { host, port } = toRecord(value, `the Kafka address of ${name}`)
  if (typeof host !== 'string') throw new Error(`the Kafka host of ${name} is not a string`)
  return { host, port: toNumber(port, `the Kafka port of ${name}`) }
}

function toRecord(value: unknown, what: string): Readonly<Record<string, unknown>> & ClusterFields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error(`${what} is not an object`)
  return value as Readonly<Record<string, unknown>> & ClusterFields
}

/** The fields of `cluster.json` before validation. */
interface ClusterFields {
  readonly version?: unknown
  readonly clusterId?: unknown
  readonly host?: unknown
  readonly port?: unknown
  readonly postgresUrl?: unknown
  readonly processes?: unknown
  readonly name?: unknown
  readonly kind?: unknown
  readonly id?: unknown
  readonly pid?: unknown
  readonly database?: unknown
  readonly kafka?: unknown
  readonly hasAdminKey?: unknown
  readonly hostStartedAt?: unknown
}

function toNumber(value: unknown, what: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw new Error(`${what} is not a number`)
  return value
}
