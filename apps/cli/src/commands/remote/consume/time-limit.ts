import type { Message } from '@sluice/client'

/**
 * Implements `sluice consume --until`. Each partition ends before its first message whose timestamp is at or after the
 * given time, which is exactly where `--from` starts. A run with `--until T` and a run with `--from T` therefore print
 * every message once between them.
 */
export class TimeLimit {
  readonly #untilMs: number
  readonly #open: Set<string>

  /** @param partitions names of the topic's partitions */
  constructor(untilMs: number, partitions: readonly string[]) {
    this.#untilMs = untilMs
    this.#open = new Set(partitions)
  }

  /**
   * Whether a message comes before the point at which `--until` ends its partition. Must be called in offset order
   * within each partition.
   */
  includes({ partition, timestamp }: Pick<Message, 'partition' | 'timestamp'>): boolean {
    if (timestamp >= this.#untilMs) this.#open.delete(partition)
    return this.#open.has(partition)
  }

  /** Whether every partition has reached a message at or after the `--until` time. */
  get isReached(): boolean {
    return this.#open.size === 0
  }
}
