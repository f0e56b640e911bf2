import type { CommittedOffset } from '@sluice/kafka-groups'
import type { KafkaAccess } from '../kafka-access.js'

/** The maximum number of start positions per connection. The oldest is dropped first. */
const STARTS_MAX = 128

/** Returns true for the default client id of Java's admin client, which cannot consume. */
export function isAdminClient(clientId: string): boolean {
  return /^adminclient-\d+$/.test(clientId)
}

/**
 * Distinguishes a tool that resets a Sluice group from a consumer that continues it with `assign()`. Both commit without
 * joining. A consumer first fetches the offsets of named partitions over the same connection, only moves forwards from
 * them, and does not describe the group. A connection is identified by its `KafkaAccess`.
 */
export class ResetDetector {
  /** The first offsets that each connection received, by the Sluice group's consumer id and the partition index. */
  readonly #starts = new WeakMap<KafkaAccess, Map<number, number[]>>()
  readonly #tools = new WeakSet<KafkaAccess>()

  noteTool(connection: KafkaAccess): void {
    this.#tools.add(connection)
  }

  isTool(connection: KafkaAccess): boolean {
    return this.#tools.has(connection)
  }

  noteFetch(connection: KafkaAccess, consumerId: number, { partition, offset }: CommittedOffset): void {
    const starts = this.#starts.get(connection) ?? new Map<number, number[]>()
    const offsets = starts.get(consumerId) ?? []
    offsets[partition] ??= offset
    this.#starts.set(connection, starts.set(consumerId, offsets))
    if (starts.size > STARTS_MAX) starts.delete(starts.keys().next().value!)
  }

  isReset(connection: KafkaAccess, consumerId: number, { partition, offset }: CommittedOffset): boolean {
    const starts = this.#starts.get(connection)?.get(consumerId)
    return starts === undefined || this.isTool(connection) || offset < (starts[partition] ?? 0)
  }
}
