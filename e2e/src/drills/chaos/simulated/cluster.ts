import { SimulatedBackups } from '../../../simulation/simulated-backups.js'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'
import { SimulatedCluster } from '../../../simulation/simulated-cluster.js'
import type { SimulatedService } from '../../../simulation/simulated-service.js'
import type { World } from '../../../simulation/world/world.js'
import type { Violation } from '../../../workload/history.js'
import { BrokerLog } from '../broker-log.js'
import { ChaosCluster, type ChaosSignal, type ClockJump, COPIES, type SpareBroker } from '../chaos-cluster.js'
import { SimulatedDatabases } from './databases.js'
import { SimulatedLinks } from './links.js'

interface SimulatedChaosOptions {
  readonly brokers: number
  readonly featureLevel: number
  readonly env: Readonly<Record<string, string>>
}

const RESTART_DELAY_MS = 1000
/** A broker must exit when its disk fails, or its database is down at startup. Only an injected fault causes these errors. */
const EXPECTED_EXIT = /\b(ENOSPC|EIO)\b|cannot start: cannot use the in-memory database: connect ECONNREFUSED/

/** The chaos run's cluster in virtual time. */
export class SimulatedChaosCluster extends ChaosCluster {
  readonly brokerIds: readonly number[]
  readonly ports: readonly number[]
  readonly kafkaBrokers: readonly string[]
  readonly databases = new SimulatedDatabases((id) => this.broker(id).database)
  readonly links: SimulatedLinks
  readonly disk: ChaosCluster['disk']
  readonly #world: World
  readonly #cluster: SimulatedCluster

  private constructor(world: World, cluster: SimulatedCluster) {
    super()
    this.#world = world
    this.#cluster = cluster
    this.brokerIds = cluster.brokers.map(({ id }) => id)
    this.ports = cluster.loadBalancers.map(({ port }) => port)
    this.kafkaBrokers = cluster.kafkaBrokers
    this.links = new SimulatedLinks(world)
    const { disk } = cluster.brokers.at(-1)!
    const { capacityBytes } = disk
    const resize = (bytes: number): Promise<void> => {
      disk.capacityBytes = bytes
      return Promise.resolve()
    }
    this.disk = { fill: () => resize(disk.usedBytes), relieve: () => resize(capacityBytes) }
    for (const service of cluster.services) service.restartDelayMs = RESTART_DELAY_MS
  }

  static async start(
    world: World,
    { brokers, featureLevel, env }: SimulatedChaosOptions,
  ): Promise<SimulatedChaosCluster> {
    const cluster = await SimulatedCluster.start(world, {
      brokers,
      writeManagers: COPIES,
      readManagers: COPIES,
      loadBalancers: COPIES,
      kafka: true,
      featureLevel,
      env,
    })
    return new SimulatedChaosCluster(world, cluster)
  }

  get services(): readonly SimulatedService[] {
    return this.#cluster.services
  }

  /** Call it at most once, before a broker is added. */
  openBackups(): SimulatedBackups {
    return new SimulatedBackups(this.#world, this.#cluster)
  }

  broker(id: number): SimulatedBroker {
    return this.#cluster.brokers[id - 1]!
  }

  process(kind: string, id: number): ReturnType<ChaosCluster['process']> {
    const { isRunning, process, port } = this.#service(kind, id)
    return isRunning ? { pid: process.pid, port } : undefined
  }

  signal(kind: string, id: number, signal: ChaosSignal): void {
    const service = this.#service(kind, id)
    const restart = (): void =>
      void setTimeout(() => service.start(), this.#world.random.below(RESTART_DELAY_MS))
    if (signal === 'SIGSTOP') service.pause()
    else if (signal === 'SIGCONT') service.resume()
    else if (signal === 'SIGTERM') void service.stop().then(restart)
    else {
      service.kill()
      restart()
    }
  }

  holdBroker(id: number): Promise<void> {
    this.broker(id).kill()
    return Promise.resolve()
  }

  letBrokerIn(id: number): Promise<void> {
    this.broker(id).start()
    return Promise.resolve()
  }

  moveClock(id: number, { wallMs, leapMs = 0 }: ClockJump): void {
    this.broker(id).clockOffsetMs = wallMs
    this.broker(id).process.monotonicOffsetMs += leapMs
  }

  log(brokerId: number): BrokerLog {
    return new BrokerLog(this.broker(brokerId).dataDirectory)
  }

  loseUnsynced(brokerIds: readonly number[]): Promise<string> {
    for (const id of brokerIds) this.broker(id).disk.losePower()
    return Promise.resolve('a random part of what was not fsynced')
  }

  brokerSaid(brokerId: number, lines: number): readonly string[] {
    return this.broker(brokerId).logs.slice(-lines)
  }

  override inconsistencies(): readonly Violation[] {
    return this.#cluster.inconsistencies()
  }

  /** Reports each service's first uncaught error, or exit that no fault explains. */
  checkExits(): readonly Violation[] {
    return this.services.flatMap(({ name, failures }) => {
      const first = failures.find(({ error, log }) => error !== undefined || !EXPECTED_EXIT.test(log))
      return first === undefined ? [] : { check: 'unexpected-exit', detail: `${name}: ${first.log}` }
    })
  }

  protected async startExtraBroker(): Promise<SpareBroker> {
    const broker = await this.#cluster.newBroker()
    broker.restartDelayMs = RESTART_DELAY_MS
    return broker
  }

  #service(kind: string, id: number): SimulatedService {
    return this.services.find(({ name }) => name === `${kind}-${id}`)!
  }
}
