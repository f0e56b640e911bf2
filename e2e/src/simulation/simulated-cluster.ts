import { delay, messageOf } from '@sluice/foundation'
import { startService as startLoadBalancer } from '@sluice/load-balancer'
import { DEFAULT_SETTINGS, FEATURES } from '@sluice/metadata'
import { startService as startReadManager } from '@sluice/read-manager'
import { startService as startWriteManager } from '@sluice/write-manager'
import { OPEN_INNER_PORTS } from '../harness/open-inner-ports.js'
import { HOST } from './network/simulated-network.js'
import { brokerPort, SimulatedBroker } from './simulated-broker.js'
import { SimulatedService } from './simulated-service.js'
import type { World } from './world/world.js'

const CLUSTER_ID = 'simulated'
const READY_LIMIT_MS = 120_000
const POLL_MS = 100
/** All simulated brokers have one host, so they hold a jump for a minute. */
const CLOCK_JUMP_ACCEPTED_MS = 65_000

const STATELESS = {
  'write-manager': { prefix: 'WRITE_MANAGER', firstPort: 7101, start: startWriteManager },
  'read-manager': { prefix: 'READ_MANAGER', firstPort: 7201, start: startReadManager },
  'load-balancer': { prefix: 'LOAD_BALANCER', firstPort: 8080, start: startLoadBalancer },
} as const

export interface SimulatedClusterOptions {
  /** The number of brokers. Default: 3. */
  readonly brokers?: number
  readonly writeManagers?: number
  readonly readManagers?: number
  readonly loadBalancers?: number
  /** Settings for every service. */
  readonly env?: Readonly<Record<string, string>>
  readonly kafka?: boolean
  /** Each broker advertises a host of its own. The simulated network routes only by port. */
  readonly separateHosts?: boolean
  /** The level at which the cluster is created. Default: the highest. */
  readonly featureLevel?: number
  /** As with `sluice start --address`, load balancer n lists only the managers with id n, and discovers the others. */
  readonly discovery?: boolean
  /** As with `sluice start --address`, the managers with id n follow the metadata at broker n. */
  readonly followsOwnBroker?: boolean
}

/** The processes and settings of `sluice start`, in a simulated world. */
export class SimulatedCluster {
  readonly brokers: SimulatedBroker[]
  readonly writeManagers: readonly SimulatedService[]
  readonly readManagers: readonly SimulatedService[]
  readonly loadBalancers: readonly SimulatedService[]
  readonly #world: World
  readonly #options: SimulatedClusterOptions

  private constructor(world: World, options: SimulatedClusterOptions) {
    this.#world = world
    this.#options = options
    const { brokers = 3, writeManagers = 1, readManagers = 2, loadBalancers = 1 } = options
    const hostOf = (id: number): string => (options.separateHosts === true ? `127.0.0.${id}` : HOST)
    const bootstrap = {
      SLUICE_CLUSTER_ID: CLUSTER_ID,
      SLUICE_BOOTSTRAP_BROKERS: ids(brokers)
        .map((id) => `${id}=${hostOf(id)}:${brokerPort(id)}`)
        .join(),
    }
    this.brokers = ids(brokers).map((id) =>
      this.#broker(id, { ...bootstrap, BROKER_ID: String(id), BROKER_ADVERTISED_HOST: hostOf(id) }),
    )
    const addresses = this.brokers.map(({ port }) => `${HOST}:${port}`)
    const seeds = (id: number): Record<string, string> => {
      const first = options.followsOwnBroker === true ? id - 1 : 0
      return { SLUICE_BROKERS: [...addresses.slice(first), ...addresses.slice(0, first)].join() }
    }
    this.writeManagers = ids(writeManagers).map((id) =>
      this.#service('write-manager', id, { ...seeds(id), WRITE_MANAGER_ID: String(id) }),
    )
    this.readManagers = ids(readManagers).map((id) =>
      this.#service('read-manager', id, { ...seeds(id), READ_MANAGER_ID: String(id) }),
    )
    const listed = (managers: readonly SimulatedService[], id: number): string =>
      managers.flatMap((one) => (options.discovery === true && one.id !== id ? [] : one.url)).join()
    const offsets = [this.writeManagers, this.readManagers].map(([first]) => first!.port - brokerPort(1))
    this.loadBalancers = ids(loadBalancers).map((id) =>
      this.#service('load-balancer', id, {
        LOAD_BALANCER_WRITE_MANAGERS: listed(this.writeManagers, id),
        LOAD_BALANCER_READ_MANAGERS: listed(this.readManagers, id),
        ...(options.discovery === true && { LOAD_BALANCER_DISCOVERY_PORT_OFFSETS: offsets.join() }),
      }),
    )
  }

  static async start(world: World, options: SimulatedClusterOptions = {}): Promise<SimulatedCluster> {
    const cluster = new SimulatedCluster(world, options)
    // Only an older build creates a cluster at a lower level, and this constant is what differs in that build.
    if (options.featureLevel !== undefined)
      Object.assign(DEFAULT_SETTINGS, { featureLevel: options.featureLevel })
    try {
      for (const service of cluster.services) service.start()
      await cluster.untilReady()
      return cluster
    } finally {
      if (options.featureLevel !== undefined) Object.assign(DEFAULT_SETTINGS, { featureLevel: FEATURES.max })
    }
  }

  get url(): string {
    return this.loadBalancers[0]!.url
  }

  get services(): SimulatedService[] {
    return [...this.brokers, ...this.writeManagers, ...this.readManagers, ...this.loadBalancers]
  }

  get kafkaBrokers(): string[] {
    return this.brokers.map(({ kafkaPort }) => `${HOST}:${kafkaPort}`)
  }

  async untilReady(services: readonly SimulatedService[] = this.services): Promise<void> {
    for (const service of services) await untilHealthy(service, '/health/ready')
  }

  /** Recomputes the counters and indexes of every replica, and returns a violation for each broker on which one differs. */
  inconsistencies(): readonly { readonly check: string; readonly detail: string }[] {
    return this.brokers.flatMap((broker) => {
      try {
        broker.checkConsistency()
        return []
      } catch (error) {
        return { check: 'inconsistent-state', detail: `${broker.name} violates "${messageOf(error)}"` }
      }
    })
  }

  /** Sets every wall clock, and waits until the cluster has accepted the new time. */
  async setClocks(offsetMs: number): Promise<void> {
    for (const service of this.services) service.clockOffsetMs = offsetMs
    await delay(CLOCK_JUMP_ACCEPTED_MS)
  }

  /** Starts an empty broker that waits to be added. The cluster may give it an id other than its `id` here. */
  async newBroker(env: Readonly<Record<string, string>> = {}): Promise<SimulatedBroker> {
    const broker = this.#broker(this.brokers.length + 1, env)
    this.brokers.push(broker)
    broker.start()
    await untilHealthy(broker, '/health/live')
    return broker
  }

  #broker(id: number, env: Readonly<Record<string, string>>): SimulatedBroker {
    return new SimulatedBroker(
      this.#world,
      id,
      { ...OPEN_INNER_PORTS, ...this.#options.env, ...env },
      this.#options.kafka === true,
    )
  }

  #service(
    kind: keyof typeof STATELESS,
    id: number,
    own: Readonly<Record<string, string>>,
  ): SimulatedService {
    const { prefix, firstPort, start } = STATELESS[kind]
    const port = firstPort + id - 1
    const env = {
      ...OPEN_INNER_PORTS,
      SLUICE_CLUSTER_ID: CLUSTER_ID,
      [`${prefix}_HOST`]: HOST,
      [`${prefix}_PORT`]: String(port),
      ...this.#options.env,
      ...own,
    }
    return new SimulatedService(this.#world, { kind, id, port, env, start })
  }
}

function ids(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1)
}

async function untilHealthy(service: SimulatedService, path: string): Promise<void> {
  const deadline = performance.now() + READY_LIMIT_MS
  while (!(await service.isReady(path))) {
    if (performance.now() > deadline)
      throw new Error(
        `${service.name} did not pass ${path}. Its log ends with:\n${service.logs.slice(-5).join('\n')}`,
      )
    await delay(POLL_MS)
  }
}
