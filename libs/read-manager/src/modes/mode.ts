import type { LeaseClient, PartitionClient } from '@sluice/broker-client'
import type { DeliveryReceipt } from '@sluice/contracts'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import type { Watch } from '../consume/long-poll.js'
import type { PartitionWatch } from '../consume/partition-watch.js'
import type { Pass, PassParts } from '../consume/pass.js'
import type { Requeues } from '../consume/requeues.js'
import type { DeadLetters } from '../leases/dead-letters.js'
import type { MemberPartitions } from '../leases/member-partitions.js'

export interface ModeParts extends PassParts {
  readonly partitions: Pick<PartitionClient, 'fetch' | 'isEmpty'>
  readonly leaseClient: Pick<LeaseClient, 'lease' | 'arrivals' | 'leaseChosen'>
  readonly watch: PartitionWatch
  readonly requeues: Requeues
  readonly deadLetters: Pick<DeadLetters, 'move'>
  readonly members: Pick<MemberPartitions, 'readBy' | 'lastReadBy' | 'watch'>
  readonly counts: DeliveryCounts
}

/**
 * The result of one round of reads over a topic's partitions, apart from the messages: how to requeue them, which were
 * leased, and how to wait for more.
 */
export interface Delivery {
  /**
   * Identifies the messages to requeue if the client does not receive the response. Undefined if there is nothing to
   * requeue.
   */
  readonly receipt?: DeliveryReceipt | undefined
  /** How long the next message is held by a rate limit, or in case earlier ones arrive, in milliseconds. */
  readonly heldMs?: number | undefined
  /**
   * Only with `ack: each`: the number of leased messages by their partition's Raft group id (`counts`), whether one of
   * them is on its last delivery attempt (`hasLast`), and whether such a message was left out (`lastWaits`).
   */
  readonly leased?: {
    readonly counts: ReadonlyMap<number, number>
    readonly hasLast: boolean
    readonly lastWaits: boolean
  }
  /** Starts watching for new messages. A long poll uses it if the partitions had no messages. */
  readonly watch: Watch
}

/**
 * The way of consuming that a consumer's `ack` and `order` settings select. It decides which requests a consume request
 * sends to the partitions, and which messages it keeps.
 */
export type Mode = (parts: ModeParts, pass: Pass) => Promise<Delivery>
