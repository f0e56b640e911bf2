import type { Durability } from '@sluice/domain'

/** Memory that a batch takes beside its bytes until it is committed: what is noted to find it again. Bytes, about. */
const BATCH_COST_BYTES = 1024

/**
 * Batches whose producers need not wait for a majority, of all replicas of a broker. Only a bounded amount may be on its
 * way to other replicas after its answer. Beyond it the producers wait for the majority, as fast as that is.
 */
export class EarlyAnswers {
  readonly #bytesMax: number
  #usedBytes = 0

  constructor({ bytesMax }: { readonly bytesMax: number }) {
    this.#bytesMax = bytesMax
  }

  /** Of batches that are not committed yet. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  hasRoomFor(sizeBytes: number): boolean {
    return this.#usedBytes + sizeBytes + BATCH_COST_BYTES <= this.#bytesMax
  }

  /**
   * Resolves as soon as the batch is on the leader's disk or committed, and says which of the two holds.
   * @param committed rejects when the batch is lost, or its fate unknown, and so does the result if it was not answered before
   * @param onPersisted calls back once the leader has the batch on disk
   */
  async wait(
    sizeBytes: number,
    committed: Promise<unknown>,
    onPersisted: (done: () => void) => void,
  ): Promise<Durability> {
    const quorum = committed.then((): Durability => 'quorum')
    if (!this.hasRoomFor(sizeBytes)) return quorum
    const cost = sizeBytes + BATCH_COST_BYTES
    this.#usedBytes += cost
    const giveBack = (): void => {
      this.#usedBytes -= cost
    }
    committed.then(giveBack, giveBack)
    const leader = new Promise<Durability>((resolve) => onPersisted(() => resolve('leader')))
    return Promise.race([quorum, leader])
  }
}
