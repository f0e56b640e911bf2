import type { PartitionInfo } from '@sluice/metadata'

/**
 * Returns true if a partition's leader has no messages for the consumer and is still the leader. It consumes nothing.
 */
type AskEmpty = (partition: PartitionInfo, timeoutMs: number) => Promise<boolean>

/** With fewer partitions left, fetching from each of them is just as fast. */
const PARTITIONS_MIN = 3
/** The number of partitions in the first look-ahead, and the factor by which each further one grows. */
const GROWTH = 4
const PARTITIONS_MAX = 64
/** A partition that takes longer to respond is treated as non-empty. In milliseconds. */
const TIMEOUT_MS = 500

/**
 * Finds the empty partitions of one pass concurrently. A pass fetches from one partition at a time, so that it takes no
 * more messages than its response can hold. Without look-ahead, each empty partition would add a quorum round trip.
 */
export class LookAhead {
  readonly #askEmpty: AskEmpty
  readonly #timeoutMs: number
  /** The results by Raft group. Created on first use, because most passes need no look-ahead. */
  #responses: Map<number, Promise<boolean>> | undefined
  #count = GROWTH

  constructor(askEmpty: AskEmpty, partitionTimeoutMs: number) {
    this.#askEmpty = askEmpty
    this.#timeoutMs = Math.min(TIMEOUT_MS, partitionTimeoutMs)
  }

  /**
   * Resolves to true if the partition is empty, and never rejects. Returns undefined if the partition was not checked.
   */
  isEmpty({ groupId }: PartitionInfo): Promise<boolean> | undefined {
    return this.#responses?.get(groupId)
  }

  /** Checks the partitions after index `place`. That partition was empty, so the following ones probably are too. */
  lookBehind(partitions: readonly PartitionInfo[], place: number): void {
    const next = place + 1
    if (partitions.length - next < PARTITIONS_MIN || this.isEmpty(partitions[next]!) !== undefined) return
    this.#responses ??= new Map()
    for (const partition of partitions.slice(next, next + this.#count)) {
      const response = this.#askEmpty(partition, this.#timeoutMs).catch(() => false)
      this.#responses.set(partition.groupId, response)
    }
    this.#count = Math.min(this.#count * GROWTH, PARTITIONS_MAX)
  }
}
