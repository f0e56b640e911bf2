import { existsSync } from 'node:fs'
import { TOKEN_KEY_SETTINGS } from '@sluice/access'
import type { Clock } from '@sluice/foundation'
import { httpAddress, reachable } from '../supervisor/address.js'
import { namesAdminKey, withAdminKey } from '../data-directory/admin-key.js'
import { ensureClusterSecret } from '../data-directory/cluster-secret.js'
import { chooseBrokers } from '../supervisor/broker-count.js'
import { managerCredentials, removedBrokers } from '../supervisor/cluster-requests.js'
import { Cluster, type ClusterParts } from '../supervisor/cluster.js'
import {
  type ClusterState,
  newClusterId,
  type ProcessEntry,
  readClusterFile,
  versionWith,
  writeClusterFile,
} from '../data-directory/cluster-file.js'
import {
  type ClusterShape,
  INTERNAL_HOST,
  machinePorts,
  type MachineShape,
  portRequests,
  type ProcessScripts,
} from '../supervisor/cluster-plan.js'
import { DataLock, LockHeldError } from '../data-directory/data-lock.js'
import { prepareGitIgnore } from '../data-directory/git-ignore.js'
import { type DataPaths, dataPaths } from '../data-directory/data-paths.js'
import { freeReserves } from '../data-directory/free-reserves.js'
import { givenUpBrokers, noteGivenUp } from '../supervisor/given-up.js'
import type { OpenDatabases } from '../supervisor/database-opener.js'
import { kafkaPortName, movedKafkaPorts } from '../supervisor/kafka-listener.js'
import { knownBrokers, predatesCredentials } from './known-brokers.js'
import { leftovers, stopLeftovers } from '../supervisor/leftovers.js'
import { type MachineRequest, readMachineRequest } from '../settings/machine-request.js'
import type { PreparedMachine } from '../machine/prepare-machine.js'
import { RemovalWatch } from '../machine/removal-watch.js'
import { type BrokerFetch, brokerFetch } from './broker-fetch.js'
import { describeReady } from './ready-text.js'
import { ProcessStartError } from '../supervisor/managed-process.js'
import { PortClaims } from '../supervisor/port-claims.js'
import { choosePorts } from '../supervisor/ports.js'
import { publicPortProblem } from '../supervisor/public-port.js'
import { type ClusterSettings, isAnySet } from '../settings/settings.js'
import { openAddressProblem } from '@sluice/service'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { StateFile } from '../data-directory/state-file.js'
import { failureSentence } from '../terminal/system-failure.js'
import type { Terminal } from '../terminal/terminal.js'

export interface StartParts {
  readonly settings: ClusterSettings
  /** True if no broker count was specified. An existing cluster then keeps its brokers. */
  readonly keepsBrokers?: boolean
  /** Turns access control on permanently. */
  readonly accessControl?: boolean
  /** True if the cluster is started only to verify a restored backup. */
  readonly isRestore?: boolean
  /** Makes brokers and managers use any free ports, which leaves their default ports to other clusters. */
  readonly avoidsUsualPorts?: boolean
  readonly machine?: MachineRequest
  readonly onReady?: () => void
  readonly scripts: ProcessScripts
  readonly baseEnv: Readonly<Record<string, string>>
  readonly openDatabases: OpenDatabases
  readonly terminal: Terminal
  readonly clock: Clock
}

/** Another program may take a free port between choosing and binding it. */
const portAttemptsMax = 3

/**
 * Starts the cluster of a data directory, and stops it when `signal` aborts. Resolves when everything has stopped.
 *
 * @param onStart receives the cluster before it starts, so that the caller can kill it
 * @throws StartRejectedError, MachineRemovedError, ProcessStartError or a database error; no process is left running
 */
export async function runCluster(
  given: StartParts,
  signal: AbortSignal,
  onStart: (cluster: Cluster) => void,
): Promise<void> {
  const { terminal } = given
  const paths = dataPaths(given.settings.dataDirectory)
  if (given.isRestore !== true && existsSync(paths.unfinishedRestore))
    throw new StartRejectedError(
      `The restore into ${paths.directory} did not finish: remove that directory and restore again`,
    )
  // A new machine is checked before its directory is created, so that a rejection leaves nothing behind.
  const newMachine = existsSync(paths.clusterFile) ? undefined : await machineOf(given, undefined)
  await freeReserves(paths.directory)
  const lock = await lockDirectory(paths)
  const claims = new PortClaims()
  try {
    const before = readClusterFile(paths.clusterFile)
    if (before !== undefined) await clearLeftovers(before, given.settings.stopTimeoutMs, terminal)
    const machine = before === undefined ? newMachine : await machineOf(given, before)
    if (machine !== undefined && signal.aborted) return
    const { settings, baseEnv: env } = machine ?? given
    const parts = { ...given, settings, baseEnv: env }
    const shape = shapeOf(parts, paths, (machine ?? before)?.clusterId ?? newClusterId(), machine?.shape)
    await (machine?.store() ?? checkPublicAddress(parts, paths, shape.clusterId))
    terminal.progress(
      `${before === undefined ? 'new' : 'existing'} ${machine === undefined ? 'cluster' : 'machine'} in ${paths.directory}`,
    )
    const stateFile = new StateFile(paths.clusterFile, terminal)
    const stopRenewal = machine?.certificate?.keepRenewed(terminal)
    try {
      const baseEnv = withAdminKey(
        await ensureClusterSecret(parts.baseEnv, paths),
        paths,
        needsAdminKey(parts),
      )
      // Credentials are read for each request, because certificates can be renewed while the machine runs.
      const fetchBroker: BrokerFetch = (...request) => brokerFetch(baseEnv)(...request)
      const removal = machine && new RemovalWatch({ directory: paths.directory, fetchBroker, terminal })
      const run = (end: AbortSignal): Promise<void> =>
        serve({ ...parts, baseEnv, claims, stateFile, shape, removal }, paths, before, end, onStart)
      await (removal?.run(signal, run) ?? run(signal))
    } finally {
      stopRenewal?.()
      stateFile.close()
    }
  } finally {
    claims.release()
    lock.release()
  }
}

async function serve(
  parts: RunParts,
  paths: DataPaths,
  before: ClusterState | undefined,
  signal: AbortSignal,
  onStart: (cluster: Cluster) => void,
): Promise<void> {
  const { settings, baseEnv, shape, terminal, removal } = parts
  const cluster = await startWithPorts(parts, paths, before, signal, onStart)
  if (cluster === undefined) return
  try {
    // A removed broker can become ready too, and its peers may have started since the last check.
    await removal?.check()
    if (parts.onReady === undefined)
      terminal.box(await describeReady({ settings, baseEnv, machine: shape.machine?.record }, paths, cluster))
    else parts.onReady()
    terminal.showLogs()
    await aborted(signal)
    terminal.plain('stopping …')
    if (shape.machine === undefined) await recordRemoved(paths, shape.clusterId, { cluster, baseEnv })
  } finally {
    await cluster.stop()
  }
}

/** Returns undefined for a local cluster. */
async function machineOf(
  parts: StartParts,
  before: ClusterState | undefined,
): Promise<PreparedMachine | undefined> {
  const { machine: request = readMachineRequest({}, {}) } = parts
  if (request.address !== undefined || before?.machine !== undefined)
    return (await import('../machine/prepare-machine.js')).prepareMachine(parts, request, before)
  if (request.tls === undefined && request.tlsNames.length === 0) return undefined
  throw new StartRejectedError(
    '--tls (SLUICE_MACHINE_TLS) and SLUICE_MACHINE_TLS_NAMES need --address. To encrypt a local cluster, set SLUICE_TLS_CERT_FILE and SLUICE_TLS_KEY_FILE',
  )
}

/** @throws StartRejectedError if a local cluster cannot, or must not, listen on its public address */
async function checkPublicAddress(parts: StartParts, paths: DataPaths, clusterId: string): Promise<void> {
  const { settings } = parts
  // A cluster from before 0.3.0 may start without access control. Its load balancer logs a warning instead.
  const isOlder = predatesCredentials(paths.directory, clusterId)
  // `withAdminKey` passes the data directory's admin key to the cluster, and creates it if necessary.
  const hasClientKey = settings.access.hasClientKey || needsAdminKey(parts) || existsSync(paths.adminKey)
  const access = { ...settings.access, hasClientKey }
  const openAddress = await openAddressProblem('SLUICE_HOST', settings.host, access)
  if (openAddress !== undefined && !isOlder) throw new StartRejectedError(openAddress)
  const problem = await publicPortProblem(settings.host, settings.port)
  if (problem !== undefined) throw new StartRejectedError(problem)
}

/**
 * Creates the data directory if necessary, and locks it.
 * @throws StartRejectedError if another process has locked the directory, or it is not writable
 */
async function lockDirectory(paths: DataPaths): Promise<DataLock> {
  try {
    await prepareGitIgnore(paths.directory)
    return takeLock(paths)
  } catch (error) {
    if (error instanceof StartRejectedError) throw error
    throw new StartRejectedError(
      `The data directory ${paths.directory} cannot be used: ${failureSentence(error)}; choose another one with --data-dir or SLUICE_DATA_DIR`,
      { cause: error },
    )
  }
}

/** JWT authentication also turns access control on, and the CLI has no token, so it needs an admin key. */
function needsAdminKey({ baseEnv, accessControl = false }: StartParts): boolean {
  return accessControl || isAnySet(baseEnv, TOKEN_KEY_SETTINGS)
}

async function recordRemoved(
  paths: DataPaths,
  clusterId: string,
  { cluster, baseEnv }: { readonly cluster: Cluster; readonly baseEnv: NodeJS.ProcessEnv },
): Promise<void> {
  const writeManager = cluster.entries().find(({ kind }) => kind === 'write-manager')
  const credentials = managerCredentials(paths, baseEnv)
  const removed = await removedBrokers({ host: INTERNAL_HOST, port: writeManager?.port ?? 0, ...credentials })
  if (removed.length === 0) return
  try {
    noteGivenUp(paths.directory, clusterId, removed)
  } catch {
    // The next shutdown retries. Until then, the only harm is that a removed broker is started needlessly.
  }
}

/**
 * Determines which brokers, managers and load balancers to start, from the settings and the data directory.
 * @throws StartRejectedError if the cluster already has more brokers than requested
 */
function shapeOf(
  { settings, keepsBrokers }: StartParts,
  paths: DataPaths,
  clusterId: string,
  machine: MachineShape | undefined,
): ClusterShape {
  const known = knownBrokers(paths.directory, clusterId)
  const givenUp = givenUpBrokers(paths.directory, clusterId)
  const isFounded = machine === undefined && known.bootstrapMemberCount > 0
  const { kafkaPort, kafkaAdvertisedHost = reachable(settings.host) } = settings
  const wanted = keepsBrokers === true ? undefined : settings.brokerCount
  const { bootstrapMemberCount, added, joining } = isFounded
    ? chooseBrokers(known, wanted, givenUp)
    : { bootstrapMemberCount: settings.brokerCount, added: [], joining: [] }
  return {
    clusterId,
    dataDirectory: paths.directory,
    host: settings.host,
    port: settings.port,
    brokerCount: bootstrapMemberCount,
    machine,
    givenUp,
    added,
    joining,
    readManagerCount: settings.readManagerCount,
    writeManagerCount: settings.writeManagerCount,
    loadBalancerCount: settings.loadBalancerCount,
    kafka: kafkaPort === 'off' ? undefined : { firstPort: kafkaPort, advertisedHost: kafkaAdvertisedHost },
  }
}

function takeLock(paths: DataPaths): DataLock {
  try {
    return DataLock.take(paths.lock)
  } catch (error) {
    if (!(error instanceof LockHeldError)) throw error
    const state = readClusterFile(paths.clusterFile)
    const where = state === undefined ? '' : ` on ${httpAddress(state.host, state.port)}`
    throw new StartRejectedError(
      `This cluster is already running${where} as process ${error.pid}; stop it with Ctrl-C in its terminal, or with: kill ${error.pid}`,
    )
  }
}

async function clearLeftovers(state: ClusterState, timeoutMs: number, terminal: Terminal): Promise<void> {
  const left = leftovers(state)
  if (left.length === 0) return
  terminal.progress(
    `stopping processes left over from an earlier run: ${left.map(({ name, pid }) => `${name} (${pid ?? 0})`).join(', ')}`,
  )
  await stopLeftovers(left, timeoutMs)
}

interface RunParts extends StartParts {
  readonly claims: PortClaims
  readonly stateFile: StateFile
  readonly shape: ClusterShape
  readonly removal: RemovalWatch | undefined
}

/**
 * Chooses ports and starts the cluster, retrying with new ports if another program takes one.
 * @returns undefined if `signal` aborted before the cluster was ready; all processes have then been stopped
 */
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
  const fixed = shape.machine && machinePorts(shape.machine.record)
  const usual = fixed
    ? []
    : portRequests(shape, had, { range: innerPorts, hasPostgres: databaseUrls.length === 0 })
  const requests = usual.map((request) =>
    parts.avoidsUsualPorts === true && request.remedy === undefined ? { ...request, preferred: [] } : request,
  )
  for (let attempt = 1; ; attempt += 1) {
    const ports = fixed ?? (await choosePorts(INTERNAL_HOST, requests, parts.claims))
    for (const text of movedKafkaPorts(requests, ports)) terminal.progress(text)
    const cluster = new Cluster({
      ...clusterParts(parts, paths, ports, ports.get('postgres') ?? had.get('postgres')),
      isExisting: before !== undefined,
    })
    // Save the cluster id first: without it, no later start could use the data that this one stores.
    if (before === undefined) writeClusterFile(paths.clusterFile, stateOf(parts, cluster.entries(), null))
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
      if (!again || fixed) throw error
      terminal.notice(`the port of ${error.processName} is in use; choosing new ports`)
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
    save: (processes, postgresUrl, hasServed) => {
      knownPostgresUrl = postgresUrl ?? knownPostgresUrl
      stateFile.write(stateOf(parts, processes, knownPostgresUrl, hasServed))
    },
  }
}

function stateOf(
  { shape: { clusterId, host, port, machine }, baseEnv }: RunParts,
  processes: readonly ProcessEntry[],
  postgresUrl: string | null,
  hasServed = false,
): ClusterState {
  const state: ClusterState = { version: 1, clusterId, host, port, postgresUrl, processes }
  if (machine !== undefined)
    return {
      ...state,
      version: versionWith(machine.record),
      machine: { ...machine.record, hasServed: machine.record.hasServed || hasServed },
    }
  return namesAdminKey(baseEnv) ? { ...state, hasAdminKey: true } : state
}

function portsOf(processes: readonly ProcessEntry[]): Map<string, number> {
  const ports = new Map<string, number>()
  for (const { name, port, kafka } of processes) {
    if (port !== null) ports.set(name, port)
    if (kafka !== undefined) ports.set(kafkaPortName(name), kafka.port)
  }
  return ports
}

function aborted(signal: AbortSignal): Promise<'aborted'> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve('aborted')
    else signal.addEventListener('abort', () => resolve('aborted'), { once: true })
  })
}
