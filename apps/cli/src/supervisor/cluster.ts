import { join } from 'node:path'
import { type Clock, messageOf, toError } from '@sluice/foundation'
import { adminKeyOf } from '../data-directory/admin-key.js'
import type { ProcessEntry } from '../data-directory/cluster-file.js'
import { addBroker } from './cluster-calls.js'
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
import { StartProgress } from './start-progress.js'
import type { Terminal } from '../terminal/terminal.js'

export interface ClusterParts {
  readonly shape: ClusterShape
  /** It ran before: one broker that cannot start is no reason to keep the others from it. */
  readonly isExisting: boolean
  readonly ports: ReadonlyMap<string, number>
  readonly scripts: ProcessScripts
  /** Runs every service in this process. */
  readonly isSingle: boolean
  /** What every process gets, before its own settings. */
  readonly baseEnv: Readonly<Record<string, string>>
  readonly databasePrefix: string
  /** Opens the database server; `changed` is told when its process is another one. */
  readonly openDatabases: (changed: () => void) => Promise<DatabaseServer>
  readonly times: ProcessTimes
  readonly terminal: Terminal
  readonly clock: Clock
  /** Keeps the state where a later start finds it. */
  readonly save: (processes: readonly ProcessEntry[], postgresUrl: string | null) => void
}

/** The processes of a cluster on this machine: started side by side, kept running, stopped in order. */
export class Cluster implements ProcessListener {
  readonly #parts: ClusterParts
  readonly #logs: ProcessLogs
  readonly #front: readonly ManagedProcess[]
  #brokers: readonly ManagedProcess[] = []
  /** Processes that ended before they served. */
  readonly #failed = new Set<ManagedProcess>()
  #databases: Promise<DatabaseServer> | undefined
  #server: DatabaseServer | undefined
  #stopping: Promise<void> | undefined
  /** Aborted when the cluster is to stop. */
  readonly #end = new AbortController()
  readonly #progress: StartProgress
  /** The databases are open and the brokers serve: what managers and load balancers wait for. */
  #isBackReady = false

  constructor(parts: ClusterParts) {
    this.#parts = parts
    this.#progress = new StartProgress(parts.clock)
    this.#logs = new ProcessLogs(join(parts.shape.dataDirectory, 'logs'), parts.terminal)
    this.#front = planFront(parts.shape, parts.ports, parts.scripts).map((plan) => this.#manage(plan))
  }

  /**
   * Resolves when every process serves. Managers and load balancer start while PostgreSQL does; they wait
   * for the brokers. A failed start leaves processes running until `stop` is called. In a cluster that ran before,
   * brokers that end are started again and not waited for, unless they all do; the rest then waits as long as it takes, so
   * that what is left can be looked at, and repaired.
   *
   * @throws ProcessStartError, or whatever the database server says
   */
  async start(): Promise<void> {
    const { shape, terminal, databasePrefix } = this.#parts
    this.#databases = this.#parts.openDatabases(() => this.changed())
    const backReady = this.#databases.then(async (server) => {
      this.#server = server
      this.changed()
      const urls = new Map<number, string>()
      for (const number of brokerNumbers(shape))
        urls.set(number, await server.database(`${databasePrefix}${number}`))
      terminal.progress(
        server.pid === null ? 'PostgreSQL reached' : `PostgreSQL ready on port ${server.port ?? 0}`,
      )
      if (this.#stopping !== undefined) throw new Error('the start was given up')
      this.#brokers = planBrokers(shape, this.#parts.ports, urls, this.#parts.scripts).map((plan) =>
        this.#manage(plan),
      )
      await this.#startAll('broker', this.#brokers)
      this.#isBackReady = true
      this.#progress.step()
    })
    const ofKind = (kind: ProcessPlan['kind']): ManagedProcess[] =>
      this.#front.filter(({ plan }) => plan.kind === kind)
    await Promise.all([
      backReady,
      this.#startAll('write manager', ofKind('write-manager')),
      this.#startAll('read manager', ofKind('read-manager')),
      this.#startAll('load balancer', ofKind('load-balancer')),
    ])
    await this.#addJoining()
    this.#progress.end()
  }

  /** Load balancers, managers, brokers, PostgreSQL; each step waits for the one before. May be called twice. */
  stop(): Promise<void> {
    this.#end.abort(new Error('stopping'))
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Ends everything at once; PostgreSQL recovers at its next start, as do the brokers. */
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
      ...[...this.#brokers, ...this.#front].map(({ plan, pid }) => entryOf(plan, pid)),
    ]
  }

  line(name: string, text: string, fromStderr: boolean): void {
    this.#progress.heard(name, text)
    this.#logs.append(name, text)
    this.#parts.terminal.log(name, text, fromStderr)
  }

  changed(): void {
    this.#parts.save(this.entries(), this.#server?.url ?? null)
  }

  ended(name: string, reason: string, delayMs: number): void {
    this.#parts.terminal.notice(`${name} ${reason}; starting it again in ${(delayMs / 1000).toFixed(1)} s`)
  }

  recovered(name: string): void {
    this.#parts.terminal.notice(`${name} serves again`)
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

  /** Adds the new brokers, in the order of their numbers. The others serve already, and go on when that fails. */
  async #addJoining(): Promise<void> {
    const { shape, terminal, times, baseEnv } = this.#parts
    const { joining = [] } = shape
    const key = adminKeyOf(dataPaths(shape.dataDirectory), baseEnv)
    const writeManager = this.#front.find(({ plan }) => plan.kind === 'write-manager')
    for (const number of joining) {
      const one = this.#brokers.find(({ plan }) => plan.name === brokerName(number))
      if (one === undefined || this.#failed.has(one) || writeManager === undefined) return
      try {
        const limits = { timeoutMs: times.startTimeoutMs, signal: this.#end.signal }
        const id = await addBroker({ port: writeManager.plan.port, key }, one.plan.port, limits)
        terminal.progress(`${one.plan.name} added to the cluster, as broker ${id}`)
      } catch (error) {
        this.#end.signal.throwIfAborted()
        terminal.notice(
          `${one.plan.name} could not be added to the cluster, which goes on without it: ${messageOf(error)}. The next start with as many brokers tries again`,
        )
        return
      }
    }
  }

  async #startAll(what: string, processes: readonly ManagedProcess[]): Promise<void> {
    let readyCount = 0
    await Promise.all(
      processes.map(async (one) => {
        const isLeftOut = !(await this.#startOne(one))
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
   * Managers and load balancers wait for PostgreSQL and the brokers for as long as those take: each of these has a limit of
   * its own, and its failure names the cause.
   */
  #progressFor({ plan }: ManagedProcess): number {
    const hasFailed = [...this.#failed].some(({ plan: { kind } }) => kind === 'broker')
    const waits = hasFailed || (plan.kind !== 'broker' && !this.#isBackReady)
    return waits ? this.#parts.clock.monotonic() : this.#progress.at
  }

  /** @returns false for a process that the others of its kind go on without */
  async #startOne(one: ManagedProcess): Promise<boolean> {
    const { kind, name } = one.plan
    try {
      await one.start(() => this.#progressFor(one))
      return true
    } catch (error) {
      // A cluster is founded by all its brokers together.
      const mayFail = this.#parts.isExisting || kind !== 'broker'
      if (!mayFail || !(error instanceof ProcessStartError) || !error.hasEnded || error.portTaken) throw error
      this.#failed.add(one)
      const same = [...this.#brokers, ...this.#front].filter(({ plan }) => plan.kind === kind)
      if (same.every((other) => this.#failed.has(other))) throw error
      const others =
        kind === 'broker'
          ? 'The others go on if they are a majority; if too many are lost for good, see docs/operating/recovery.md'
          : 'The others of its kind serve meanwhile'
      this.#parts.terminal.notice(`${name} cannot start, as its lines above say. ${others}`)
      one.keepTrying()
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
    // A start that was given up may have brought brokers up meanwhile, and PostgreSQL.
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
