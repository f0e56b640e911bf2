import type { Message } from '@sluice/client'

/**
 * Ends what is read at a time. As a consumer that starts at a time begins at the first message dated then or later, each
 * partition ends before that message: two readings that meet at a time have every message once.
 */
export class TimeLimit {
  readonly #untilMs: number
  readonly #open: Set<string>

  /** @param partitions of the topic */
  constructor(untilMs: number, partitions: readonly string[]) {
    this.#untilMs = untilMs
    this.#open = new Set(partitions)
  }

  /** To be asked for the messages of a partition in order. */
  includes({ partition, timestamp }: Pick<Message, 'partition' | 'timestamp'>): boolean {
    if (timestamp >= this.#untilMs) this.#open.delete(partition)
    return this.#open.has(partition)
  }

  /** No partition has more. */
  get isReached(): boolean {
    return this.#open.size === 0
  }
}
