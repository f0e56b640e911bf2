import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { chmod, mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { processState } from '@sluice/foundation'
import { until, WaitAbortedError } from '@sluice/foundation/testing'
import { directoryHolder } from '@sluice/postgres'
import { CLI, COMPILED_CLI } from './cli-program.js'
import { Cluster, type ClusterProcess, type ClusterShape } from './cluster.js'
import { sluice } from './command.js'
import { ExtraBroker } from './extra-broker.js'
import { freePort } from './free-port.js'
import { databaseUrl, inDatabase } from './in-database.js'
import { keepLogs } from './kept-logs.js'
import { OPEN_INNER_PORTS } from './open-inner-ports.js'

export type { ClusterProcess }

interface ProcessEntry {
  readonly name: string
  readonly kind: string
  readonly id: number
  /** null while the process is not running. */
  readonly pid: number | null
  readonly port: number | null
  readonly kafka?: { readonly host: string; readonly port: number }
}

interface ClusterFile {
  readonly processes: readonly ProcessEntry[]
  readonly postgresUrl: string
}

/** A cluster with a million registrations needs almost a minute on two cores. */
const READY_LIMIT_MS = 120_000
const READY_LINE = 'Sluice is ready'

export interface ClusterOptions extends ClusterShape {
  /** Lets other users enter the data directory, which PostgreSQL 15 needs when root starts it. */
  readonly isReadable?: boolean
  /** Runs all services in one process, for tests that do not kill or pause any of them. */
  readonly single?: boolean
  /** For a preload module that patches individual built files, which do not exist in a bundle. */
  readonly isUnbundled?: boolean
  /** The CLI of another build, to run instead of this one. */
  readonly program?: string
  readonly port?: number
  readonly args?: readonly string[]
  /** The directory of a backup to restore before the start. */
  readonly backup?: string
}

/** A complete cluster, as `npm start` runs it, with its own data directory and ports. */
export class LocalCluster extends Cluster {
  readonly dataDirectory: string
  readonly #extras: ExtraBroker[] = []
  readonly #options: ClusterOptions
  #supervisor: ChildProcess | undefined
  #output = ''

  private constructor(dataDirectory: string, port: number, options: ClusterOptions) {
    super(port)
    this.dataDirectory = dataDirectory
    this.#options = options
  }

  static readonly start = async (options: ClusterOptions = {}): Promise<LocalCluster> => {
    const dataDirectory = await mkdtemp(path.join(os.tmpdir(), 'sluice-e2e-'))
    if (options.isReadable === true) await chmod(dataDirectory, 0o755)
    const cluster = new LocalCluster(dataDirectory, options.port ?? (await freePort()), options)
    try {
      if (options.backup !== undefined) await cluster.#restore(options.backup)
      await cluster.up()
    } catch (error) {
      await cluster.destroy()
      throw error
    }
    return cluster
  }

  /** The environment variables that the cluster's processes get in addition to those of this process. */
  get env(): NodeJS.ProcessEnv {
    return {
      SLUICE_PORT: String(this.port),
      SLUICE_KAFKA_PORT: '0',
      SLUICE_DATA_DIR: this.dataDirectory,
      ...(this.#options.env?.['SLUICE_CLUSTER_SECRET_FILE'] === undefined && OPEN_INNER_PORTS),
      ...this.#options.env,
    }
  }

  get program(): string | undefined {
    return this.#options.program
  }

  get supervisorPid(): number {
    return this.#supervisor?.pid ?? 0
  }

  get output(): string {
    return this.#output
  }

  async up(
    brokers = this.#options.brokers ?? 3,
    { single = this.#options.single === true } = {},
  ): Promise<void> {
    const more = [...(single ? ['--single'] : []), ...(this.#options.args ?? [])]
    const program = this.program ?? (this.#options.isUnbundled === true ? COMPILED_CLI : CLI)
    const args = [program, 'start', '--brokers', String(brokers), ...more]
    const child = spawn(process.execPath, args, {
      env: { ...process.env, ...this.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#supervisor = child
    this.#output = ''
    const collect = (chunk: Buffer): void => {
      this.#output = (this.#output + chunk.toString()).slice(-200_000)
    }
    child.stdout.on('data', collect)
    child.stderr.on('data', collect)
    await until(
      async () => {
        if (child.exitCode !== null)
          throw new WaitAbortedError(`the cluster exited:\n${this.#output.slice(-4000)}`)
        // The load balancer can be ready before the supervisor is. Until the supervisor is ready, killing a process
        // aborts the startup.
        return this.#output.includes(READY_LINE) && (await this.api.get('/health/ready')).status === 200
      },
      READY_LIMIT_MS,
      () => `the cluster is not ready:\n${this.#output.slice(-4000)}`,
    )
  }

  processes(): readonly ClusterProcess[] {
    return this.#file().processes.flatMap(({ name, kind, id, pid, port }) =>
      pid === null || kind === 'supervisor' ? [] : [{ name, kind, id, pid, port: port ?? 0 }],
    )
  }

  get kafkaBrokers(): string[] {
    return this.#file().processes.flatMap(({ kafka }) =>
      kafka === undefined ? [] : [`${kafka.host}:${kafka.port}`],
    )
  }

  get postgresUrl(): string {
    return this.#file().postgresUrl
  }

  async startExtraBroker(): Promise<ExtraBroker> {
    const extra = await ExtraBroker.start(this)
    this.#extras.push(extra)
    return extra
  }

  countMessages(brokerId: number, topics: readonly string[]): Promise<number> {
    return inDatabase(databaseUrl(this, brokerId), async (client) => {
      const { rows } = await client.query<{ count: string }>(
        'SELECT count(*) FROM messages WHERE topic = ANY($1)',
        [topics],
      )
      return Number(rows[0]!.count)
    })
  }

  logOf({ name }: ClusterProcess): string {
    return readFileSync(path.join(this.dataDirectory, 'logs', `${name}.log`), 'utf8')
  }

  kill(target: ClusterProcess): void {
    process.kill(target.pid, 'SIGKILL')
  }

  async whileDown(target: ClusterProcess, change: () => Promise<void>): Promise<void> {
    const { supervisorPid } = this
    process.kill(supervisorPid, 'SIGSTOP')
    try {
      this.kill(target)
      await until(
        () => processState(target.pid).kind !== 'running',
        60_000,
        () => `${target.name} is still running`,
      )
      await change()
    } finally {
      process.kill(supervisorPid, 'SIGCONT')
    }
  }

  /** Kills only the supervisor. Its child processes must detect that on their own. */
  async killSupervisor(): Promise<void> {
    const ended = this.#ended()
    this.#supervisor?.kill('SIGKILL')
    await ended
  }

  /** Kills the supervisor and all its processes at once, as a power failure would. */
  async killEverything(): Promise<void> {
    const pids = [this.supervisorPid, ...this.processes().map((p) => p.pid)]
    const ended = this.#ended()
    for (const pid of pids)
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // The process has already exited.
      }
    await ended
  }

  /** Kills every process, and deletes the data directory. */
  async loseEverything(): Promise<void> {
    const processes = this.processes()
    await this.killEverything()
    // PostgreSQL's children outlive their parent, and can still create files.
    await until(
      () =>
        processes.every(({ pid }) => processState(pid).kind !== 'running') &&
        directoryHolder(path.join(this.dataDirectory, 'postgres')).kind === 'nobody',
      60_000,
      () => 'a process of the killed cluster is still running',
    )
    await rm(this.dataDirectory, { recursive: true })
  }

  /** Stops the cluster with SIGINT, as Ctrl-C would, and returns the exit code. */
  async down(): Promise<number | null> {
    const ended = this.#ended()
    this.#supervisor?.kill('SIGINT')
    return ended
  }

  /** Replaces the cluster with one that is restored from an online backup, at the same address. */
  async restoreFrom(backup: string): Promise<void> {
    await this.down()
    await rm(this.dataDirectory, { recursive: true, force: true, maxRetries: 5 })
    await this.#restore(backup)
    await this.up()
  }

  async destroy(): Promise<void> {
    this.api.close()
    await Promise.all(this.#extras.map((extra) => extra.stop()))
    if (this.#supervisor?.exitCode === null && this.#supervisor.signalCode === null) {
      const timer = setTimeout(() => this.#supervisor?.kill('SIGKILL'), 20_000)
      await this.down()
      clearTimeout(timer)
    }
    await keepLogs(this.dataDirectory, this.#output)
    await rm(this.dataDirectory, { recursive: true, force: true, maxRetries: 5 })
  }

  async #restore(backup: string): Promise<void> {
    const { single = false, brokers = single ? 3 : undefined } = this.#options
    // The backup of a data directory keeps its brokers, and rejects their number.
    const count = brokers === undefined ? [] : ['--brokers', String(brokers)]
    const args = ['restore', backup, ...count, ...(single ? ['--single'] : [])]
    const { code, output } = await sluice(args, os.tmpdir(), this.env as Record<string, string>)
    if (code !== 0) throw new Error(`the restore failed:\n${output}`)
  }

  #ended(): Promise<number | null> {
    const child = this.#supervisor
    return new Promise((resolve) => {
      if (child === undefined || child.exitCode !== null || child.signalCode !== null)
        resolve(child?.exitCode ?? null)
      else child.once('exit', (code) => resolve(code))
    })
  }

  #file(): ClusterFile {
    return JSON.parse(readFileSync(path.join(this.dataDirectory, 'cluster.json'), 'utf8')) as ClusterFile
  }
}
