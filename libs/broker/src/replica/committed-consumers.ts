import type { ConsumerLeases, PartitionState, Unread } from '@sluice/partition'

interface Source {
  /** Returns the partition replica's current state. It is a function because a snapshot replaces the state object. */
  readonly state: () => PartitionState
  /** Returns the current time on the clock that decides when leases expire, in milliseconds since the epoch. */
  readonly now: () => number
}

/**
 * Queries the consumer cursors and leases of one partition replica. It sees only committed changes, not those that the
 * leader has merely proposed.
 */
export class CommittedConsumers {
  readonly #source: Source

  constructor(source: Source) {
    this.#source = source
  }

  /** Returns the ids of the consumers that have a cursor. */
  ids(): Iterable<number> {
    return this.#source.state().consumerIds()
  }

  get count(): number {
    return this.#source.state().consumerCount
  }

  /** Returns the ids of the consumers that have leases. */
  leasingIds(): Iterable<number> {
    return this.#source.state().leasingConsumers.keys()
  }

  /** Returns the offset range that a consumer will read next from this partition. */
  unread(consumerId: number): Unread {
    return this.#source.state().unread(consumerId)
  }

  /** Returns the leases of a consumer with per-message acknowledgement. */
  leases(consumerId: number): ConsumerLeases {
    return this.#source.state().leases(consumerId, this.#source.now())
  }

  /** Returns a consumer's lag in messages. */
  countUnread(consumerId: number): number {
    return this.#source.state().countUnread(consumerId)
  }

  /** Counts the messages that are leased to a consumer's workers and not yet acknowledged. */
  countLeased(consumerId: number): number {
    return this.leases(consumerId).countInFlight()
  }
}
