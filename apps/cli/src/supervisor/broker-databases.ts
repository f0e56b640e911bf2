import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { extraBrokers } from '../commands/status-command.js'

/** The database of a broker. */
export interface BrokerDatabase {
  /** Of the broker: `broker-1`. */
  readonly name: string
  readonly id: number
  /** `postgres://…`; may carry a password. */
  readonly database: string
}

/** The databases of the brokers that a data directory was last started with. */
export function brokerDatabases(dataDirectory: string): readonly BrokerDatabase[] {
  const state = readClusterFile(dataPaths(dataDirectory).clusterFile)
  if (state === undefined) return []
  return [...state.processes, ...extraBrokers(dataDirectory)].flatMap(({ kind, name, id, database }) =>
    kind === 'broker' && database !== undefined ? [{ name, id, database }] : [],
  )
}
