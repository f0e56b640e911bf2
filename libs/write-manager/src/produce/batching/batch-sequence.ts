import { invariant } from '@sluice/foundation'

const SEQUENCE_MAX = 0x7fff_ffff
const EPOCH_MAX = 0x7fff

/** The epoch and sequence number by which a broker stores a batch only once, however often it is sent. */
export interface BatchNumber {
  readonly producerEpoch: number
  readonly baseSequence: number
}

/**
 * The sequence grows with every record that is sent, whether or not it is stored. A broker stores a batch only if its
 * number is above the last one stored, so a delayed batch is never stored after a later one. When the 32-bit sequence
 * is exhausted, the next epoch starts at sequence 0.
 */
export class BatchSequence {
  #epoch = 0
  #next: number

  constructor(first = 0) {
    this.#next = first
  }

  take(recordCount: number): BatchNumber {
    invariant(recordCount > 0, 'a batch has records')
    if (this.#next + recordCount - 1 > SEQUENCE_MAX) {
      invariant(this.#epoch < EPOCH_MAX, 'the producer epoch is below its maximum')
      this.#epoch++
      this.#next = 0
    }
    const number = { producerEpoch: this.#epoch, baseSequence: this.#next }
    this.#next += recordCount
    return number
  }
}
