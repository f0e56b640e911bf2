import { decodeRecords, readBatchHeader } from '@sluice/domain'
import type { MemoryDatabase } from '@sluice/persistence/testing'
import { Cluster, type ClusterProcess, type ClusterShape } from '../harness/cluster.js'
import type { SimulatedBroker } from './simulated-broker.js'
import { SimulatedCluster, type SimulatedClusterOptions } from './simulated-cluster.js'
import type { SimulatedService } from './simulated-service.js'
import { currentWorld } from './world/world.js'

/** CPU costs no virtual time, so only latency limits the request rate of a test's loops. */
const CLIENT_LATENCY_MS = 5

type Named = Pick<ClusterProcess, 'name'>

export type SupervisedShape = ClusterShape & Pick<SimulatedClusterOptions, 'separateHosts' | 'featureLevel'>

export interface StoredRow {
  readonly offset: number
  readonly key: string
  readonly value: string
}

const textOf = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()

/** The simulated counterpart of `LocalCluster`. A world holds one at a time, because its ports are fixed. */
export class SupervisedCluster extends Cluster {
  readonly dataDirectory = '/simulated'
  readonly simulated: SimulatedCluster
  readonly #services: readonly SimulatedService[]
  readonly #restartDelayMs: number
  readonly #restarts = new Map<SimulatedService, NodeJS.Timeout>()
  readonly #heals: readonly (() => void)[]

  private constructor(simulated: SimulatedCluster, restartDelayMs: number) {
    super(simulated.loadBalancers[0]!.port)
    this.simulated = simulated
    this.#services = simulated.services
    this.#restartDelayMs = restartDelayMs
    for (const service of this.#services) service.restartDelayMs = restartDelayMs
    const { network, current } = currentWorld()
    this.#heals = simulated.loadBalancers.map(({ name }) =>
      network.impair(current.name, name, { delayMs: CLIENT_LATENCY_MS }),
    )
  }

  static readonly start = async ({
    brokers = 3,
    env = {},
    ...options
  }: SupervisedShape = {}): Promise<SupervisedCluster> => {
    const simulated = await SimulatedCluster.start(currentWorld(), {
      brokers,
      writeManagers: Number(env['SLUICE_WRITE_MANAGER_COUNT'] ?? 1),
      readManagers: Number(env['SLUICE_READ_MANAGER_COUNT'] ?? 2),
      loadBalancers: Number(env['SLUICE_LOAD_BALANCER_COUNT'] ?? 1),
      env: env as Record<string, string>,
      kafka: true,
      ...options,
    })
    return new SupervisedCluster(simulated, Number(env['SLUICE_RESTART_DELAY_MS'] ?? 1000))
  }

  get kafkaBrokers(): string[] {
    return this.simulated.kafkaBrokers
  }

  processes(): readonly ClusterProcess[] {
    return this.#services
      .filter(({ isRunning }) => isRunning)
      .map(({ name, kind, id, port, process }) => ({ name, kind, id, port, pid: process.pid }))
  }

  /** Returns a process's service. Unlike the cluster's `kill()`, the service's does not restart it. */
  service(target: Named): SimulatedService {
    return this.simulated.services.find(({ name }) => name === target.name)!
  }

  logOf(target: Named): string {
    return this.service(target).logs.join('\n')
  }

  kill(target: Named): void {
    const service = this.service(target)
    this.#keepDown(service)
    this.#restarts.set(
      service,
      setTimeout(() => service.start(), this.#restartDelayMs),
    )
  }

  async whileDown(target: Named, change: () => Promise<void>): Promise<void> {
    const service = this.service(target)
    this.#keepDown(service)
    await change().finally(() => service.start())
  }

  /** Kills every process and database at once, and loses the writes that were not synced. */
  losePower(): void {
    for (const service of this.simulated.services) this.#keepDown(service)
    for (const { disk, database } of this.simulated.brokers) {
      disk.losePower()
      database.crash()
    }
  }

  async down(): Promise<void> {
    for (const timer of this.#restarts.values()) clearTimeout(timer)
    for (const service of this.#services.toReversed()) await service.stop()
  }

  async up(): Promise<void> {
    for (const service of this.#services) service.start()
    await this.simulated.untilReady(this.#services)
  }

  startExtraBroker(): Promise<SimulatedBroker> {
    return this.simulated.newBroker()
  }

  countMessages(brokerId: number, topics: readonly string[]): Promise<number> {
    let count = 0
    for (const { logStart, batches } of this.#storedPartitions(brokerId, topics))
      for (const batch of batches) {
        const { baseOffset, recordCount } = readBatchHeader(batch)
        count +=
          baseOffset >= logStart
            ? recordCount
            : decodeRecords(batch).filter(({ offset }) => offset >= logStart).length
      }
    return Promise.resolve(count)
  }

  /** Returns a topic's messages in a broker's database, by partition. Empty partitions are omitted. */
  storedMessages(brokerId: number, topic: string): Map<string, StoredRow[]> {
    const stored = new Map<string, StoredRow[]>()
    for (const { number, logStart, batches } of this.#storedPartitions(brokerId, [topic])) {
      const rows = batches
        .flatMap((batch) => decodeRecords(batch))
        .filter(({ offset }) => offset >= logStart)
        .map(({ offset, key, value }) => ({ offset, key: textOf(key), value: textOf(value) }))
      if (rows.length > 0) stored.set(`${topic}.${number}`, rows)
    }
    return stored
  }

  /** Returns each partition's replicas, preferred leader first, according to the first running broker. */
  async replicas(): Promise<Map<string, readonly number[]>> {
    const response = await fetch(`${this.service(this.process('broker')).url}/recovery`)
    const { partitions } = (await response.json()) as { partitions: { name: string; replicas: number[] }[] }
    return new Map(partitions.map(({ name, replicas }) => [name, replicas]))
  }

  /** Rejects if a service has crashed with an uncaught error, or a broker's state is inconsistent. */
  destroy(): Promise<void> {
    const { services, brokers } = this.simulated
    const [inconsistency] = this.simulated.inconsistencies()
    this.api.close()
    for (const service of services) this.#keepDown(service)
    for (const { disk } of brokers) currentWorld().disks.unmount(disk)
    for (const heal of this.#heals) heal()
    const crash = services.flatMap(({ failures }) => failures).find(({ error }) => error !== undefined)?.error
    const error = crash ?? (inconsistency && new Error(inconsistency.detail))
    return error === undefined ? Promise.resolve() : Promise.reject(error)
  }

  #storedPartitions(brokerId: number, topics: readonly string[]): ReturnType<MemoryDatabase['partitions']> {
    const { database } = this.simulated.brokers[brokerId - 1]!
    return database.partitions().filter(({ topic }) => topics.includes(topic))
  }

  #keepDown(service: SimulatedService): void {
    clearTimeout(this.#restarts.get(service))
    service.kill()
  }
}
