import type { PartitionInfo } from '@sluice/metadata'

/** Asks a partition's leader without taking anything. True: it has nothing for the consumer, and still leads. */
type AskEmpty = (partition: PartitionInfo, timeoutMs: number) => Promise<boolean>

/** With fewer partitions left it is as quick to ask each of them for messages. */
const PARTITIONS_MIN = 3
/** Partitions of the first look. Each further look takes this many times as many. */
const GROWTH = 4
const PARTITIONS_MAX = 64
/** A partition that takes longer is asked for messages like one that has some. Milliseconds. */
const TIMEOUT_MS = 500

/**
 * Finds the empty partitions of one pass, many at a time. A pass takes messages from one partition after the other, so that
 * it takes no more than its answer holds; without this, each empty partition would cost it a round trip to a majority.
 */
export class LookAhead {
  readonly #askEmpty: AskEmpty
  readonly #timeoutMs: number
  /** By group; made with the first look, since most passes need none. */
  #answers: Map<number, Promise<boolean>> | undefined
  #count = GROWTH

  constructor(askEmpty: AskEmpty, partitionTimeoutMs: number) {
    this.#askEmpty = askEmpty
    this.#timeoutMs = Math.min(TIMEOUT_MS, partitionTimeoutMs)
  }

  /** Resolves with true when the partition is empty; `undefined` when it was not looked at. Never rejects. */
  isEmpty({ groupId }: PartitionInfo): Promise<boolean> | undefined {
    return this.#answers?.get(groupId)
  }

  /** The partition at this place was empty, so those behind it may well be: looks at the next ones. */
  lookBehind(partitions: readonly PartitionInfo[], place: number): void {
    const next = place + 1
    if (partitions.length - next < PARTITIONS_MIN || this.isEmpty(partitions[next]!) !== undefined) return
    this.#answers ??= new Map()
    for (const partition of partitions.slice(next, next + this.#count)) {
      const answer = this.#askEmpty(partition, this.#timeoutMs).catch(() => false)
      this.#answers.set(partition.groupId, answer)
    }
    this.#count = Math.min(this.#count * GROWTH, PARTITIONS_MAX)
  }
}
