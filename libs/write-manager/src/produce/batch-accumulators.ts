import { randomBytes } from 'node:crypto'
import type { PartitionClient } from '@sluice/broker-client'
import { readBatchHeader } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { BatchAccumulator, type AccumulatorLimits } from './batch-accumulator.js'
import { ByteBudget } from './byte-budget.js'
import type { PartitionLoad } from './partition-chooser.js'
import type { StoredNote } from './partition-growth.js'

export interface AccumulatorsLimits extends AccumulatorLimits {
  /** Of everything that waits in this process, bytes. */
  readonly totalBytesMax: number
}

const EXPIRE_MS = 100

/** The accumulators of this process, one per partition, made when the first message comes. */
export class BatchAccumulators implements PartitionLoad {
  readonly #accumulators = new Map<number, BatchAccumulator>()
  readonly #client: Pick<PartitionClient, 'produce'>
  readonly #clock: Clock
  readonly #limits: AccumulatorsLimits
  readonly #datesAppends: () => boolean
  readonly #budget: ByteBudget
  readonly #onStored: (partition: PartitionInfo, note: StoredNote) => void
  readonly #onFailed: () => void
  /** Under this name the brokers know this process's batches; a restart is another producer to them. */
  readonly #producerId = randomBytes(8).readBigUInt64BE() & 0x7fff_ffff_ffff_ffffn
  #timer: NodeJS.Timeout | undefined

  constructor(parts: {
    readonly client: Pick<PartitionClient, 'produce'>
    readonly clock: Clock
    readonly limits: AccumulatorsLimits
    /** True when every broker notes when it appends a batch. */
    readonly datesAppends: () => boolean
    /** Told whenever a batch was stored in a partition. */
    readonly onStored: (partition: PartitionInfo, note: StoredNote) => void
    /** Told whenever a batch could not be stored. */
    readonly onFailed: () => void
  }) {
    this.#client = parts.client
    this.#clock = parts.clock
    this.#limits = parts.limits
    this.#datesAppends = parts.datesAppends
    this.#budget = new ByteBudget(parts.limits.totalBytesMax)
    this.#onStored = parts.onStored
    this.#onFailed = parts.onFailed
  }

  /** What waits in this process. */
  get queue(): Pick<ByteBudget, 'usedBytes' | 'bytesMax'> {
    return this.#budget
  }

  /** From now on calls are answered when their time is up. */
  start(): void {
    this.#timer ??= setInterval(() => {
      for (const accumulator of this.#accumulators.values()) accumulator.expire()
    }, EXPIRE_MS)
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

  to(partition: PartitionInfo): BatchAccumulator {
    const known = this.#accumulators.get(partition.groupId)
    if (known !== undefined) return known
    const accumulator = new BatchAccumulator({
      name: partition.name,
      producerId: this.#producerId,
      clock: this.#clock,
      budget: this.#budget,
      limits: this.#limits,
      datesAppends: this.#datesAppends,
      send: async (batch, options) => {
        const answer = await this.#client
          .produce(partition.groupId, batch, options)
          .catch((error: unknown) => {
            this.#onFailed()
            throw error
          })
        if ('endOffset' in answer)
          this.#onStored(partition, {
            groupId: partition.groupId,
            end: answer.endOffset,
            records: readBatchHeader(batch).recordCount,
            bytes: batch.length,
          })
        return answer
      },
    })
    this.#accumulators.set(partition.groupId, accumulator)
    return accumulator
  }

  /** Partitions for which `exists` is false are gone: what waits for them is refused. */
  retain(exists: (groupId: number) => boolean): void {
    for (const [groupId, accumulator] of this.#accumulators) {
      if (exists(groupId)) continue
      accumulator.refuse()
      this.#accumulators.delete(groupId)
    }
  }

  close(): void {
    clearInterval(this.#timer)
    this.#timer = undefined
    for (const accumulator of this.#accumulators.values()) accumulator.close()
  }
}
