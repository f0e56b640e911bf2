import { rm } from 'node:fs/promises'
import { type BackupContents, restoreBroker } from '@sluice/broker'
import { newClusterId, writeClusterFile } from '../../data-directory/cluster-file.js'
import type { DataPaths } from '../../data-directory/data-paths.js'
import {
  brokerNumbers,
  type ClusterShape,
  INTERNAL_HOST,
  planBrokers,
  portRequests,
} from '../../supervisor/cluster-plan.js'
import { PortClaims } from '../../supervisor/port-claims.js'
import { choosePorts } from '../../supervisor/ports.js'
import { entryOf } from '../../supervisor/process-plan.js'
import { beginRestore, type RestoreParts, startOnce } from '../cluster-restore.js'
import { counted } from '../../terminal/amount-text.js'

/**
 * Restores an online backup into a new data directory, as a new cluster with the number of brokers that the settings
 * name. The cluster is then started once, on loopback only, to verify it.
 * @throws BackupError, BrokerError
 */
export async function restoreOnline(
  backup: BackupContents,
  parts: RestoreParts,
  hadAccessControl: boolean,
): Promise<void> {
  const { start } = parts
  const paths = await beginRestore(parts)
  const claims = new PortClaims()
  try {
    await restoreBrokers(backup, parts, paths, claims)
  } finally {
    claims.release()
  }
  // The backup has no admin key, so a cluster that demanded a key gets a new one.
  const accessControl = hadAccessControl || backup.metadata.accessKeys !== undefined
  await startOnce({ ...parts, start: { ...start, accessControl } }, [])
  await rm(paths.unfinishedRestore)
}

async function restoreBrokers(
  backup: BackupContents,
  { start }: RestoreParts,
  paths: DataPaths,
  claims: PortClaims,
): Promise<void> {
  const { settings, scripts, baseEnv, terminal } = start
  const { host, port, brokerCount } = settings
  const clusterId = newClusterId()
  const shape: ClusterShape = {
    clusterId,
    dataDirectory: paths.directory,
    host,
    port,
    brokerCount,
    readManagerCount: 0,
    writeManagerCount: 0,
    loadBalancerCount: 0,
  }
  const requests = portRequests(shape, new Map(), { range: settings.innerPorts, hasPostgres: false })
  const ports = await choosePorts(INTERNAL_HOST, requests, claims)
  const server = await start.openDatabases(paths, undefined, () => undefined)
  try {
    const urls = new Map<number, string>()
    for (const number of brokerNumbers(shape))
      urls.set(number, await server.database(`${settings.databasePrefix}${number}`))
    const plans = planBrokers(shape, ports, urls, scripts)
    for (const { name, env } of plans) {
      const { replicaCount } = await restoreBroker({ ...baseEnv, ...env }, backup)
      terminal.progress(`restored ${counted(replicaCount, 'replica')} on ${name}`)
    }
    const processes = plans.map((plan) => entryOf(plan, undefined))
    writeClusterFile(paths.clusterFile, { version: 1, clusterId, host, port, postgresUrl: null, processes })
  } finally {
    await server.stop()
  }
}
