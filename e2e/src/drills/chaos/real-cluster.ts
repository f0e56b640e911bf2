import { readFileSync } from 'node:fs'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import type { Random } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { ExtraBroker } from '../../harness/extra-broker.js'
import { type ClusterProcess, LocalCluster } from '../../harness/local-cluster.js'
import { shiftClock } from './broker-clock.js'
import { BrokerLog } from './broker-log.js'
import {
  ChaosCluster,
  type ChaosSignal,
  type ClockJump,
  COPIES,
  LOW_LIMITS,
  MANAGERS,
} from './chaos-cluster.js'
import { Databases } from './databases.js'
import { LinkProxy } from './link-proxy.js'
import { SmallDisk } from './small-disk.js'
import { setSyncDelay } from './sync-delay.js'
import { unsyncedRanges } from './sync-journal.js'

interface RealClusterOptions {
  readonly brokers: number
  readonly random: Random
  /** Puts the last broker's data directory on a file system that can be filled up. */
  readonly hasSmallDisk: boolean
  /** Empty for none. */
  readonly mutant: string
  /** Omits the preload module, so that no proxy between the brokers distorts measurements. */
  readonly isBare?: boolean
  readonly env?: NodeJS.ProcessEnv
}

const PRELOAD = new URL('preload.js', import.meta.url)
const GONE_LIMIT_MS = 60_000
const SMALL_DISK_LIMIT_MS = 180_000

/** Real processes, with a PostgreSQL server for each broker. */
export class RealCluster extends ChaosCluster {
  readonly brokerIds: readonly number[]
  readonly databases: Databases
  readonly links: LinkProxy
  readonly disk: SmallDisk | undefined
  readonly #directory: string
  readonly #cluster: LocalCluster
  readonly #ports: readonly number[]
  readonly #extras = new Set<ExtraBroker>()
  readonly #leapt = new Map<number, number>()

  private constructor(parts: {
    readonly brokerIds: readonly number[]
    readonly directory: string
    readonly databases: Databases
    readonly links: LinkProxy
    readonly cluster: LocalCluster
    readonly hasSmallDisk: boolean
  }) {
    super()
    this.brokerIds = parts.brokerIds
    this.databases = parts.databases
    this.links = parts.links
    this.#directory = parts.directory
    this.#cluster = parts.cluster
    this.#ports = parts.cluster
      .processes()
      .filter(({ kind }) => kind === 'load-balancer')
      .map(({ port }) => port)
    this.disk = parts.hasSmallDisk ? new SmallDisk(this.#brokerDirectory(this.brokerIds.length)) : undefined
  }

  static async start(options: RealClusterOptions): Promise<RealCluster> {
    const { brokers, random, hasSmallDisk, mutant } = options
    const brokerIds = Array.from({ length: brokers }, (_, i) => i + 1)
    const directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-chaos-'))
    const databases = await Databases.start(directory, brokerIds)
    const links = await LinkProxy.open(brokerIds, random, (id) => portOf(directory, id), MANAGERS)
    let cluster: RealCluster | undefined
    try {
      const env = {
        SLUICE_DATABASE_URLS: databases.urls,
        SLUICE_RESTART_DELAY_MS: '300',
        // During a fault, brokers may wait a long time at their gate or for a stopped database.
        SLUICE_START_TIMEOUT_MS: '600000',
        ...LOW_LIMITS,
        ...(options.isBare === true ? {} : { NODE_OPTIONS: `--import=${PRELOAD.href}` }),
        CHAOS_DIRECTORY: directory,
        CHAOS_LINKS: links.table,
        CHAOS_MUTANT: mutant,
        ...options.env,
      }
      const local = await LocalCluster.start({
        brokers,
        args: ['--write-managers', String(COPIES), '--load-balancers', String(COPIES)],
        env,
        isUnbundled: mutant !== '',
      })
      cluster = new RealCluster({ brokerIds, directory, databases, links, cluster: local, hasSmallDisk })
      await cluster.#moveToSmallDisk()
      return cluster
    } catch (error) {
      if (cluster !== undefined) await cluster.destroy()
      else {
        await links.close()
        await databases.stopAll()
      }
      throw error
    }
  }

  get ports(): readonly number[] {
    return this.#ports
  }

  get kafkaBrokers(): readonly string[] {
    return this.#cluster.kafkaBrokers
  }

  get output(): string {
    return this.#cluster.output
  }

  process(kind: string, id: number): ClusterProcess | undefined {
    return this.#cluster.processes().find((one) => one.kind === kind && one.id === id)
  }

  signal(kind: string, id: number, signal: ChaosSignal): void {
    const target = this.process(kind, id)
    if (target === undefined) return
    try {
      process.kill(target.pid, signal)
    } catch {
      // The process has just exited.
    }
  }

  /** Kills a broker. The supervisor restarts it, but it waits at its gate until `letBrokerIn` is called. */
  async holdBroker(id: number): Promise<void> {
    const before = this.process('broker', id)?.pid
    await writeFile(this.#gate(id), '')
    this.signal('broker', id, 'SIGKILL')
    if (before === undefined) return
    await until(
      () => !isRunning(before),
      GONE_LIMIT_MS,
      () => `broker ${id} did not exit`,
    )
  }

  async letBrokerIn(id: number): Promise<void> {
    await rm(this.#gate(id), { force: true })
  }

  moveClock(id: number, { wallMs, leapMs = 0 }: ClockJump): void {
    const monotonicMs = (this.#leapt.get(id) ?? 0) + leapMs
    this.#leapt.set(id, monotonicMs)
    shiftClock(path.join(this.#directory, `broker-${id}.clock`), { wallMs, monotonicMs })
  }

  /** The delay also applies after a restart. */
  delaySyncs(id: number, delayMs: number): void {
    setSyncDelay(path.join(this.#directory, `broker-${id}.sync`), delayMs)
  }

  log(brokerId: number): BrokerLog {
    return new BrokerLog(this.#brokerDirectory(brokerId))
  }

  async loseUnsynced(brokerIds: readonly number[], random: Random): Promise<string> {
    let lost = 0
    for (const id of brokerIds) {
      const ranges = unsyncedRanges(path.join(this.#directory, `broker-${id}.journal`))
      lost += await this.log(id).loseUnsynced(ranges, random)
    }
    return `${lost} bytes that were not fsynced`
  }

  async copyLogs(directory: string): Promise<void> {
    await cp(path.join(this.#cluster.dataDirectory, 'logs'), directory, { recursive: true })
  }

  brokerSaid(brokerId: number, lines: number): readonly string[] {
    const file = path.join(this.#cluster.dataDirectory, 'logs', `broker-${brokerId}.log`)
    return readFileSync(file, 'utf8').trimEnd().split('\n').slice(-lines)
  }

  async destroy(): Promise<void> {
    for (const id of this.brokerIds) {
      this.delaySyncs(id, 0)
      await this.letBrokerIn(id)
      this.signal('broker', id, 'SIGCONT')
    }
    this.links.openAll()
    await Promise.all(Array.from(this.#extras, (extra) => extra.stop()))
    await this.#cluster.down()
    await this.disk?.close()
    await this.#cluster.destroy()
    await this.links.close()
    await this.databases.stopAll()
    await rm(this.#directory, { recursive: true, force: true, maxRetries: 5 })
  }

  protected async startExtraBroker(): Promise<ExtraBroker> {
    const extra = await ExtraBroker.start(this.#cluster)
    this.#extras.add(extra)
    return extra
  }

  async #moveToSmallDisk(): Promise<void> {
    const id = this.brokerIds.length
    if (this.disk === undefined) return
    await this.holdBroker(id)
    await this.disk.moveIn()
    await this.letBrokerIn(id)
    const missing = await this.untilReady(SMALL_DISK_LIMIT_MS)
    if (missing.length > 0) throw new Error(`${missing.join(', ')} did not come back on the small disk`)
  }

  #brokerDirectory(id: number): string {
    return path.join(this.#cluster.dataDirectory, `broker-${id}`)
  }

  #gate(id: number): string {
    return path.join(this.#directory, `broker-${id}.gate`)
  }
}

function portOf(directory: string, brokerId: number): number | undefined {
  try {
    return Number(readFileSync(path.join(directory, `broker-${brokerId}.port`), 'utf8'))
  } catch {
    return undefined
  }
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}
