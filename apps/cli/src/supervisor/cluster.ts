import { join } from 'node:path'
import { type Clock, messageOf, toError } from '@sluice/foundation'
import { machineBroker } from '../commands/known-brokers.js'
import type { ProcessEntry } from '../data-directory/cluster-file.js'
import { addBroker, managerCredentials } from './cluster-requests.js'
import {
  brokerName,
  brokerNumbers,
  type ClusterShape,
  planBrokers,
  planFront,
  type ProcessScripts,
} from './cluster-plan.js'
import { dataPaths } from '../data-directory/data-paths.js'
import type { DatabaseServer } from './database-server.js'
import {
  ManagedProcess,
  type ProcessListener,
  ProcessStartError,
  type ProcessTimes,
} from './managed-process.js'
import { ProcessLogs } from './process-logs.js'
import { entryOf, type ProcessPlan } from './process-plan.js'
import { signalProcess } from './signal-process.js'
import { StartRejectedError } from './start-rejected.js'
import { StartProgress } from './start-progress.js'
import type { Terminal } from '../terminal/terminal.js'

export interface ClusterParts {
  readonly shape: ClusterShape
  /**
   * Whether the cluster has run before. If so, one broker that fails to start does not fail the start of the cluster.
   */
  readonly isExisting: boolean
  readonly ports: ReadonlyMap<string, number>
  readonly scripts: ProcessScripts
  readonly isSingle: boolean
  /** The environment of every process, to which its own settings are added. */
  readonly baseEnv: Readonly<Record<string, string>>
  readonly databasePrefix: string
  /** `changed` is called when the server's pid changes. */
  readonly openDatabases: (changed: () => void) => Promise<DatabaseServer>
  readonly times: ProcessTimes
  readonly terminal: Terminal
  readonly clock: Clock
  readonly save: (processes: readonly ProcessEntry[], postgresUrl: string | null, hasServed: boolean) => void
}

/** Supervises the processes of a local cluster or of one machine: starts them concurrently, restarts them, and stops them in order. */
export class Cluster implements ProcessListener {
  readonly #parts: ClusterParts
  readonly #logs: ProcessLogs
  readonly #front: readonly ManagedProcess[]
  #brokers: readonly ManagedProcess[] = []
  /** Processes that exited before they became ready. */
  readonly #failed = new Set<ManagedProcess>()
  #databases: Promise<DatabaseServer> | undefined
  #server: DatabaseServer | undefined
  /** The id that a machine's broker received during this start. */
  #joinedId: number | undefined
  #hasServed = false
  #stopping: Promise<void> | undefined
  readonly #end = new AbortController()
  readonly #progress: StartProgress

  constructor(parts: ClusterParts) {
    this.#parts = parts
    this.#progress = new StartProgress(parts.clock)
    this.#logs = new ProcessLogs(join(parts.shape.dataDirectory, 'logs'), parts.terminal)
    this.#front = planFront(parts.shape, parts.ports, parts.scripts).map((plan) => this.#manage(plan))
  }

  /**
   * Starts all processes, and resolves when they are ready. Managers and load balancers start concurrently with
   * PostgreSQL, and wait for the brokers. After a failed start, processes keep running until `stop` is called.
   *
   * In an existing cluster, a broker that exits during startup is restarted in the background, and the start timeout of
   * the other processes is disabled, so that the cluster can be inspected and repaired. Broker exits fail the start of
   * such a cluster only if all brokers exit.
   *
   * @throws ProcessStartError or a database error
   */
  async start(): Promise<void> {
    const { shape, terminal, databasePrefix } = this.#parts
    if (this.#needsPeers()) terminal.progress("waiting for a majority of the cluster's machines")
    this.#databases = this.#parts.openDatabases(() => this.changed())
    const backReady = this.#databases.then(async (server) => {
      this.#server = server
      this.changed()
      const urls = new Map<number, string>()
      for (const number of brokerNumbers(shape))
        urls.set(
          number,
          await server.database(shape.machine?.record.database ?? `${databasePrefix}${number}`),
        )
      terminal.progress(
        server.pid === null ? 'connected to PostgreSQL' : `PostgreSQL ready on port ${server.port ?? 0}`,
      )
      if (this.#stopping !== undefined) throw new Error('the start was cancelled')
      this.#brokers = planBrokers(shape, this.#parts.ports, urls, this.#parts.scripts).map((plan) =>
        this.#manage(plan),
      )
      await this.#startAll('broker', this.#brokers)
      this.#progress.step()
    })
    const ofKind = (kind: ProcessPlan['kind']): ManagedProcess[] =>
      this.#front.filter(({ plan }) => plan.kind === kind)
    const managersReady = Promise.all([
      this.#startAll('write manager', ofKind('write-manager'), backReady),
      this.#startAll('read manager', ofKind('read-manager'), backReady),
    ])
    await Promise.all([
      backReady,
      managersReady,
      this.#startAll('load balancer', ofKind('load-balancer'), managersReady),
    ])
    await this.#addJoining()
    if (shape.machine !== undefined && shape.machine.brokerId === undefined) await this.#joinCluster()
    this.#progress.end()
    this.#hasServed = true
    this.changed()
  }

  /** Stops the load balancers, managers, brokers and PostgreSQL, in that order. Idempotent. */
  stop(): Promise<void> {
    this.#end.abort(new Error('stopping'))
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Kills all processes immediately. PostgreSQL and the brokers run crash recovery at the next start. */
  killAll(): void {
    for (const one of [...this.#front, ...this.#brokers]) one.kill()
    const pid = this.#server?.pid
    if (pid !== undefined && pid !== null) signalProcess(pid, 'SIGQUIT')
  }

  entries(): ProcessEntry[] {
    const postgres = this.#server
    // A stopped server stays listed, so that the next start uses its port and saved connection strings keep working.
    const ours =
      postgres === undefined || postgres.port === null ? [] : [{ pid: postgres.pid, port: postgres.port }]
    return [
      { name: 'supervisor', kind: 'supervisor', id: 0, pid: process.pid, port: null },
      ...ours.map(({ pid, port }) => ({ name: 'postgres', kind: 'postgres' as const, id: 0, pid, port })),
      ...this.#brokers.map(({ plan, pid }) => ({ ...entryOf(plan, pid), id: this.#joinedId ?? plan.id })),
      ...this.#front.map(({ plan, pid }) => entryOf(plan, pid)),
    ]
  }

  line(name: string, text: string, fromStderr: boolean): void {
    this.#progress.heard(name, text)
    this.#logs.append(name, text)
    this.#parts.terminal.log(name, text, fromStderr)
  }

  changed(): void {
    this.#parts.save(this.entries(), this.#server?.url ?? null, this.#hasServed)
  }

  ended(name: string, reason: string, delayMs: number): void {
    this.#parts.terminal.notice(`${name} ${reason}; restarting it in ${(delayMs / 1000).toFixed(1)} s`)
  }

  recovered(name: string): void {
    this.#parts.terminal.notice(`${name} is ready again`)
  }

  #manage(plan: ProcessPlan): ManagedProcess {
    const { times, clock, baseEnv, isSingle } = this.#parts
    return new ManagedProcess(
      { ...plan, isHosted: isSingle, env: { ...baseEnv, ...plan.env } },
      times,
      this,
      clock,
    )
  }

  /** Adds the new brokers in numerical order. If that fails, the cluster keeps running without them. */
  async #addJoining(): Promise<void> {
    const { shape, terminal } = this.#parts
    const { joining = [] } = shape
    for (const number of joining) {
      const one = this.#brokers.find(({ plan }) => plan.name === brokerName(number))
      if (one === undefined || this.#failed.has(one)) return
      try {
        const id = await this.#add(one)
        terminal.progress(`${one.plan.name} added to the cluster, as broker ${id}`)
      } catch (error) {
        this.#end.signal.throwIfAborted()
        terminal.notice(
          `${one.plan.name} could not be added, so the cluster continues without it: ${messageOf(error)}. The next start with the same broker count will retry`,
        )
        return
      }
    }
  }

  /** Adds a machine's broker to its cluster. */
  async #joinCluster(): Promise<void> {
    const { shape, terminal } = this.#parts
    const broker = this.#brokers[0]!
    this.#joinedId = await this.#add(broker).catch((cause: unknown) => {
      // A retry is rejected if the first request succeeded and only its response was lost.
      const { id } = machineBroker(shape.dataDirectory)
      if (id !== undefined) return id
      throw new StartRejectedError(
        `This machine could not join the cluster: ${messageOf(cause)}. Start it again to retry`,
        { cause },
      )
    })
    terminal.progress(`joined the cluster as broker ${this.#joinedId}`)
    await broker.untilReadyAt('/health/ready')
  }

  #add(broker: ManagedProcess): Promise<number> {
    const { shape, times, baseEnv } = this.#parts
    const credentials = managerCredentials(dataPaths(shape.dataDirectory), baseEnv)
    const { host, port } = this.#front.find(({ plan }) => plan.kind === 'write-manager')!.plan
    const limits = { timeoutMs: times.startTimeoutMs, signal: this.#end.signal }
    return addBroker({ host, port, ...credentials }, broker.plan.port, limits)
  }

  /** Whether this is a member of a cluster with other machines, which may start much later. */
  #needsPeers(): boolean {
    const { machine } = this.#parts.shape
    return machine?.brokerId !== undefined && machine.peers.length > 0
  }

  async #startAll(
    what: string,
    processes: readonly ManagedProcess[],
    dependenciesReady: Promise<unknown> = Promise.resolve(),
  ): Promise<void> {
    let readyCount = 0
    await Promise.all(
      processes.map(async (one) => {
        const isLeftOut = !(await this.#startOne(one, dependenciesReady))
        if (isLeftOut) return
        readyCount += 1
        this.#progress.step()
        const progress =
          processes.length === 1 ? `${what} ready` : `${what}s ready ${readyCount}/${processes.length}`
        this.#parts.terminal.progress(progress)
      }),
    )
  }

  /**
   * Start timeouts count from this time. If a broker has failed to start or other machines are needed, it is always the
   * current time, so that no process times out and the cluster can be repaired.
   */
  #progressAt(): number {
    const hasFailed = [...this.#failed].some(({ plan: { kind } }) => kind === 'broker')
    return hasFailed || this.#needsPeers() ? this.#parts.clock.monotonic() : this.#progress.at
  }

  /**
   * Starts one process and waits until it is ready.
   * @returns false if the process failed, but the cluster can continue with the other processes of its kind
   */
  async #startOne(one: ManagedProcess, ready: Promise<unknown>): Promise<boolean> {
    const { kind, name } = one.plan
    try {
      await one.start({ ready, progressAt: () => this.#progressAt() })
      return true
    } catch (error) {
      // Bootstrapping a new cluster needs all its brokers.
      const mayFail = this.#parts.isExisting || kind !== 'broker'
      if (!mayFail || !(error instanceof ProcessStartError) || !error.hasEnded || error.portTaken) throw error
      this.#failed.add(one)
      const same = [...this.#brokers, ...this.#front].filter(({ plan }) => plan.kind === kind)
      if (same.every((other) => this.#failed.has(other))) throw error
      const others =
        kind === 'broker'
          ? 'The other brokers continue if they form a quorum; if too many are permanently lost, see docs/operating/recovery.md'
          : 'The other instances serve requests meanwhile'
      this.#parts.terminal.notice(`${name} cannot start; see its log lines above. ${others}`)
      one.enableRestarts()
      return false
    }
  }

  async #stop(): Promise<void> {
    const frontLast = this.#front.filter(({ plan }) => plan.kind === 'load-balancer')
    const managers = this.#front.filter(({ plan }) => plan.kind !== 'load-balancer')
    const failures: Error[] = []
    for (const group of [frontLast, managers, this.#brokers]) {
      const results = await Promise.allSettled(group.map((one) => this.#stopOne(one)))
      for (const result of results) if (result.status === 'rejected') failures.push(toError(result.reason))
    }
    // A cancelled start may have started PostgreSQL and brokers in the meantime.
    const server = await this.#databases?.catch(() => undefined)
    await Promise.allSettled(this.#brokers.map((one) => this.#stopOne(one)))
    try {
      await server?.stop()
    } catch (error) {
      failures.push(toError(error))
    }
    this.changed()
    this.#logs.close()
    if (failures.length > 0) throw new AggregateError(failures, failures.map(messageOf).join('; '))
  }

  async #stopOne(one: ManagedProcess): Promise<void> {
    if ((await one.stop()) === 'killed') {
      this.#parts.terminal.notice(
        `${one.plan.name} did not stop within ${this.#parts.times.stopTimeoutMs} ms and was killed`,
      )
    }
  }
}
