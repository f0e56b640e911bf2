import { producerOfClientBatch } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'

/** An idempotent producer's batch that has arrived. */
export interface UnsettledBatch {
  /** The lowest sequence number that the producer has sent to the partition and may still retry. */
  readonly firstSequence: number
  /** Records that the batch was stored, or has failed permanently. Otherwise, its retry is expected. */
  readonly settle: () => void
}

const ENTRIES_MAX = 100_000
/** A producer that has not retried for this long has given up. Kafka's clients do so after two to five minutes. */
const RETRY_MS = 5 * 60_000

/**
 * Remembers the first batch of each producer and partition that is not stored yet. A partition accepts any sequence
 * number from a producer that it does not know. If it rejected the producer's first batch and then stored the second one,
 * the retry of the first could never be stored.
 */
export class UnsettledBatches {
  readonly #clock: Clock
  readonly #first = new Map<string, { readonly sequence: number; readonly atMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns `undefined` if the batch's producer is not idempotent. */
  add(topic: string, index: number, batch: Uint8Array): UnsettledBatch | undefined {
    const producer = producerOfClientBatch(batch)
    if (producer === undefined) return undefined
    const { producerId, producerEpoch, baseSequence } = producer
    const key = `${producerId}/${producerEpoch}/${index}/${topic.slice(0, 200)}`
    const atMs = this.#clock.monotonic()
    let first = this.#first.get(key)
    if (first === undefined || baseSequence <= first.sequence || atMs - first.atMs > RETRY_MS) {
      if (this.#first.size >= ENTRIES_MAX) this.#first.delete(this.#first.keys().next().value!)
      first = { sequence: baseSequence, atMs }
      this.#first.set(key, first)
    }
    return {
      firstSequence: first.sequence,
      settle: () => {
        if (this.#first.get(key)?.sequence === baseSequence) this.#first.delete(key)
      },
    }
  }
}
