import { type DeadBacklog, RPC } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import type { BrokerLinks } from './broker-links.js'
import type { MetadataFollower } from './metadata-follower.js'
import { AWAIT_SLACK_MS, type PartitionCalls, partitionCalls } from './partition-calls.js'
import type { PartitionLeaders } from './partition-leaders.js'
import { Subscription, type SubscriptionRequest } from './subscription.js'

/** Adds the operations of per-message acknowledgement that need more than an RPC's definition. */
export interface LeaseClient extends Omit<PartitionCalls, 'awaitLease'> {
  /** @param wake called when the subscription has something to report */
  subscribe(raftGroupIds: readonly GroupId[], request: SubscriptionRequest, wake: () => void): Subscription
  /** Asks every broker, and skips those that fail. */
  findDead(options: { readonly timeoutMs: number }): Promise<readonly DeadBacklog[]>
  /** Asks every broker, and skips those that fail. */
  countUnmoved(consumerIds: readonly number[], options: { readonly timeoutMs: number }): Promise<number>
  /** Resolves with true as soon as `findDead` would find a backlog at a broker, and with false after `waitMs` or a failure. */
  awaitDead(brokerId: number, waitMs: number): Promise<boolean>
  awaitLease(
    raftGroupId: GroupId,
    consumerId: number,
    options: { readonly waitMs: number; readonly isOrdered: boolean; readonly signal: AbortSignal },
  ): Promise<boolean>
}

export function leaseClient(
  leaders: PartitionLeaders,
  metadata: MetadataFollower,
  links: BrokerLinks,
): LeaseClient {
  const calls = partitionCalls(leaders)
  return {
    ...calls,
    subscribe: (raftGroupIds, request, wake) =>
      new Subscription({ leaders, links }, raftGroupIds, request, wake),
    async findDead({ timeoutMs }) {
      const responses = await Promise.allSettled(
        metadata.state
          .brokers()
          .map(({ id }) => metadata.callBroker(id, RPC.FIND_DEAD, undefined, timeoutMs)),
      )
      return responses.flatMap((response) => (response.status === 'fulfilled' ? response.value : []))
    },
    async countUnmoved(consumerIds, { timeoutMs }) {
      const counts = await Promise.all(
        metadata.state
          .brokers()
          .map(({ id }) => metadata.callBroker(id, RPC.COUNT_UNMOVED, consumerIds, timeoutMs).catch(() => 0)),
      )
      return counts.reduce((sum, count) => sum + count, 0)
    },
    awaitDead: (brokerId, waitMs) =>
      metadata.callBroker(brokerId, RPC.FIND_DEAD, waitMs, waitMs + AWAIT_SLACK_MS).then(
        (backlogs) => backlogs.length > 0,
        () => false,
      ),
    awaitLease: (raftGroupId, consumerId, { signal, ...wait }) =>
      calls.awaitLease(raftGroupId, { consumerId, ...wait }, { timeoutMs: AWAIT_SLACK_MS, signal }),
  }
}
