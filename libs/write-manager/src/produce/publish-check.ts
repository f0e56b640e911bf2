import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { BrokerError } from '@sluice/domain'
import type { Clock, Random } from '@sluice/foundation'
import { openPartitions, type PartitionInfo } from '@sluice/metadata'

/** A message that was stored so recently shows that messages can be published. Milliseconds. */
const FRESH_MS = 3000
/** For the leaders of one round, milliseconds. */
const ROUND_MS = 1000
/** One round that fails may be a slow moment. */
const ROUNDS = 2
/** Partitions asked in one round, so that no single one decides. */
const PARTITIONS_PER_ROUND = 4

export interface PublishCheckParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly client: Pick<PartitionClient, 'position'>
  /** True for a partition that has stored nothing of what it was sent lately. */
  readonly isFailing: (partition: PartitionInfo) => boolean
  readonly clock: Clock
  readonly random: Random
}

/**
 * Tells whether messages can be published somewhere: one was just stored, or a partition that does not fail has a leader
 * with a majority and with room. In a cluster without topics the metadata must be able to take one.
 */
export class PublishCheck {
  readonly #parts: PublishCheckParts
  /** Monotonic milliseconds. */
  #storedAt = Number.NEGATIVE_INFINITY
  #running: Promise<boolean> | undefined

  constructor(parts: PublishCheckParts) {
    this.#parts = parts
  }

  /** A message was stored just now. */
  stored(): void {
    this.#storedAt = this.#parts.clock.monotonic()
  }

  /** A message could not be stored: what was stored before tells nothing any more. */
  failed(): void {
    this.#storedAt = Number.NEGATIVE_INFINITY
  }

  /** Calls that come meanwhile share one check. */
  run(): Promise<boolean> {
    this.#running ??= this.#check().finally(() => {
      this.#running = undefined
    })
    return this.#running
  }

  async #check(): Promise<boolean> {
    for (let round = 0; round < ROUNDS; round++) {
      if (this.#parts.clock.monotonic() - this.#storedAt < FRESH_MS) return true
      if (await this.#askSome()) return true
    }
    return false
  }

  async #askSome(): Promise<boolean> {
    const { metadata, isFailing } = this.#parts
    const all = metadata.state.topics().flatMap((topic) => openPartitions(topic))
    const questions =
      all.length === 0
        ? [metadata.refresh()]
        : this.#some(all.filter((partition) => !isFailing(partition))).map((partition) =>
            this.#ask(partition),
          )
    return Promise.any(questions).then(
      () => true,
      () => false,
    )
  }

  async #ask({ groupId, name }: PartitionInfo): Promise<void> {
    const { takesMessages } = await this.#parts.client.position(groupId, 0, { timeoutMs: ROUND_MS })
    if (!takesMessages) throw new BrokerError('OVERLOADED', `${name} takes no messages`)
  }

  #some(partitions: readonly PartitionInfo[]): readonly PartitionInfo[] {
    if (partitions.length <= PARTITIONS_PER_ROUND) return partitions
    const first = this.#parts.random.below(partitions.length)
    const step = Math.floor(partitions.length / PARTITIONS_PER_ROUND)
    return Array.from(
      { length: PARTITIONS_PER_ROUND },
      (_, i) => partitions[(first + i * step) % partitions.length]!,
    )
  }
}
