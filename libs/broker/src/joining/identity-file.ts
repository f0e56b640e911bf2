import { SerialQueue } from '@sluice/foundation'
import { nextGeneration } from '@sluice/raft'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import { type NodeIdentity, NodeIdentityError, openIdentity, saveIdentity } from './node-identity.js'

export class IdentityFile {
  readonly #dataDirectory: string
  readonly #logger: Logger
  readonly #saves = new SerialQueue()
  #current: NodeIdentity
  #savedLevel = 0

  private constructor(dataDirectory: string, identity: NodeIdentity, logger: Logger) {
    this.#dataDirectory = dataDirectory
    this.#current = identity
    this.#logger = logger
  }

  /** @throws BrokerError UNSUPPORTED_VERSION, NodeIdentityError */
  static async open(config: BrokerConfig, logger: Logger): Promise<IdentityFile> {
    const stored = await openIdentity(config.dataDirectory)
    return new IdentityFile(config.dataDirectory, withConfiguredIds(stored, config), logger)
  }

  get current(): NodeIdentity {
    return this.#current
  }

  /** The feature level that has been written to node.json. */
  get savedLevel(): number {
    return this.#savedLevel
  }

  /** Resolves once the current feature level is durable, which also retries a write that has failed. */
  async saveLevel(): Promise<void> {
    if (this.#savedLevel < this.#current.featureLevel) await this.#save(() => this.#current)
  }

  /** A new log numbers its batches from 1 again, which the peers would otherwise take for a rollback. */
  countStart({ isLogLost }: { readonly isLogLost: boolean }): Promise<void> {
    const { starts } = this.#current
    return this.update({ starts: isLogLost ? nextGeneration(starts) : starts + 1 })
  }

  /** Applies the change immediately, and resolves once it is durable. */
  async update(change: Partial<NodeIdentity>): Promise<void> {
    this.#current = { ...this.#current, ...change }
    await this.#save(() => this.#current)
  }

  /** Applies the change only after it is durable. */
  async updateOnceSaved(change: Partial<NodeIdentity>): Promise<void> {
    const identity = { ...this.#current, ...change }
    await this.#save(() => identity)
    this.#current = identity
  }

  /** Applies the change immediately. A failed write is logged. */
  updateInBackground(change: Partial<NodeIdentity>): void {
    this.update(change).catch((err: unknown) => this.#logger.warn({ err }, 'could not write node.json'))
  }

  /** Writes are serialised, because they share one temporary file. */
  #save(latest: () => NodeIdentity): Promise<void> {
    return this.#saves.run(async () => {
      const identity = latest()
      await saveIdentity(this.#dataDirectory, identity)
      this.#savedLevel = identity.featureLevel
    })
  }
}

/**
 * A data directory is permanently bound to one pair of ids. If bootstrapping never completed and the broker is
 * restarted without these ids, it belongs to no cluster and waits to be added to one.
 */
function withConfiguredIds(identity: NodeIdentity, config: BrokerConfig): NodeIdentity {
  if (config.clusterId === '' && !identity.isPlaced && identity.restore !== undefined)
    throw new NodeIdentityError(
      `${config.dataDirectory} was restored for broker ${identity.brokerId} of cluster ${identity.clusterId}: start it with the settings of the restore`,
    )
  if (config.clusterId === '')
    return identity.isPlaced ? identity : { ...identity, clusterId: '', brokerId: 0 }
  const { clusterId, brokerId } = config
  const fresh = identity.clusterId === ''
  if (!fresh && (identity.clusterId !== clusterId || identity.brokerId !== brokerId))
    throw new NodeIdentityError(
      `${config.dataDirectory} belongs to broker ${identity.brokerId} of cluster ${identity.clusterId}, not to broker ${brokerId} of cluster ${clusterId}`,
    )
  return { ...identity, clusterId, brokerId }
}
