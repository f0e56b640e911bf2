import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { machineSummary } from '../machine/machine-summary.js'
import { machineBroker } from './known-brokers.js'
import { hostAndPort, httpAddress } from '../supervisor/address.js'
import { type ProcessEntry, readClusterFile } from '../data-directory/cluster-file.js'
import { INTERNAL_HOST } from '../supervisor/cluster-plan.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { redactedUrl, withCredentialsOf } from '../supervisor/database-url.js'
import { kafkaBrokers } from '../supervisor/kafka-listener.js'
import { stillRuns } from '../supervisor/leftovers.js'
import { table } from '../terminal/text-table.js'

/**
 * Formats the processes of the cluster in a data directory, with their state.
 *
 * @returns the lines to print, and whether every process of the cluster is running
 */
export function describeStatus(dataDirectory: string): {
  readonly lines: string[]
  readonly running: boolean
} {
  const state = readClusterFile(dataPaths(dataDirectory).clusterFile)
  if (state === undefined)
    return { lines: [`No cluster has been started in ${dataDirectory}.`], running: false }
  const withLife = (entry: ProcessEntry): { entry: ProcessEntry; alive: boolean } => ({
    entry,
    alive: stillRuns(state.clusterId, entry),
  })
  const own = state.processes.map(withLife)
  const all = [...own, ...extraBrokers(dataDirectory).map(withLife)]
  const bootstrap = kafkaBrokers(all.filter(({ alive }) => alive).map(({ entry }) => entry))
  const rows = all.map(({ entry, alive }) => [
    entry.name,
    entry.pid === null ? '-' : String(entry.pid),
    entry.port === null ? '-' : String(entry.port),
    alive ? 'alive' : 'not running',
    entry.database === undefined ? '' : redactedUrl(entry.database),
  ])
  const scheme = (state.machine?.tls ?? 'off') === 'off' ? 'http' : 'https'
  return {
    lines: [
      `Cluster ${state.clusterId} in ${dataDirectory}, public address ${httpAddress(state.host, state.port, scheme)}`,
      ...(bootstrap.length === 0 ? [] : [`Kafka bootstrap servers ${bootstrap.join(',')}`]),
      ...table([['process', 'pid', 'port', 'state', 'database'], ...rows]),
    ],
    running: own.length > 0 && own.every(({ alive }) => alive),
  }
}

/** Returns the additional status lines of a running machine. A local cluster has none. */
export async function describeMachine(dataDirectory: string): Promise<string[]> {
  const paths = dataPaths(dataDirectory)
  const state = readClusterFile(paths.clusterFile)
  if (state?.machine === undefined) return []
  const { id } = machineBroker(dataDirectory)
  if (id === undefined) return ['', 'This machine has not joined its cluster yet.']
  const summary = await machineSummary(paths, state.machine.address, httpAddress(state.host, state.port))
  return ['', `This machine runs broker ${id}.`, ...summary]
}

/** Lists the brokers started with `sluice broker`, each of which has its own `cluster.json`. */
export function extraBrokers(dataDirectory: string): ProcessEntry[] {
  const serverUrl = readClusterFile(dataPaths(dataDirectory).clusterFile)?.postgresUrl ?? null
  return readdirSync(dataDirectory)
    .filter((name) => name.startsWith('broker-extra-'))
    .flatMap((name) => readClusterFile(join(dataDirectory, name, 'cluster.json'))?.processes ?? [])
    .filter(({ kind }) => kind === 'broker')
    .map((entry) =>
      // The server's password may have been set or changed since this broker last ran.
      entry.database === undefined || serverUrl === null
        ? entry
        : { ...entry, database: withCredentialsOf(serverUrl, entry.database) },
    )
}

/** Lists the addresses of a local cluster's running brokers or, on a machine, of all brokers in its cluster. */
export function brokerAddresses(dataDirectory: string): string[] {
  const state = readClusterFile(dataPaths(dataDirectory).clusterFile)
  if (state === undefined) return []
  if (state.machine !== undefined)
    return machineBroker(dataDirectory).members.map(({ host, port }) => hostAndPort(host, port))
  return [...state.processes, ...extraBrokers(dataDirectory)]
    .filter((entry) => entry.kind === 'broker' && entry.port !== null && stillRuns(state.clusterId, entry))
    .map(({ port }) => `${INTERNAL_HOST}:${port}`)
}
