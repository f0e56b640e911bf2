import { existsSync } from 'node:fs'
import type { Clock } from '@sluice/foundation'
import { httpAddress } from '../supervisor/address.js'
import { adminKeyOf, prepareAdminKey } from '../data-directory/admin-key.js'
import { chooseBrokers } from '../supervisor/broker-count.js'
import { removedBrokers } from '../supervisor/cluster-calls.js'
import { Cluster, type ClusterParts } from '../supervisor/cluster.js'
import {
  type ClusterState,
  newClusterId,
  type ProcessEntry,
  readClusterFile,
  writeClusterFile,
} from '../data-directory/cluster-file.js'
import {
  type ClusterShape,
  INTERNAL_HOST,
  portWishes,
  type ProcessScripts,
} from '../supervisor/cluster-plan.js'
import { DataLock, LockHeldError } from '../data-directory/data-lock.js'
import { prepareGitIgnore } from '../data-directory/git-ignore.js'
import { type DataPaths, dataPaths } from '../data-directory/data-paths.js'
import { freeReserves } from '../data-directory/free-reserves.js'
import { givenUpBrokers, noteGivenUp } from '../supervisor/given-up.js'
import type { OpenDatabases } from '../supervisor/database-opener.js'
import { SINGLE_COMMAND, START_COMMAND } from '../installation.js'
import { knownBrokers, predatesCredentials } from './known-brokers.js'
import { leftovers, stopLeftovers } from '../supervisor/leftovers.js'
import { ProcessStartError } from '../supervisor/managed-process.js'
import { PortClaims } from '../supervisor/port-claims.js'
import { choosePorts } from '../supervisor/ports.js'
import { publicPortProblem } from '../supervisor/public-port.js'
import type { ClusterSettings } from '../settings/settings.js'
import { openAddressProblem } from '@sluice/service'
import { StartRefusedError } from '../supervisor/start-refused.js'
import { StateFile } from '../data-directory/state-file.js'
import { failureSentence } from '../terminal/system-failure.js'
import type { Terminal } from '../terminal/terminal.js'

export interface StartParts {
  readonly settings: ClusterSettings
  /** Nobody said how many brokers there are to be: a cluster that ran before keeps those that it has. */
  readonly keepsBrokers?: boolean
  /** Turns access control on, unless it is on already: from then on it stays so. */
  readonly accessControl?: boolean
  /** A backup is being restored, which begins with this start. */
  readonly isRestore?: boolean
  /** Leaves the documented inner ports to other clusters. */
  readonly avoidsUsualPorts?: boolean
  /** Called when the cluster serves, instead of printing how to use it. */
  readonly onReady?: () => void
  readonly scripts: ProcessScripts
  readonly baseEnv: Readonly<Record<string, string>>
  readonly openDatabases: OpenDatabases
  readonly terminal: Terminal
  readonly clock: Clock
}

/** How often ports are chosen anew when somebody takes one between its choice and its use. */
const portAttemptsMax = 3

/**
 * Starts the cluster of a data directory and stops it when `signal` aborts.
 *
 * @param onStart given the cluster before it starts, for a caller that must end it at once
 * @returns when everything is stopped
 * @throws StartRefusedError, ProcessStartError, or what the database server says, with nothing left running
 */
export async function runCluster(
  parts: StartParts,
  signal: AbortSignal,
  onStart: (cluster: Cluster) => void,
): Promise<void> {
  const { settings, terminal } = parts
  const paths = dataPaths(settings.dataDirectory)
  if (parts.isRestore !== true && existsSync(paths.unfinishedRestore))
    throw new StartRefusedError(
      `The restore of a backup into ${paths.directory} did not end: remove that directory, and restore again`,
    )
  await freeReserves(paths.directory)
  const lock = lockDirectory(paths)
  const claims = new PortClaims()
  try {
    const before = readClusterFile(paths.clusterFile)
    if (before !== undefined) await clearLeftovers(before, settings.stopTimeoutMs, terminal)
    const shape = shapeOf(parts, paths, before?.clusterId ?? newClusterId())
    // The load balancer warns where the cluster is older.
    const isOlder = predatesCredentials(paths.directory, shape.clusterId)
    const openAddress = await openAddressProblem('SLUICE_HOST', settings.host, settings.access)
    if (openAddress !== undefined && !isOlder) throw new StartRefusedError(openAddress)
    const problem = await publicPortProblem(settings.host, settings.port)
    if (problem !== undefined) throw new StartRefusedError(problem)
    terminal.progress(
      before === undefined ? `new cluster in ${paths.directory}` : `cluster of ${paths.directory}`,
    )
    const stateFile = new StateFile(paths.clusterFile, terminal)
    try {
      const baseEnv = withAdminKey(parts, paths)
      const cluster = await startWithPorts(
        { ...parts, baseEnv, claims, stateFile, shape },
        paths,
        before,
        signal,
        onStart,
      )
      if (cluster === undefined) return
      try {
        if (parts.onReady === undefined) describe({ ...parts, baseEnv }, paths, cluster)
        else parts.onReady()
        terminal.showLogs()
        await aborted(signal)
        terminal.plain('stopping …')
        await noteRemoved(paths, shape.clusterId, { cluster, key: adminKeyOf(paths, baseEnv) })
      } finally {
        await cluster.stop()
      }
    } finally {
      stateFile.close()
    }
  } finally {
    claims.release()
    lock.release()
  }
}

/** @throws StartRefusedError when another start has it, or nothing can be written there */
function lockDirectory(paths: DataPaths): DataLock {
  try {
    prepareGitIgnore(paths.directory)
    return takeLock(paths)
  } catch (error) {
    if (error instanceof StartRefusedError) throw error
    throw new StartRefusedError(
      `The data directory ${paths.directory} cannot be used: ${failureSentence(error)}; another one is chosen with --data-dir or SLUICE_DATA_DIR`,
      { cause: error },
    )
  }
}

/** The environment of the processes, which says where the first key is. One that is in the settings comes first. */
function withAdminKey(
  { baseEnv, accessControl = false }: StartParts,
  paths: DataPaths,
): StartParts['baseEnv'] {
  const { SLUICE_ADMIN_KEY: key = '', SLUICE_ADMIN_KEY_FILE: file = '' } = baseEnv
  // Tokens turn access control on too, and this program has none.
  const isWanted = accessControl || (baseEnv['SLUICE_JWT_KEY_FILE'] ?? '').trim() !== ''
  if (`${key}${file}`.trim() !== '' || !prepareAdminKey(paths, isWanted)) return baseEnv
  return { ...baseEnv, SLUICE_ADMIN_KEY_FILE: paths.adminKey }
}

/** Brokers that were taken out of the cluster while it ran are not started again. */
async function noteRemoved(
  paths: DataPaths,
  clusterId: string,
  { cluster, key }: { readonly cluster: Cluster; readonly key: string | undefined },
): Promise<void> {
  const writeManager = cluster.entries().find(({ kind }) => kind === 'write-manager')
  const removed = await removedBrokers({ port: writeManager?.port ?? 0, key })
  if (removed.length === 0) return
  try {
    noteGivenUp(paths.directory, clusterId, removed)
  } catch {
    // The next stop notes it; until then a broker that is not part of the cluster any more is started for nothing.
  }
}

/** @throws StartRefusedError when the cluster has more brokers than it is to be started with */
function shapeOf({ settings, keepsBrokers }: StartParts, paths: DataPaths, clusterId: string): ClusterShape {
  const known = knownBrokers(paths.directory, clusterId)
  const givenUp = givenUpBrokers(paths.directory, clusterId)
  const isFounded = known.founderCount > 0
  const wanted = keepsBrokers === true ? undefined : settings.brokerCount
  const { founderCount, added, joining } = isFounded
    ? chooseBrokers(known, wanted, givenUp)
    : { founderCount: settings.brokerCount, added: [], joining: [] }
  return {
    clusterId,
    dataDirectory: paths.directory,
    host: settings.host,
    port: settings.port,
    brokerCount: founderCount,
    givenUp,
    added,
    joining,
    readManagerCount: settings.readManagerCount,
    writeManagerCount: settings.writeManagerCount,
    loadBalancerCount: settings.loadBalancerCount,
  }
}

function takeLock(paths: DataPaths): DataLock {
  try {
    return DataLock.take(paths.lock)
  } catch (error) {
    if (!(error instanceof LockHeldError)) throw error
    const state = readClusterFile(paths.clusterFile)
    const where = state === undefined ? '' : ` on ${httpAddress(state.host, state.port)}`
    throw new StartRefusedError(
      `This cluster runs already${where}, as process ${error.pid}; stop it with Ctrl-C there, or with: kill ${error.pid}`,
    )
  }
}

async function clearLeftovers(state: ClusterState, timeoutMs: number, terminal: Terminal): Promise<void> {
  const left = leftovers(state)
  if (left.length === 0) return
  terminal.progress(
    `stopping what an earlier run left behind: ${left.map(({ name, pid }) => `${name} (${pid ?? 0})`).join(', ')}`,
  )
  await stopLeftovers(left, timeoutMs)
}

/** What one start has in common with the next try on other ports. */
interface RunParts extends StartParts {
  readonly claims: PortClaims
  readonly stateFile: StateFile
  readonly shape: ClusterShape
}

/** @returns undefined when `signal` aborted before everything served, and all is stopped again */
async function startWithPorts(
  parts: RunParts,
  paths: DataPaths,
  before: ClusterState | undefined,
  signal: AbortSignal,
  onStart: (cluster: Cluster) => void,
): Promise<Cluster | undefined> {
  const { shape, terminal } = parts
  const had = portsOf(before?.processes ?? [])
  const { innerPorts, databaseUrls } = parts.settings
  const usual = portWishes(shape, had, { range: innerPorts, hasPostgres: databaseUrls.length === 0 })
  const wishes = parts.avoidsUsualPorts === true ? usual.map((wish) => ({ ...wish, preferred: [] })) : usual
  for (let attempt = 1; ; attempt += 1) {
    const ports = await choosePorts(INTERNAL_HOST, wishes, parts.claims)
    const cluster = new Cluster({
      ...clusterParts(parts, paths, ports, ports.get('postgres') ?? had.get('postgres')),
      isExisting: before !== undefined,
    })
    // Its id must be kept before anything else: without it, no later start could use what this one stores.
    if (before === undefined) writeClusterFile(paths.clusterFile, stateOf(shape, cluster.entries(), null))
    onStart(cluster)
    try {
      const outcome = await Promise.race([cluster.start().then(() => 'ready'), aborted(signal)])
      if (outcome === 'ready') return cluster
      terminal.plain('stopping …')
      await cluster.stop()
      return undefined
    } catch (error) {
      await cluster.stop()
      if (signal.aborted) return undefined
      const again = error instanceof ProcessStartError && error.portTaken && attempt < portAttemptsMax
      if (!again) throw error
      terminal.notice(`${error.processName} found its port taken; choosing ports again`)
    }
  }
}

function clusterParts(
  parts: RunParts,
  paths: DataPaths,
  ports: ReadonlyMap<string, number>,
  postgresPort: number | undefined,
): Omit<ClusterParts, 'isExisting'> {
  const { settings, scripts, baseEnv, terminal, clock, openDatabases, shape, stateFile } = parts
  let knownPostgresUrl: string | null = null
  return {
    shape,
    ports,
    scripts,
    isSingle: settings.isSingle === true,
    baseEnv,
    databasePrefix: settings.databasePrefix,
    openDatabases: (changed) => openDatabases(paths, postgresPort, changed),
    times: settings,
    terminal,
    clock,
    save: (processes, postgresUrl) => {
      knownPostgresUrl = postgresUrl ?? knownPostgresUrl
      stateFile.write(stateOf(shape, processes, knownPostgresUrl))
    },
  }
}

function stateOf(
  { clusterId, host, port }: ClusterShape,
  processes: readonly ProcessEntry[],
  postgresUrl: string | null,
): ClusterState {
  return { version: 1, clusterId, host, port, postgresUrl, processes }
}

function portsOf(processes: readonly ProcessEntry[]): Map<string, number> {
  return new Map(processes.flatMap(({ name, port }) => (port === null ? [] : [[name, port] as const])))
}

function describe({ settings, terminal, baseEnv }: StartParts, paths: DataPaths, cluster: Cluster): void {
  const address = httpAddress(settings.host, settings.port)
  const others = cluster
    .entries()
    .flatMap(({ kind, port }) => (kind === 'load-balancer' && port !== null ? [port] : []))
    .filter((port) => port !== settings.port)
  const post = (path: string, body: string): string =>
    `curl ${address}${path} -H 'content-type: application/json' -d '${body}'`
  const calls = [
    post('/producer/register', '{"topic_name":"orders"}'),
    post('/producer/produce', '{"producer_id":1,"topic_name":"orders","message":"hello"}'),
    post('/consumer/register', '{"topic_name":"orders"}'),
    post('/consumer/consume', '{"consumer_id":1,"topic_name":"orders"}'),
    '',
  ]
  terminal.box([
    `Sluice is ready: ${address}`,
    ...others.map((port) => `           and at: ${httpAddress(settings.host, port)}`),
    '',
    ...(adminKeyOf(paths, baseEnv) === undefined
      ? calls
      : ['Calls take a key: see docs/operating/security.md', '']),
    `data  ${paths.directory}`,
    `pages ${address}/console`,
    ...(existsSync(paths.adminKey) ? [`key   ${paths.adminKey}, which may do everything`] : []),
    `logs  ${paths.logs}`,
    `stop  Ctrl-C; the data stays, and ${settings.isSingle === true ? SINGLE_COMMAND : START_COMMAND} goes on with it`,
  ])
}

function aborted(signal: AbortSignal): Promise<'aborted'> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve('aborted')
    else signal.addEventListener('abort', () => resolve('aborted'), { once: true })
  })
}
