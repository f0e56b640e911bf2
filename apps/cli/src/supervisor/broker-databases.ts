import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { extraBrokers } from '../commands/status-command.js'
import { stillRuns } from './leftovers.js'

export interface BrokerDatabase {
  /** Name of the broker, such as `broker-1`. */
  readonly name: string
  readonly id: number
  /** Connection string, which may contain a password. */
  readonly database: string
  readonly isRunning: () => boolean
}

export function brokerDatabases(dataDirectory: string): readonly BrokerDatabase[] {
  const state = readClusterFile(dataPaths(dataDirectory).clusterFile)
  if (state === undefined) return []
  return [...state.processes, ...extraBrokers(dataDirectory)].flatMap((entry) => {
    const { kind, name, id, database } = entry
    const isRunning = (): boolean => stillRuns(state.clusterId, entry)
    return kind === 'broker' && database !== undefined ? [{ name, id, database, isRunning }] : []
  })
}
