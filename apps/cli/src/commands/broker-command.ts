import { join } from 'node:path'
import type { Clock } from '@sluice/foundation'
import { httpAddress } from '../supervisor/address.js'
import { type ClusterState, readClusterFile } from '../data-directory/cluster-file.js'
import { INTERNAL_HOST, planExtraBroker } from '../supervisor/cluster-plan.js'
import { DataLock, LockHeldError } from '../data-directory/data-lock.js'
import { dataPaths } from '../data-directory/data-paths.js'
import { ensureDatabase } from '../supervisor/database-server.js'
import { START_COMMAND } from '../installation.js'
import { leftovers, stopLeftovers } from '../supervisor/leftovers.js'
import { ManagedProcess, type ProcessTimes } from '../supervisor/managed-process.js'
import { listenRefusal } from '../supervisor/ports.js'
import { ProcessLogs } from '../supervisor/process-logs.js'
import { entryOf } from '../supervisor/process-plan.js'
import { portProblem } from '../supervisor/public-port.js'
import { StartRefusedError } from '../supervisor/start-refused.js'
import { StateFile } from '../data-directory/state-file.js'
import type { Terminal } from '../terminal/terminal.js'

export interface ExtraBrokerParts {
  readonly dataDirectory: string
  readonly port: number
  readonly script: string
  readonly baseEnv: Readonly<Record<string, string>>
  readonly databasePrefix: string
  readonly times: ProcessTimes
  readonly terminal: Terminal
  readonly clock: Clock
}

/**
 * Runs one more broker beside the cluster of a data directory until `signal` aborts. It waits to be added
 * by POST /broker, and is found again under its port after a restart.
 *
 * @param onStart given what ends the process at once
 * @throws StartRefusedError, ProcessStartError, or what the database server says, with nothing left running
 */
export async function runExtraBroker(
  parts: ExtraBrokerParts,
  signal: AbortSignal,
  onStart: (process: { kill(): void }) => void,
): Promise<void> {
  const { dataDirectory, port, terminal, times } = parts
  const paths = dataPaths(dataDirectory)
  const cluster = readClusterFile(paths.clusterFile)
  const serverUrl = cluster?.postgresUrl ?? null
  if (cluster === undefined || serverUrl === null || DataLock.holder(paths.lock) === undefined) {
    throw new StartRefusedError(`No cluster runs in ${dataDirectory}; start one first, with ${START_COMMAND}`)
  }
  const own = dataPaths(join(dataDirectory, `broker-extra-${port}`))
  const lock = takeLock(own.lock, port)
  try {
    const before = readClusterFile(own.clusterFile)
    if (before !== undefined) await stopLeftovers(leftovers(before), times.stopTimeoutMs)
    const refusal = await listenRefusal(INTERNAL_HOST, port)
    if (refusal !== undefined)
      throw new StartRefusedError(portProblem(refusal, INTERNAL_HOST, port, 'choose another one with --port'))
    const databaseUrl = await ensureDatabase(serverUrl, `${parts.databasePrefix}${port}`)
    const plan = planExtraBroker(
      { clusterId: cluster.clusterId, dataDirectory },
      { port, databaseUrl },
      parts.script,
    )
    const logs = new ProcessLogs(paths.logs, terminal)
    const stateFile = new StateFile(own.clusterFile, terminal)
    // A state file of its own: the cluster's belongs to the process that runs the cluster.
    const save = (): void => stateFile.write({ ...cluster, processes: [entryOf(managed.plan, managed.pid)] })
    const managed: ManagedProcess = new ManagedProcess(
      { ...plan, env: { ...parts.baseEnv, ...plan.env } },
      times,
      {
        line: (name, text, fromStderr) => {
          logs.append(name, text)
          terminal.log(name, text, fromStderr)
        },
        changed: () => save(),
        ended: (name, reason, delayMs) =>
          terminal.notice(`${name} ${reason}; starting it again in ${(delayMs / 1000).toFixed(1)} s`),
        recovered: (name) => terminal.notice(`${name} serves again`),
      },
      parts.clock,
    )
    onStart(managed)
    try {
      await managed.start()
      describe(parts, cluster, join(paths.logs, `${plan.name}.log`))
      terminal.showLogs()
      await untilAborted(signal)
      terminal.plain('stopping …')
    } finally {
      await managed.stop()
      stateFile.close()
      logs.close()
    }
  } finally {
    lock.release()
  }
}

function takeLock(path: string, port: number): DataLock {
  try {
    return DataLock.take(path)
  } catch (error) {
    if (!(error instanceof LockHeldError)) throw error
    throw new StartRefusedError(`A broker on port ${port} runs already, under process ${error.pid}`)
  }
}

function describe(
  { terminal, port, dataDirectory }: ExtraBrokerParts,
  cluster: ClusterState,
  logPath: string,
): void {
  const address = httpAddress(cluster.host, cluster.port)
  terminal.box([
    `A broker waits on port ${port}. Add it to the cluster with:`,
    '',
    `curl ${address}/broker -H 'content-type: application/json' -d '{"port":${port}}'`,
    '',
    `data  ${join(dataDirectory, `broker-extra-${port}`)}`,
    `log   ${logPath}`,
    'stop  Ctrl-C; the same command brings it back',
  ])
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}
