import type { LeaseClient, PartitionClient } from '@sluice/broker-client'
import type { Random } from '@sluice/foundation'
import type { DeliveryReceipt } from '@sluice/contracts'
import type { Confirmations } from '@sluice/service'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import type { Watch } from '../consume/long-poll.js'
import type { PartitionWatch } from '../consume/partition-watch.js'
import type { Pass, PassParts } from '../consume/pass.js'
import type { Requeues } from '../consume/requeues.js'
import type { DeadLetters } from '../leases/dead-letters.js'
import type { MemberPartitions } from '../leases/member-partitions.js'

export interface ModeParts extends PassParts {
  readonly partitions: Pick<PartitionClient, 'fetch' | 'isEmpty'>
  readonly leaseClient: Pick<LeaseClient, 'lease' | 'arrivals' | 'leaseChosen' | 'nextPriorities'>
  readonly watch: PartitionWatch
  readonly requeues: Requeues
  readonly confirmations: Pick<Confirmations<DeliveryReceipt>, 'hold'>
  readonly deadLetters: Pick<DeadLetters, 'move'>
  readonly members: Pick<MemberPartitions, 'readBy' | 'lastReadBy' | 'watch'>
  readonly counts: DeliveryCounts
  readonly random: Random
}

/** The result of a pass, apart from its messages. */
export interface Delivery {
  /** Undefined if a lost response would leave nothing to requeue. */
  readonly receipt?: DeliveryReceipt | undefined
  /** The receipt must be confirmed once the response is sent, or its messages are requeued. */
  readonly isPending?: boolean | undefined
  /** How long the next message is held by a rate limit, or in case earlier ones arrive. */
  readonly heldMs?: number | undefined
  /** Only with `ack: each`. See `LeasedMessages`. */
  readonly leased?:
    | {
        readonly counts: ReadonlyMap<number, number>
        readonly hasLast: boolean
        readonly followsExpiry?: boolean
        readonly lastWaits: boolean
        readonly pushAgeMs?: number
        readonly avoidsPrefetch?: boolean
        readonly hasOwnLimit?: boolean
      }
    | undefined
  /** Used by a long poll if the partitions had no messages. */
  readonly watch: Watch
}

/** The way of consuming that a consumer's `ack` and `order` settings select. */
export type Mode = (parts: ModeParts, pass: Pass) => Promise<Delivery>
