/** An evicted consumer's next request starts at the first partition. */
const CONSUMERS_MAX = 50_000

/** Remembers the partition that last served each consumer, so that its partitions are read in round-robin order. */
export class ServedPartitions {
  readonly #numbers = new Map<number, number>()

  served(consumerId: number, partitionNumber: number): void {
    if (this.#numbers.get(consumerId) === partitionNumber) return
    this.#numbers.delete(consumerId)
    this.#numbers.set(consumerId, partitionNumber)
    if (this.#numbers.size > CONSUMERS_MAX) this.#numbers.delete(this.#numbers.keys().next().value!)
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
