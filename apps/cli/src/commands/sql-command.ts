import { existsSync } from 'node:fs'
import { databaseReason, networkReason } from '@sluice/foundation'
import { checkRootCertificate, readRows } from '@sluice/postgres'
import pg from 'pg'
import { type BrokerDatabase, brokerDatabases } from '../supervisor/broker-databases.js'
import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { DataLock } from '../data-directory/data-lock.js'
import type { OpenDatabases } from '../supervisor/database-opener.js'
import { addressOn } from '../supervisor/database-server.js'
import { leftovers } from '../supervisor/leftovers.js'
import { redactedUrl } from '../supervisor/database-url.js'
import { printable } from '../terminal/printable.js'
import { table } from '../terminal/text-table.js'
import { counted } from '../terminal/amount-text.js'
import { type Coverage, coverageOf, hasReadPartitions, metadataIndexOf, missingText } from './sql-coverage.js'

export interface SqlOptions {
  readonly dataDirectory: string
  /** A SELECT, VALUES, TABLE or WITH statement. */
  readonly query: string
  /** Defaults to a live broker that has every partition. */
  readonly brokerId: number | undefined
  readonly rowsMax: number
  /** Starts the embedded server if the cluster is stopped. */
  readonly openDatabases?: OpenDatabases
}

const CONNECT_TIMEOUT_MS = 5000
const STATEMENT_TIMEOUT_MS = 120_000

/** The message is meant for the user. */
class SqlError extends Error {
  override readonly name = 'SqlError'
}

interface Connection {
  readonly broker: BrokerDatabase
  readonly client: pg.Client
}

type Candidate = Connection & Coverage

export async function runSql(options: SqlOptions): Promise<readonly string[]> {
  const { dataDirectory, openDatabases } = options
  const named = findDatabase(options)
  const brokers = options.brokerId === undefined ? brokerDatabases(dataDirectory) : [named]
  const paths = dataPaths(dataDirectory)
  const isStopped =
    DataLock.holder(paths.lock) === undefined && leftovers(readClusterFile(paths.clusterFile)!).length === 0
  if (openDatabases === undefined || !isStopped || !existsSync(paths.postgres))
    return queryOneOf(brokers, options, isStopped)
  const lock = DataLock.take(paths.lock)
  try {
    const server = await openDatabases(paths, undefined, () => undefined)
    const opened = brokers.map((broker) => ({ ...broker, database: addressOn(server, broker.database) }))
    return await queryOneOf(opened, options, isStopped).finally(() => server.stop())
  } finally {
    lock.release()
  }
}

async function queryOneOf(
  brokers: readonly BrokerDatabase[],
  options: SqlOptions,
  isClusterStopped: boolean,
): Promise<readonly string[]> {
  const attempts = await Promise.allSettled(brokers.map(connect))
  const connections = attempts.flatMap((attempt) => (attempt.status === 'fulfilled' ? attempt.value : []))
  if (connections.length === 0) throw (attempts[0] as PromiseRejectedResult).reason
  try {
    // A named broker's database is queried even if its metadata is damaged.
    const candidates = await rank(connections, isClusterStopped).catch((cause: unknown) => {
      if (options.brokerId !== undefined) return []
      throw new SqlError(`cannot choose a broker (${databaseReason(cause)}): pass --broker`, { cause })
    })
    return await select(candidates[0] ?? connections[0]!, candidates, options)
  } finally {
    await Promise.allSettled(connections.map(({ client }) => client.end()))
  }
}

/** Orders the brokers by how complete their databases are, according to the newest metadata among them. */
async function rank(connections: readonly Connection[], isClusterStopped: boolean): Promise<Candidate[]> {
  const indexes = await Promise.all(connections.map(({ client }) => metadataIndexOf(client)))
  const newest = connections[indexes.indexOf(Math.max(...indexes))]!.client
  const candidates: Candidate[] = []
  for (const { broker, client } of connections) {
    const coverage = await coverageOf(newest, broker.id)
    const isAlive = coverage.isAlive && (isClusterStopped || broker.isRunning())
    candidates.push({ broker, client, ...coverage, isAlive })
  }
  return candidates.sort((a, b) => Number(b.isAlive) - Number(a.isAlive) || a.missingCount - b.missingCount)
}

async function connect(broker: BrokerDatabase): Promise<Connection> {
  checkRootCertificate(broker.database)
  const client = new pg.Client({
    connectionString: broker.database,
    application_name: 'sluice sql',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    // A client-side timeout is needed in case the server's machine goes down.
    query_timeout: STATEMENT_TIMEOUT_MS + CONNECT_TIMEOUT_MS,
    // Keep every value in PostgreSQL's text format.
    types: { getTypeParser: () => (text: string) => text },
  })
  // An idle connection that breaks emits an error here. The next query fails too, and reports it.
  client.on('error', () => undefined)
  try {
    await client.connect()
  } catch (cause) {
    const address = redactedUrl(broker.database)
    throw new SqlError(
      `cannot connect to the database of ${broker.name} at ${address} (${databaseReason(cause)}): check that the cluster is running`,
      { cause },
    )
  }
  return { broker, client }
}

/** @param candidates the brokers that were considered, starting with the chosen one */
async function select(
  { broker, client }: Connection,
  candidates: readonly Candidate[],
  { query, rowsMax, brokerId }: SqlOptions,
): Promise<readonly string[]> {
  const { columns, rows, isCut } = await readRows(client, query, {
    rowsMax,
    timeoutMs: STATEMENT_TIMEOUT_MS,
  }).catch((cause: unknown) => {
    throw new SqlError(`PostgreSQL rejected the query: ${printable(networkReason(cause))}`, { cause })
  })
  const [chosen] = candidates
  const isPartial =
    chosen !== undefined &&
    (!chosen.isAlive || (chosen.missingCount > 0 && (await hasReadPartitions(client))))
  if (isPartial && brokerId === undefined)
    throw new SqlError(
      [
        'no live broker in this data directory has every partition, so the result could be incomplete: choose one with --broker',
        ...candidates.map((one) => `broker ${one.broker.id} ${gapsOf(one)}`),
      ].join('\n'),
    )
  const count = isCut
    ? `the first ${counted(rowsMax, 'row')}; --rows shows more`
    : counted(rows.length, 'row')
  return [
    ...table([columns, ...rows.map((row) => row.map(shownValue))]),
    `(${count}, from the database of ${broker.name}${isPartial ? `, which ${gapsOf(chosen)}` : ''})`,
  ]
}

function gapsOf(coverage: Coverage): string {
  const outdated = coverage.isAlive ? [] : ['is down and may be outdated']
  return [...outdated, ...(coverage.missingCount > 0 ? [missingText(coverage)] : [])].join(', and ')
}

/**
 * Returns the database of the given broker, or of the first broker if no id is given.
 * @throws SqlError if the data directory has no such broker
 */
export function findDatabase({
  dataDirectory,
  brokerId,
}: Pick<SqlOptions, 'dataDirectory' | 'brokerId'>): BrokerDatabase {
  if (readClusterFile(dataPaths(dataDirectory).clusterFile) === undefined)
    throw new SqlError(`no cluster has been started in ${dataDirectory}`)
  const brokers = brokerDatabases(dataDirectory)
  const found = brokerId === undefined ? brokers[0] : brokers.find(({ id }) => id === brokerId)
  if (found !== undefined) return found
  const known = brokers.map(({ id }) => id).join(', ')
  throw new SqlError(
    known === ''
      ? `the database URLs of the cluster in ${dataDirectory} are unknown, because an older version last started it: restart the cluster with this version`
      : `there is no broker ${brokerId}; the brokers are ${known}`,
  )
}

/** Escapes line breaks and tabs, so that a value fits on one line. */
function shownValue(value: string | null): string {
  return (value ?? '').replaceAll('\r', '\\r').replaceAll('\n', '\\n').replaceAll('\t', '\\t')
}
