import type { ConsumerLeases, PartitionState, Unread } from '@sluice/partition'

interface Source {
  /** A function, because a snapshot replaces the state object. */
  readonly state: () => PartitionState
  /** The lease clock, in milliseconds since the epoch. */
  readonly now: () => number
  /** All messages from this offset on are aborted. */
  readonly abortedFrom: () => number
}

/** Queries a replica's cursors and leases, without uncommitted proposals. */
export class CommittedConsumers {
  readonly #source: Source

  constructor(source: Source) {
    this.#source = source
  }

  ids(): Iterable<number> {
    return this.#source.state().consumerIds()
  }

  get count(): number {
    return this.#source.state().consumerCount
  }

  leasingIds(): Iterable<number> {
    return this.#source.state().leasingConsumers.keys()
  }

  pendingIds(): Iterable<number> {
    return this.#source.state().pendingConsumers.keys()
  }

  hasPending(consumerId: number): boolean {
    return this.#source.state().pendingConsumers.has(consumerId)
  }

  unread(consumerId: number): Unread {
    return this.#source.state().unread(consumerId)
  }

  leases(consumerId: number): ConsumerLeases {
    return this.#source.state().leases(consumerId, this.#source.now())
  }

  countUnread(consumerId: number): number {
    return this.#source.state().countUnread(consumerId, this.#source.abortedFrom())
  }

  countLeased(consumerId: number): number {
    return this.leases(consumerId).countInFlight()
  }
}
