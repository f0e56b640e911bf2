import { BrokerError } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../replica/partition-replica.js'

interface DepartedConsumersParts {
  readonly metadata: () => Pick<MetadataState, 'wasDeregistered'>
}

/** Maximum number of cursors of deregistered consumers that one cleanup run deletes in one partition. */
const FORGOTTEN_AT_ONCE = 1000

/**
 * Deletes the cursors of deregistered consumers. A request that was in flight, such as an acknowledgement, can recreate
 * a cursor; the next round deletes it again.
 */
export class DepartedConsumers {
  readonly #parts: DepartedConsumersParts

  constructor(parts: DepartedConsumersParts) {
    this.#parts = parts
  }

  /**
   * Deletes the cursors of deregistered consumers in those of the given partitions that this broker leads. Returns
   * early when the signal is aborted.
   */
  async forget(replicas: readonly PartitionReplica[], signal: AbortSignal): Promise<void> {
    for (const replica of replicas) {
      if (signal.aborted) return
      if (!replica.isLeading) continue
      const departed = this.#departedFrom(replica)
      try {
        await Promise.all(departed.map((consumerId) => replica.moveCursor({ kind: 'forget', consumerId })))
      } catch (error) {
        // A leader change or an overloaded partition must not delay the other partitions.
        if (!(error instanceof BrokerError)) throw error
      }
    }
  }

  #departedFrom(replica: PartitionReplica): readonly number[] {
    const metadata = this.#parts.metadata()
    const departed: number[] = []
    for (const consumerId of replica.consumers.ids()) {
      if (metadata.wasDeregistered(consumerId)) departed.push(consumerId)
      if (departed.length >= FORGOTTEN_AT_ONCE) break
    }
    return departed
  }
}
