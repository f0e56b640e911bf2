/** An evicted consumer's next request starts at the first partition. */
const CONSUMERS_MAX = 50_000

/** Remembers the partition that last served each consumer, so that its partitions are read in round-robin order. */
export class ServedPartitions {
  readonly #numbers = new Map<number, number>()
  /** The partition that has last withheld a job until a worker is idle, by consumer id. */
  readonly #withholding = new Map<number, number>()

  served(consumerId: number, partitionNumber: number): void {
    remember(this.#numbers, consumerId, partitionNumber)
  }

  withheld(consumerId: number, partitionNumber: number): void {
    remember(this.#withholding, consumerId, partitionNumber)
  }

  /** Returns and forgets the number of the partition for which a worker of the consumer has drained. */
  takeWithholding(consumerId: number): number | undefined {
    const partitionNumber = this.#withholding.get(consumerId)
    if (partitionNumber !== undefined) this.#withholding.delete(consumerId)
    return partitionNumber
  }

  /**
   * Starts after the partition that last served the consumer, and moves those with `isLast` to the end.
   * @param partitions sorted by number
   */
  order<T extends { readonly number: number }>(
    consumerId: number,
    partitions: readonly T[],
    isLast: (partition: T) => boolean,
  ): readonly T[] {
    if (partitions.length === 1) return partitions
    const last = this.#numbers.get(consumerId) ?? 0
    const start = partitions.findIndex((partition) => partition.number > last)
    const turned = start <= 0 ? partitions : [...partitions.slice(start), ...partitions.slice(0, start)]
    if (!turned.some(isLast)) return turned
    return [...turned.filter((partition) => !isLast(partition)), ...turned.filter(isLast)]
  }
}

function remember(numbers: Map<number, number>, consumerId: number, partitionNumber: number): void {
  if (numbers.get(consumerId) === partitionNumber) return
  numbers.delete(consumerId)
  numbers.set(consumerId, partitionNumber)
  if (numbers.size > CONSUMERS_MAX) numbers.delete(numbers.keys().next().value!)
}
