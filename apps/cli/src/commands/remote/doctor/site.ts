import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Sluice, SluiceError } from '@sluice/client'
import { decodeUtf8, networkReason } from '@sluice/foundation'
import { type ClusterState, readClusterFile } from '../../../data-directory/cluster-file.js'
import { hostAndPort } from '../../../supervisor/address.js'
import { INTERNAL_HOST } from '../../../supervisor/cluster-plan.js'
import { DataLock } from '../../../data-directory/data-lock.js'
import { dataPaths } from '../../../data-directory/data-paths.js'
import { stillRuns } from '../../../supervisor/leftovers.js'
import { machineBroker } from '../../known-brokers.js'
import { type AskParts, askBroker } from '../broker-status.js'
import { addressOf, type BrokerView, listBrokers } from '../broker-view.js'
import { type ClusterHealth, clusterHealth } from '../cluster-health.js'
import type { BrokerReport } from './broker-report.js'
import type { BrokerDirectory } from './check-clusters.js'
import type { LocalProcess } from './check-peers.js'

interface SiteProcess extends LocalProcess {
  readonly pid: number | null
  readonly port: number | null
}

/** The state of a cluster according to its data directory. */
export interface LocalSite {
  readonly directory: string
  /** Contents of `cluster.json`. Undefined before the cluster's first start. */
  readonly state: ClusterState | undefined
  /** The processes that should be running. Empty if the cluster was shut down. */
  readonly processes: readonly SiteProcess[]
  readonly brokerDirectories: readonly BrokerDirectory[]
}

/** The state of a cluster according to its API and its brokers. */
export interface ClusterSite {
  readonly brokers: readonly BrokerReport[]
  /** Why the cluster is unreachable. */
  readonly silence: string | undefined
  /** Why the cluster cannot store messages. */
  readonly notReady: string | undefined
  /** Absent if the cluster is stopped. */
  readonly health?: ClusterHealth
}

const SILENT_SITE: ClusterSite = { brokers: [], silence: undefined, notReady: undefined }

export function readLocalSite(directory: string): LocalSite {
  const paths = dataPaths(directory)
  const state = readClusterFile(paths.clusterFile)
  const entries = (state?.processes ?? []).filter(({ kind }) => kind !== 'supervisor')
  const isStopped = DataLock.holder(paths.lock) === undefined && entries.every(({ pid }) => pid === null)
  return {
    directory,
    state,
    processes: isStopped
      ? []
      : entries.map((entry) => ({
          ...entry,
          isAlive: stillRuns(state!.clusterId, entry),
          logFile: join(paths.logs, `${entry.name}.log`),
        })),
    brokerDirectories: brokerDirectories(directory),
  }
}

export async function askCluster(
  sluice: Sluice,
  local: LocalSite | undefined,
  parts: AskParts,
  given: readonly string[] = [],
): Promise<ClusterSite> {
  const isStopped = local !== undefined && !local.processes.some(({ isAlive }) => isAlive)
  if (isStopped && given.length === 0) return SILENT_SITE
  const [views, notReady, health] = await Promise.all([
    listBrokers(sluice).catch((error: unknown) => networkReason(error)),
    readiness(sluice),
    clusterHealth(sluice),
  ])
  const known = typeof views === 'string' ? [] : views
  const unlisted = [
    ...(local === undefined ? [] : localBrokers(local, typeof views === 'string')),
    ...given.map((address) => ({ name: 'a broker', address })),
  ]
  const brokers = [...known.map(named), ...unlisted.map((one) => ({ ...one, view: undefined }))].filter(
    ({ address }, i, all) => i < known.length || i === all.findIndex((other) => other.address === address),
  )
  return {
    brokers: await Promise.all(
      brokers.map(async (one) => ({ ...one, response: await askBroker(one.address, parts) })),
    ),
    silence: typeof views === 'string' ? views : undefined,
    notReady: typeof views === 'string' ? undefined : notReady,
    health,
  }
}

/** @param withPeers adds the other machines' brokers, as this machine's broker last knew them */
function localBrokers(
  { directory, state, processes }: LocalSite,
  withPeers: boolean,
): readonly Pick<BrokerReport, 'name' | 'address'>[] {
  const machine = state?.machine === undefined ? undefined : machineBroker(directory)
  const host = state?.machine?.address.host ?? INTERNAL_HOST
  const own = processes.flatMap(({ kind, name, port }) =>
    kind !== 'broker' || port === null
      ? []
      : {
          name: machine?.id === undefined ? name.replace('-', ' ') : `broker ${machine.id}`,
          address: hostAndPort(host, port),
        },
  )
  const peers = (machine?.members ?? []).flatMap(({ id, host, port }) =>
    typeof id !== 'number' || id === machine?.id
      ? []
      : { name: `broker ${id}`, address: hostAndPort(host, port) },
  )
  return withPeers ? [...own, ...peers] : own
}

function named(view: BrokerView): Pick<BrokerReport, 'name' | 'address' | 'view'> {
  return { name: `broker ${view.broker_id}`, address: addressOf(view), view }
}

async function readiness(sluice: Sluice): Promise<string | undefined> {
  try {
    await sluice.request('GET', '/health/ready')
    return undefined
  } catch (error) {
    return error instanceof SluiceError ? error.message : networkReason(error)
  }
}

function brokerDirectories(directory: string): readonly BrokerDirectory[] {
  let names: readonly string[]
  try {
    names = readdirSync(directory).filter((name) => name.startsWith('broker-'))
  } catch {
    return []
  }
  return names.flatMap((name) => {
    const path = join(directory, name)
    const clusterId = clusterOf(join(path, 'node.json'))
    return clusterId === '' ? [] : [{ path, clusterId }]
  })
}

/** Empty if the broker has not joined a cluster or the file is unreadable. */
function clusterOf(file: string): string {
  try {
    const { clusterId } = JSON.parse(decodeUtf8(readFileSync(file))) as { readonly clusterId?: unknown }
    return typeof clusterId === 'string' ? clusterId : ''
  } catch {
    return ''
  }
}
