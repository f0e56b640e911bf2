import { isGzipBatch, RECORDS_BYTES_MAX } from '@sluice/domain'
import { declaredGzipBytes, ErrorCode, type PRODUCE, type RequestOf } from '@sluice/kafka-protocol'
import type { Failure } from '../kafka-errors.js'

const MIB = 1024 * 1024

/** The work that a produce request may cause, in bytes of decompressed records. */
export const REQUEST_COST = { usual: 128 * MIB, max: 512 * MIB } as const
/** After this much work, a request stops early if its remaining batches would probably exceed the budget. */
const SAMPLE_COST = 24 * MIB
/** The sample of a request that declares more than its budget. KafkaJS duplicates what is stored before the stop. */
const SHORT_SAMPLE_COST = 4 * MIB
/** Whatever its budget, a request stops once its rejected batches have cost this much. */
const WASTED_COST_MAX = 64 * MIB
/** The cost of a record or header, and of a batch or compressed block, in addition to its bytes. */
const ITEM_COST = 32
const PART_COST = 2048

export const DEFERRED: Failure = {
  errorCode: ErrorCode.NOT_ENOUGH_REPLICAS,
  errorMessage: 'The request has too much data after decompression. Retry this batch.',
}

export class ProduceBudget {
  readonly #costMax: number
  readonly #sampleCost: number
  readonly #total = { batches: 0, bytes: 0 }
  readonly #started = { batches: 0, bytes: 0 }
  #cost = 0
  #costBeforeBatch = 0
  #wastedCost = 0
  #isSpent = false

  constructor({ topicData }: Pick<RequestOf<typeof PRODUCE>, 'topicData'>, costMax: number) {
    this.#costMax = costMax
    let declaredBytes = 0
    for (const { partitionData } of topicData) {
      this.#total.batches += partitionData.length
      for (const { records } of partitionData) {
        this.#total.bytes += records?.length ?? 0
        const size = records !== null && isGzipBatch(records) ? declaredGzipBytes(records) : 0
        if (size <= RECORDS_BYTES_MAX) declaredBytes += size
      }
    }
    // The last batch may exceed the budget.
    this.#sampleCost = declaredBytes - RECORDS_BYTES_MAX > costMax ? SHORT_SAMPLE_COST : SAMPLE_COST
  }

  get cost(): number {
    return this.#cost
  }

  get isSpent(): boolean {
    return this.#isSpent
  }

  /** Counts the request's next batch. If the budget is spent afterwards, this batch and all later ones must be deferred. */
  startBatch(sentBytes: number): void {
    const started = this.#started
    if (this.#cost >= this.#sampleCost) {
      const share = Math.max(started.batches / this.#total.batches, started.bytes / (this.#total.bytes + 1))
      this.#isSpent ||= this.#cost > this.#costMax * share
    }
    started.batches++
    started.bytes += sentBytes
    this.#costBeforeBatch = this.#cost
    this.addPart()
  }

  rejectBatch(): void {
    this.#wastedCost += this.#cost - this.#costBeforeBatch
    this.#isSpent ||= this.#wastedCost > WASTED_COST_MAX
  }

  addBytes(count: number): void {
    this.#cost += count
  }

  addItems(count: number): void {
    this.#cost += count * ITEM_COST
  }

  addPart(): void {
    this.#cost += PART_COST
  }
}
