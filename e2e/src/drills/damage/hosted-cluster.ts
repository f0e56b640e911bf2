import { appendFileSync, readFileSync } from 'node:fs'
import { startService as startBroker } from '@sluice/broker'
import { startService as startLoadBalancer } from '@sluice/load-balancer'
import { startService as startReadManager } from '@sluice/read-manager'
import { createLogger, type Service, type ServiceContext } from '@sluice/service'
import { startService as startWriteManager } from '@sluice/write-manager'
import { OPEN_INNER_PORTS } from '../../harness/open-inner-ports.js'
import { poll } from '../chaos/poll.js'
import { ClusterClients, SHARED_SETTINGS, WAIT_MS } from './cluster-clients.js'
import type { BrokerStorage } from './storage.js'

export const PORTS_PER_CLUSTER = 9

const HOST = '127.0.0.1'
const OFFSETS = { broker: 0, kafka: 3, writeManager: 6, readManager: 7, loadBalancer: 8 }
const SETTINGS = {
  ...SHARED_SETTINGS,
  ...OPEN_INNER_PORTS,
  SLUICE_CLUSTER_ID: 'da3a6e00000000000000000000000000',
  BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
  BROKER_DATABASE_POOL_MAX: '3',
  BROKER_LOG_SEGMENT_BYTES: '1048576',
  LOAD_BALANCER_HEALTH_INTERVAL_MS: '200',
  LOAD_BALANCER_HEALTH_TIMEOUT_MS: '10000',
}

const realNow = Date.now.bind(Date)

export interface HostedOptions {
  readonly storages: readonly BrokerStorage[]
  readonly firstPort: number
  readonly logFile: string
  /** Sets this process's wall clock, so that the age of a fixture does not matter. */
  readonly now: number
  readonly env?: Readonly<Record<string, string>>
}

/** Runs a cluster's services in this process, which saves loading and compiling them for each start. */
export class HostedCluster extends ClusterClients {
  readonly storages: readonly BrokerStorage[]
  readonly #options: HostedOptions
  readonly #stopping = new AbortController()
  readonly #services: Promise<Service>[] = []

  private constructor(options: HostedOptions) {
    const at = (offset: number): string => `${HOST}:${options.firstPort + offset}`
    super({
      url: `http://${at(OFFSETS.loadBalancer)}`,
      brokerUrl: `http://${at(OFFSETS.broker)}`,
      kafka: at(OFFSETS.kafka),
    })
    this.#options = options
    this.storages = options.storages
  }

  /** @throws the error of a service that cannot start */
  static async run<Result>(
    options: HostedOptions,
    use: (cluster: HostedCluster) => Promise<Result>,
  ): Promise<Result> {
    const offsetMs = options.now - realNow()
    Date.now = () => realNow() + offsetMs
    const cluster = new HostedCluster(options)
    try {
      await cluster.#start()
      return await use(cluster)
    } finally {
      await cluster.#stop()
    }
  }

  get log(): string {
    return readFileSync(this.#options.logFile, 'utf8')
  }

  async #start(): Promise<void> {
    const brokers = this.storages.map((_, index) => this.#address(OFFSETS.broker + index))
    await Promise.all(
      this.storages.map(({ dataDirectory, url }, index) =>
        this.#startService(`broker-${index + 1}`, startBroker, {
          SLUICE_BOOTSTRAP_BROKERS: brokers.map((address, other) => `${other + 1}=${address}`).join(),
          BROKER_ID: String(index + 1),
          BROKER_PORT: this.#port(OFFSETS.broker + index),
          BROKER_KAFKA_LISTENERS: `default://${this.#address(OFFSETS.kafka + index)}`,
          BROKER_DATA_DIR: dataDirectory,
          BROKER_DATABASE_URL: url,
        }),
      ),
    )
    await poll(
      () => this.askBroker('/health/ready').then(() => true),
      WAIT_MS,
      () => 'broker 1 is not ready',
    )
    const env = {
      SLUICE_BROKERS: brokers.join(),
      WRITE_MANAGER_PORT: this.#port(OFFSETS.writeManager),
      READ_MANAGER_PORT: this.#port(OFFSETS.readManager),
      LOAD_BALANCER_PORT: this.#port(OFFSETS.loadBalancer),
      LOAD_BALANCER_WRITE_MANAGERS: this.#url(OFFSETS.writeManager),
      LOAD_BALANCER_READ_MANAGERS: this.#url(OFFSETS.readManager),
    }
    await this.#startService('write-manager', startWriteManager, env)
    await this.#startService('read-manager', startReadManager, env)
    await this.#startService('load-balancer', startLoadBalancer, env)
    await poll(
      async () => (await fetch(`${this.#url(OFFSETS.loadBalancer)}/health/ready?publish=false`)).ok,
      WAIT_MS,
      () => 'the cluster is not ready',
    )
  }

  async #startService(
    component: string,
    start: (context: ServiceContext) => Promise<Service>,
    own: Readonly<Record<string, string>>,
  ): Promise<void> {
    const { logFile, env } = this.#options
    const destination = { write: (line: string) => appendFileSync(logFile, line) }
    const logger = createLogger({ component, level: 'warn', destination })
    const started = start({ env: { ...SETTINGS, ...env, ...own }, logger, signal: this.#stopping.signal })
    this.#services.push(started)
    await started
  }

  async #stop(): Promise<void> {
    await this.closeClients()
    this.#stopping.abort(new Error('the cluster is stopping'))
    const stop = async (started: Promise<Service>): Promise<void> =>
      (await started.catch(() => undefined))?.stop()
    for (const stateless of this.#services.splice(this.storages.length).reverse()) await stop(stateless)
    await Promise.all(this.#services.map(stop))
  }

  #port(offset: number): string {
    return String(this.#options.firstPort + offset)
  }

  #address(offset: number): string {
    return `${HOST}:${this.#port(offset)}`
  }

  #url(offset: number): string {
    return `http://${this.#address(offset)}`
  }
}
