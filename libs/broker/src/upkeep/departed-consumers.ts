import { BrokerError } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../partition/partition-replica.js'

interface DepartedConsumersParts {
  readonly metadata: () => Pick<MetadataState, 'wasDeregistered'>
}

/** Consumers that one partition forgets in one round. */
const FORGOTTEN_AT_ONCE = 1000

/**
 * Has partitions forget the positions of consumers that were deregistered. A call that was under way then may leave a
 * position again, such as an acknowledgement: the next round finds it.
 */
export class DepartedConsumers {
  readonly #parts: DepartedConsumersParts

  constructor(parts: DepartedConsumersParts) {
    this.#parts = parts
  }

  /** Looks at those of the partitions that this broker leads; ends early when the signal is aborted. */
  async forget(replicas: readonly PartitionReplica[], signal: AbortSignal): Promise<void> {
    for (const replica of replicas) {
      if (signal.aborted) return
      if (!replica.isLeading) continue
      const departed = this.#departedFrom(replica)
      try {
        await Promise.all(departed.map((consumerId) => replica.moveCursor({ kind: 'forget', consumerId })))
      } catch (error) {
        // Another broker leads by now, or the partition is overloaded: that must not keep the others waiting.
        if (!(error instanceof BrokerError)) throw error
      }
    }
  }

  #departedFrom(replica: PartitionReplica): readonly number[] {
    const metadata = this.#parts.metadata()
    const departed: number[] = []
    for (const consumerId of replica.consumerIds()) {
      if (metadata.wasDeregistered(consumerId)) departed.push(consumerId)
      if (departed.length >= FORGOTTEN_AT_ONCE) break
    }
    return departed
  }
}
