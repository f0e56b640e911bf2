import type { ConsumerLeases, PartitionState, Unread } from '@sluice/partition'

interface Source {
  /** A function, because a snapshot replaces the replica's state. */
  readonly state: () => PartitionState
  /** Returns the time by which leases expire, in milliseconds since the epoch. */
  readonly now: () => number
}

/** Queries the committed cursors and leases of one replica. The leader's projection also includes uncommitted ones. */
export class CommittedConsumers {
  readonly #source: Source

  constructor(source: Source) {
    this.#source = source
  }

  /** Returns the ids of the consumers that have a cursor. */
  ids(): Iterable<number> {
    return this.#source.state().consumerIds()
  }

  /** Returns the ids of the consumers that have leases. */
  leasingIds(): Iterable<number> {
    return this.#source.state().leasingConsumers.keys()
  }

  /** Returns a consumer's next unread range. */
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
