import { RPC } from '@sluice/contracts'
import { type Clock, Closers, type Random } from '@sluice/foundation'
import type { RpcCredentials, RpcIdentity } from '@sluice/rpc'
import type { Logger } from 'pino'
import { ActivityReporter } from './activity-reporter.js'
import type { BrokerAddress } from './broker-address.js'
import { BrokerLinks } from './broker-links.js'
import { predatesCredentials } from './cluster-age.js'
import { type LeaseClient, leaseClient } from './lease-client.js'
import { MetadataFollower, type TimeListener } from './metadata-follower.js'
import { NodeCalls } from './node-calls.js'
import { type PartitionClient, partitionClient } from './partition-client.js'
import { PartitionLeaders } from './partition-leaders.js'
import { RetryBudget } from './retry-budget.js'

const REPORT_TIMEOUT_MS = 2000
const NODE_TIMEOUT_MS = 2000

interface ClusterClientOptions {
  readonly clusterId: string
  /** The name of this process, such as `write-manager-1`. */
  readonly nodeId: string
  readonly credentials?: RpcCredentials | undefined
  /** At least one broker address to bootstrap from. The other brokers are discovered through the metadata. */
  readonly seeds: readonly BrokerAddress[]
  readonly clock: Clock
  readonly onTime?: TimeListener
  readonly random: Random
  readonly logger: Logger
}

/** A manager's client for the brokers. */
export class ClusterClient {
  readonly metadata: MetadataFollower
  readonly partitions: PartitionClient
  readonly leaseClient: LeaseClient
  readonly activity: ActivityReporter
  /** Shared by all requests to partitions, and by the loops that retry them. */
  readonly retries: RetryBudget
  readonly #options: ClusterClientOptions
  readonly #links: BrokerLinks
  readonly #closers = new Closers()
  readonly #closing = new AbortController()
  #predates: Promise<boolean> | undefined

  constructor(options: ClusterClientOptions) {
    const { clusterId, nodeId, credentials, seeds, clock, random } = options
    const logger = options.logger.child({ part: 'cluster-client' })
    const identity: RpcIdentity = { clusterId, nodeId, role: 'manager', credentials }
    const links = new BrokerLinks({ identity, random, logger })
    const parts = { links, clock, random, logger }
    this.#options = options
    this.#links = links
    this.metadata = new MetadataFollower({ seeds, onTime: options.onTime, needsRunningLevel: true, ...parts })
    this.retries = new RetryBudget(random)
    const leaders = new PartitionLeaders(this.metadata, { ...parts, retries: this.retries })
    this.partitions = partitionClient(leaders)
    this.leaseClient = leaseClient(leaders, this.metadata, links)
    this.activity = new ActivityReporter({
      clock,
      logger,
      deadAfterMs: () => this.metadata.state.settings.deadAfterMs.consumer,
      send: (report) => this.metadata.callLeader(RPC.ACTIVITY, report, { timeoutMs: REPORT_TIMEOUT_MS }),
    })
    this.#closers.add('connections to brokers', () => links.close())
    this.#closers.add('activity', () => this.activity.close())
    // This closes first, and ends the retries of a report to an unreachable metadata leader.
    this.#closers.add('metadata', () => this.metadata.close())
  }

  start(): void {
    this.metadata.start()
    this.activity.start()
  }

  /** Returns how many brokers this process is connected to. It connects to the others, to notice when they respond. */
  countReachable(): number {
    if (this.#links.closed) return 0
    return this.metadata.state.brokers().filter((broker) => this.#links.to(broker).connected).length
  }

  /** Opens a separate connection to a broker process that may not belong to this cluster. The caller closes it. */
  node(address: BrokerAddress): NodeCalls {
    const { nodeId, random, credentials } = this.#options
    return new NodeCalls(address, { nodeId, credentials, random, timeoutMs: NODE_TIMEOUT_MS })
  }

  /**
   * Returns whether the cluster was created by a version before 0.3.0, which had no credentials. Waits until a broker
   * responds.
   */
  predatesCredentials(): Promise<boolean> {
    const connect = (address: BrokerAddress): NodeCalls => this.node(address)
    return (this.#predates ??= predatesCredentials(this.#options.seeds, connect, this.#closing.signal))
  }

  close(): Promise<void> {
    this.#closing.abort(new Error('this process is stopping'))
    return this.#closers.closeAll()
  }
}
