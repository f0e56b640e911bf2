import type { PartitionClient } from '@sluice/broker-client'
import { recordCountOf } from '@sluice/domain'
import { ByteBudget, type Clock, secureRandomBytes, sharedInterval } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { BatchAccumulator, type AccumulatorLimits, type SendBatch } from './batch-accumulator.js'
import type { PartitionLoad } from '../partition-chooser.js'
import type { StoredNote } from '../partition-growth.js'

export interface AccumulatorsLimits extends AccumulatorLimits {
  /** The maximum bytes queued in this process, for all partitions together. */
  readonly totalBytesMax: number
}

const EXPIRE_MS = 100

/** Holds each partition's accumulator, which is created with its first message. */
export class BatchAccumulators implements PartitionLoad {
  readonly #accumulators = new Map<number, BatchAccumulator>()
  readonly #client: Pick<PartitionClient, 'produce'>
  readonly #clock: Clock
  readonly #limits: AccumulatorsLimits
  readonly #budget: ByteBudget
  readonly #onStored: (partition: PartitionInfo, note: StoredNote) => void
  readonly #onFailed: () => void
  /** The producer id of this process's batches. After a restart, the brokers see a new producer. */
  readonly #producerId = secureRandomBytes(8).readBigUInt64BE() & 0x7fff_ffff_ffff_ffffn
  #stopExpiry: (() => void) | undefined

  constructor(parts: {
    readonly client: Pick<PartitionClient, 'produce'>
    readonly clock: Clock
    readonly limits: AccumulatorsLimits
    readonly onStored: (partition: PartitionInfo, note: StoredNote) => void
    readonly onFailed: () => void
  }) {
    this.#client = parts.client
    this.#clock = parts.clock
    this.#limits = parts.limits
    this.#budget = new ByteBudget(parts.limits.totalBytesMax)
    this.#onStored = parts.onStored
    this.#onFailed = parts.onFailed
  }

  get queue(): Pick<ByteBudget, 'usedBytes' | 'bytesMax'> {
    return this.#budget
  }

  isStalled(partition: PartitionInfo): boolean {
    return this.#accumulators.get(partition.groupId)?.stalled ?? false
  }

  isBusy(partition: PartitionInfo): boolean {
    return this.#accumulators.get(partition.groupId)?.isBusy ?? false
  }

  isFailing(partition: PartitionInfo): boolean {
    return this.#accumulators.get(partition.groupId)?.isFailing ?? false
  }

  /** Add the records in the same turn of the event loop, because timeouts are checked only until all queues are empty. */
  to(partition: PartitionInfo): BatchAccumulator {
    this.#stopExpiry ??= sharedInterval(EXPIRE_MS, () => this.#expire())
    const known = this.#accumulators.get(partition.groupId)
    if (known !== undefined) return known
    const accumulator = new BatchAccumulator({
      name: partition.name,
      producerId: this.#producerId,
      clock: this.#clock,
      budget: this.#budget,
      limits: this.#limits,
      send: (batch, options) => this.send(partition, batch, options),
    })
    this.#accumulators.set(partition.groupId, accumulator)
    return accumulator
  }

  /** Sends one batch to a partition's leader without queueing it, and counts the outcome. */
  async send(
    partition: PartitionInfo,
    batch: Uint8Array,
    options: Parameters<SendBatch>[1],
  ): ReturnType<PartitionClient['produce']> {
    const response = await this.#client.produce(partition.groupId, batch, options).catch((error: unknown) => {
      this.#onFailed()
      throw error
    })
    if ('endOffset' in response)
      this.#onStored(partition, {
        groupId: partition.groupId,
        end: response.endOffset,
        records: recordCountOf(batch),
        bytes: batch.length,
      })
    return response
  }

  /** Drops the queues of deleted partitions, and rejects their records. */
  retain(exists: (groupId: number) => boolean): void {
    for (const [groupId, accumulator] of this.#accumulators) {
      if (exists(groupId)) continue
      accumulator.markDeleted()
      this.#accumulators.delete(groupId)
    }
  }

  close(): void {
    this.#stopExpiry?.()
    for (const accumulator of this.#accumulators.values()) accumulator.close()
  }

  #expire(): void {
    let isBusy = false
    for (const accumulator of this.#accumulators.values()) {
      accumulator.expire()
      isBusy ||= accumulator.isBusy
    }
    if (isBusy) return
    this.#stopExpiry?.()
    this.#stopExpiry = undefined
  }
}
