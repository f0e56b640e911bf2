import { networkReason } from '@sluice/foundation'
import { checkRootCertificate, readRows } from '@sluice/postgres'
import pg from 'pg'
import { type BrokerDatabase, brokerDatabases } from '../supervisor/broker-databases.js'
import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { redactedUrl } from '../supervisor/database-url.js'
import { table } from '../terminal/text-table.js'

export interface SqlOptions {
  readonly dataDirectory: string
  /** SELECT, VALUES, TABLE or WITH. */
  readonly query: string
  /** Whose database is asked; the first one when undefined. */
  readonly brokerId: number | undefined
  /** Rows shown at most. */
  readonly rowsMax: number
}

const CONNECT_TIMEOUT_MS = 5000
const STATEMENT_TIMEOUT_MS = 120_000

/** What was asked cannot be answered; the message says why. */
class SqlError extends Error {
  override readonly name = 'SqlError'
}

/** Runs a query in the database of a broker, where it can change nothing. @returns lines to print */
export async function runSql(options: SqlOptions): Promise<readonly string[]> {
  const { query, rowsMax } = options
  const broker = findDatabase(options)
  checkRootCertificate(broker.database)
  const client = new pg.Client({
    connectionString: broker.database,
    application_name: 'sluice sql',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    statement_timeout: STATEMENT_TIMEOUT_MS,
    // When the server's machine is gone, nobody else ends the wait.
    query_timeout: STATEMENT_TIMEOUT_MS + CONNECT_TIMEOUT_MS,
    // Every value as PostgreSQL writes it.
    types: { getTypeParser: () => (text: string) => text },
  })
  // A connection that breaks while idle says so here; the query that needs it fails as well.
  client.on('error', () => undefined)
  try {
    await client.connect()
  } catch (cause) {
    const address = redactedUrl(broker.database)
    throw new SqlError(
      `the database of ${broker.name}, ${address}, does not answer (${networkReason(cause)}): does the cluster run?`,
      { cause },
    )
  }
  try {
    const { columns, rows, isCut } = await readRows(client, query, { rowsMax })
    const count = isCut
      ? `the first ${rowsMax} rows; --rows shows more`
      : rows.length === 1
        ? '1 row'
        : `${rows.length} rows`
    return [
      ...table([columns, ...rows.map((row) => row.map(shownValue))]),
      `(${count}, from the database of ${broker.name})`,
    ]
  } catch (cause) {
    throw new SqlError(`PostgreSQL refuses the query: ${networkReason(cause)}`, { cause })
  } finally {
    await client.end().catch(() => undefined)
  }
}

/** @throws SqlError when the data directory has no such broker */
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
      ? `the cluster in ${dataDirectory} was last started by a version that did not note where its databases are: start it again`
      : `no broker has the number ${brokerId}; there are ${known}`,
  )
}

/** On one line, as far as it is one. */
function shownValue(value: string | null): string {
  return (value ?? '').replaceAll('\r', '\\r').replaceAll('\n', '\\n').replaceAll('\t', '\\t')
}
