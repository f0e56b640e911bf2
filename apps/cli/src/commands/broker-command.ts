import { join } from 'node:path'
import type { Clock } from '@sluice/foundation'
import { httpAddress } from '../supervisor/address.js'
import { namesAdminKey, withAdminKey } from '../data-directory/admin-key.js'
import { type ClusterState, type KafkaAddress, readClusterFile } from '../data-directory/cluster-file.js'
import { withClusterSecret } from '../data-directory/cluster-secret.js'
import { INTERNAL_HOST, planExtraBroker } from '../supervisor/cluster-plan.js'
import { DataLock, LockHeldError } from '../data-directory/data-lock.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { ensureDatabase } from '../supervisor/database-server.js'
import { START_COMMAND } from '../installation.js'
import { kafkaBrokers } from '../supervisor/kafka-listener.js'
import { leftovers, stopLeftovers } from '../supervisor/leftovers.js'
import { ManagedProcess, type ProcessTimes } from '../supervisor/managed-process.js'
import { PortClaims } from '../supervisor/port-claims.js'
import { choosePorts, listenRejection } from '../supervisor/ports.js'
import { ProcessLogs } from '../supervisor/process-logs.js'
import { entryOf, type ProcessPlan } from '../supervisor/process-plan.js'
import { portProblem } from '../supervisor/public-port.js'
import type { ClusterSettings } from '../settings/settings.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { StateFile } from '../data-directory/state-file.js'
import type { Terminal } from '../terminal/terminal.js'

/** Number of ports after the cluster's last Kafka port that an additional broker tries before it takes any port. */
const NEXT_PORTS_MAX = 16

export interface ExtraBrokerParts {
  readonly dataDirectory: string
  readonly port: number
  readonly kafkaPort?: ClusterSettings['kafkaPort']
  readonly script: string
  readonly baseEnv: Readonly<Record<string, string>>
  readonly databasePrefix: string
  readonly times: ProcessTimes
  readonly terminal: Terminal
  readonly clock: Clock
}

/**
 * Runs an additional broker next to the cluster of a data directory until `signal` aborts. The broker waits to be added
 * with `POST /broker`. Its directory is named after its port, so a restart on the same port finds the same data.
 *
 * @param onStart receives a handle that kills the broker immediately
 * @throws StartRejectedError, ProcessStartError or a database error; no process is left running
 */
export async function runExtraBroker(
  parts: ExtraBrokerParts,
  signal: AbortSignal,
  onStart: (process: { kill(): void }) => void,
): Promise<void> {
  const { dataDirectory, port, terminal, times } = parts
  const paths = dataPaths(dataDirectory)
  const cluster = readClusterFile(paths.clusterFile)
  if (cluster?.machine !== undefined)
    throw new StartRejectedError(
      'A machine of a cluster runs one broker; to add a machine, use the join command that "sluice status" prints',
    )
  const serverUrl = cluster?.postgresUrl ?? null
  if (cluster === undefined || serverUrl === null || DataLock.holder(paths.lock) === undefined) {
    throw new StartRejectedError(
      `No cluster is running in ${dataDirectory}; start one first with ${START_COMMAND}`,
    )
  }
  const own = dataPaths(join(dataDirectory, `broker-extra-${port}`))
  const lock = takeLock(own.lock, port)
  const claims = new PortClaims()
  try {
    const before = readClusterFile(own.clusterFile)
    if (before !== undefined) await stopLeftovers(leftovers(before), times.stopTimeoutMs)
    const rejection = await listenRejection(INTERNAL_HOST, port)
    if (rejection !== undefined)
      throw new StartRejectedError(
        portProblem(rejection, INTERNAL_HOST, port, 'choose another one with --port'),
      )
    const databaseUrl = await ensureDatabase(serverUrl, `${parts.databasePrefix}${port}`)
    const baseEnv = withAdminKey(withClusterSecret(parts.baseEnv, paths), paths, false)
    const kafka = await chooseKafkaAddress({ ...parts, baseEnv }, cluster, before, claims)
    const plan = planExtraBroker(
      { clusterId: cluster.clusterId, dataDirectory, host: cluster.host },
      { port, databaseUrl, kafka },
      parts.script,
    )
    const logs = new ProcessLogs(paths.logs, terminal)
    const stateFile = new StateFile(own.clusterFile, terminal)
    // The broker has its own state file, because only the cluster's supervisor may write the cluster's state file.
    const save = (): void => stateFile.write({ ...cluster, processes: [entryOf(managed.plan, managed.pid)] })
    const managed: ManagedProcess = new ManagedProcess(
      { ...plan, env: { ...baseEnv, ...plan.env } },
      times,
      {
        line: (name, text, fromStderr) => {
          logs.append(name, text)
          terminal.log(name, text, fromStderr)
        },
        changed: () => save(),
        ended: (name, reason, delayMs) =>
          terminal.notice(`${name} ${reason}; restarting it in ${(delayMs / 1000).toFixed(1)} s`),
        recovered: (name) => terminal.notice(`${name} is ready again`),
      },
      parts.clock,
    )
    onStart(managed)
    try {
      await managed.start()
      describe(parts, cluster, plan, join(paths.logs, `${plan.name}.log`))
      terminal.showLogs()
      await untilAborted(signal)
      terminal.plain('stopping …')
    } finally {
      await managed.stop()
      stateFile.close()
      logs.close()
    }
  } finally {
    claims.release()
    lock.release()
  }
}

/**
 * Chooses the broker's Kafka address: its previous port, or else the first free port after those of the cluster.
 * @returns undefined if the broker gets no Kafka listener
 */
async function chooseKafkaAddress(
  { port, kafkaPort, baseEnv, terminal }: ExtraBrokerParts,
  cluster: ClusterState,
  before: ClusterState | undefined,
  claims: PortClaims,
): Promise<KafkaAddress | undefined> {
  const last = cluster.processes.findLast(({ kafka }) => kafka !== undefined)?.kafka
  if (last === undefined || kafkaPort === 'off') return undefined
  // Without the admin key, the broker could not tell that its clients must authenticate.
  if (cluster.hasAdminKey === true && !namesAdminKey(baseEnv)) {
    terminal.notice(
      'this broker has no Kafka listener, because the cluster has an admin key and the broker has none; set SLUICE_ADMIN_KEY or SLUICE_ADMIN_KEY_FILE as for the cluster',
    )
    return undefined
  }
  const previous = before?.processes.flatMap(({ kafka }) => kafka?.port ?? []) ?? []
  const next = kafkaPort === 0 ? [] : Array.from({ length: NEXT_PORTS_MAX }, (_, i) => last.port + i + 1)
  const preferred = [...previous, ...next].filter((one) => one !== port && one <= 65_535)
  const ports = await choosePorts(cluster.host, [{ name: 'kafka', preferred }], claims)
  return { host: last.host, port: ports.get('kafka')! }
}

function takeLock(path: string, port: number): DataLock {
  try {
    return DataLock.take(path)
  } catch (error) {
    if (!(error instanceof LockHeldError)) throw error
    throw new StartRejectedError(`A broker is already running on port ${port} (process ${error.pid})`)
  }
}

function describe(
  { terminal, port, dataDirectory }: ExtraBrokerParts,
  cluster: ClusterState,
  plan: ProcessPlan,
  logPath: string,
): void {
  const address = httpAddress(cluster.host, cluster.port)
  terminal.box([
    `A broker is waiting on port ${port}. Add it to the cluster with:`,
    '',
    `curl ${address}/broker -H 'content-type: application/json' -d '{"port":${port}}'`,
    '',
    `data  ${join(dataDirectory, `broker-extra-${port}`)}`,
    `log   ${logPath}`,
    ...kafkaBrokers([entryOf(plan, undefined)]).map((one) => `kafka ${one}, once the broker is added`),
    'stop  Ctrl-C; run the same command to restart it',
  ])
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}
