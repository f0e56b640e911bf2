import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import { type NodeIdentity, NodeIdentityError, openIdentity, saveIdentity } from './node-identity.js'

/** Holds a running broker's identity, and writes its changes to node.json. */
export class IdentityFile {
  readonly #dataDirectory: string
  readonly #logger: Logger
  #current: NodeIdentity
  #savedLevel = 0
  #saving: Promise<void> = Promise.resolve()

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

  /** Applies a change immediately, and resolves once it is durable. */
  async update(change: Partial<NodeIdentity>): Promise<void> {
    this.#current = { ...this.#current, ...change }
    await this.#save(this.#current)
  }

  /** Applies a change only after it is durable. */
  async updateOnceSaved(change: Partial<NodeIdentity>): Promise<void> {
    const identity = { ...this.#current, ...change }
    await this.#save(identity)
    this.#current = identity
  }

  /** Applies a change immediately, and saves it in the background. A failed write is logged. */
  updateInBackground(change: Partial<NodeIdentity>): void {
    this.#current = { ...this.#current, ...change }
    this.#saving = this.#saving
      .then(() => this.#save(this.#current))
      .catch((err: unknown) => this.#logger.warn({ err }, 'could not write node.json'))
  }

  async #save(identity: NodeIdentity): Promise<void> {
    await saveIdentity(this.#dataDirectory, identity)
    this.#savedLevel = identity.featureLevel
  }
}

/**
 * Applies the cluster id and broker id from a bootstrap member's configuration. A data directory is permanently bound
 * to one such pair. If bootstrapping never completed and the broker is restarted without these ids, it belongs to no
 * cluster and waits to be added to one.
 */
function withConfiguredIds(identity: NodeIdentity, config: BrokerConfig): NodeIdentity {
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
