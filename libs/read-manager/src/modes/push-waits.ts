import type { LeaseClient, Subscription } from '@sluice/broker-client'
import { WAIT_MS_MAX } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { LongPoll } from '../consume/long-poll.js'
import type { CallerWatch } from '../consume/caller.js'
import type { PassRequest, PushResult } from '../consume/consume-request.js'
import type { Pass } from '../consume/pass.js'
import type { MemberPartitions } from '../leases/member-partitions.js'
import { leaseRequestOf } from './lease-request.js'

interface PushParts {
  readonly directory: Pick<ConsumerDirectory, 'partitions'>
  readonly leaseClient: Pick<LeaseClient, 'subscribe'>
  readonly members: Pick<MemberPartitions, 'readBy' | 'watch'>
  readonly longPoll: LongPoll
  readonly clock: Clock
}

/** A subscription lasts as long as its request. A leader that hangs ends it earlier, because its connection falls silent. */
const SUBSCRIPTION_MS = WAIT_MS_MAX
/** Beyond this many subscriptions, a request subscribes only in its turn (`WaitingLines`). */
const DIRECT_MAX = 2000
/** Each subscription is a request in flight to a broker. Further consume requests share long polls instead. */
const SUBSCRIPTIONS_MAX = 15_000
const BACKLOGS_MAX = 50_000
/**
 * A pass costs a quorum round trip for each empty partition, and a subscription one RPC for each broker. A backlog in
 * a smaller share of the partitions is therefore found by subscribing.
 */
const BUSY_SHARE_MIN = 0.25

/**
 * Lets consume requests with per-message acknowledgement wait at the partitions' leaders, which push messages to them
 * as they arrive.
 */
export class PushWaits {
  readonly #parts: PushParts
  /** The ids of the consumers whose last response from this process was full, was not pushed, and was cheap to find. */
  readonly #backlogs = new Set<number>()
  #count = 0

  constructor(parts: PushParts) {
    this.#parts = parts
  }

  /** @param hasTurn true for a request that has its turn in a line */
  accepts({ leases }: ConsumerInfo, hasTurn = false): boolean {
    return (
      leases !== undefined &&
      leases.windowMs === undefined &&
      leases.rateLimit === undefined &&
      this.#count < (hasTurn ? SUBSCRIPTIONS_MAX : DIRECT_MAX)
    )
  }

  /** Returns whether a consumer probably has a backlog, so that a lease request is faster than a subscription. */
  hasBacklog({ id }: ConsumerInfo): boolean {
    return this.#backlogs.has(id)
  }

  /** Records whether a finished pass suggests a backlog. */
  notePass({ request, room, busyShare }: Pass): void {
    const { id } = request.consumer
    const hasBacklog = room === 0 && (request.pushed?.leased.size ?? 0) === 0 && busyShare >= BUSY_SHARE_MIN
    if (this.#backlogs.size >= BACKLOGS_MAX) this.#backlogs.clear()
    if (hasBacklog) this.#backlogs.add(id)
    else this.#backlogs.delete(id)
  }

  /**
   * Subscribes to the request's partitions until a broker responds, or until anything else ends a long poll.
   * @throws BrokerError if the partitions of a consumer group member cannot be looked up
   */
  async wait(
    request: PassRequest & { readonly caller: CallerWatch },
    timeoutMs: number,
    bytesMax: number,
  ): Promise<PushResult> {
    const { directory, leaseClient, members, longPoll, clock } = this.#parts
    const { consumer, member, caller, messagesMax, startedMs } = request
    const opened: Subscription[] = []
    let partitionCount = 0
    this.#count++
    try {
      const isRead = member === undefined ? () => true : await members.readBy(consumer, member)
      const watch = (wake: () => void): readonly (() => void)[] => {
        const raftGroupIds = directory
          .partitions(consumer.topic)
          .filter(isRead)
          .map(({ groupId }) => groupId)
        partitionCount = raftGroupIds.length
        const call = {
          request: leaseRequestOf(request, { messagesMax, bytesMax }),
          waitMs: SUBSCRIPTION_MS,
          waitedMs: Math.round(clock.monotonic() - startedMs),
        }
        if (!caller.gone) opened.push(leaseClient.subscribe(raftGroupIds, call, wake))
        return member === undefined ? [] : [members.watch(consumer, member, wake)]
      }
      await longPoll.wait(consumer, watch, { timeoutMs, caller })
      const pushed = await opened[0]?.end()
      return {
        terms: consumer.leases,
        partitionCount,
        ...(pushed ?? { leased: new Map(), ready: new Set(), inDoubt: new Set() }),
      }
    } finally {
      this.#count--
    }
  }
}
