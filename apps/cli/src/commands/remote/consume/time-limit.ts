import type { Message } from '@sluice/client'

/**
 * Implements `--until`. Each partition ends before its first message at or after the time, which is exactly where
 * `--from` starts. Two runs that meet at the same time therefore print every message once.
 */
export class TimeLimit {
  readonly #untilMs: number
  readonly #open: Set<string>

  /** @param partitions names of the topic's partitions */
  constructor(untilMs: number, partitions: readonly string[]) {
    this.#untilMs = untilMs
    this.#open = new Set(partitions)
  }

  /** Whether a message is before the limit. Must be called in offset order within each partition. */
  includes({ partition, timestamp }: Pick<Message, 'partition' | 'timestamp'>): boolean {
    if (timestamp >= this.#untilMs) this.#open.delete(partition)
    return this.#open.has(partition)
  }

  /** Whether every partition has reached the limit. */
  get isReached(): boolean {
    return this.#open.size === 0
  }
}
