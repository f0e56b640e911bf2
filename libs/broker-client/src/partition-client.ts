import {
  type KafkaGroupDetail,
  kafkaGroupDetailIn,
  type KafkaGroupPage,
  type KafkaGroupsQuery,
  RPC,
  type RpcResponse,
  type TracedBatch,
} from '@sluice/contracts'
import type { Durability, GroupId } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { AWAIT_SLACK_MS, type CallOptions, type PartitionCalls, partitionCalls } from './partition-calls.js'
import type { PartitionLeaders } from './partition-leaders.js'

const ANNOUNCE_MS = 1000

/** Every partition RPC, and the few operations that need more than their definition. */
export interface PartitionClient extends Omit<PartitionCalls, 'produce' | 'kafkaGroups'> {
  /**
   * `acks` defaults to `quorum`. The batch is not modified.
   * @throws BrokerError TIMEOUT if the batch may be stored. After NO_QUORUM and other errors it is not stored.
   */
  produce(
    raftGroupId: GroupId,
    batch: Uint8Array,
    options: CallOptions & { readonly acks?: Durability },
  ): Promise<RpcResponse<'PRODUCE'>>
  /** Ignores failures. */
  announceTraces(raftGroupId: GroupId, batch: TracedBatch): void
  /** Returns the broker to which the next request goes first. After a successful request, that is the leader. */
  likelyLeader(raftGroupId: GroupId): number | undefined
  awaitEnd(
    raftGroupId: GroupId,
    offset: number,
    options: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<number>
  kafkaGroups(
    raftGroupId: GroupId,
    page: NonNullable<KafkaGroupsQuery['page']>,
    options: CallOptions,
  ): Promise<KafkaGroupPage>
  kafkaGroup(raftGroupId: GroupId, group: string, options: CallOptions): Promise<KafkaGroupDetail | undefined>
}

export function partitionClient(leaders: PartitionLeaders): PartitionClient {
  const calls = partitionCalls(leaders)
  return {
    ...calls,
    produce: (raftGroupId, batch, options) =>
      (options.acks === 'leader' ? calls.produceToLeader : calls.produce)(raftGroupId, batch, options),
    announceTraces(raftGroupId, batch) {
      const sent = leaders.of(raftGroupId).call(RPC.TRACED_BATCH, batch, { timeoutMs: ANNOUNCE_MS })
      sent.catch(() => undefined)
    },
    likelyLeader: (raftGroupId) => leaders.of(raftGroupId).likely?.id,
    awaitEnd: (raftGroupId, offset, { waitMs, signal }) =>
      calls.await(raftGroupId, { offset, waitMs }, { timeoutMs: AWAIT_SLACK_MS, signal }),
    async kafkaGroups(raftGroupId, page, options) {
      const found = await calls.kafkaGroups(raftGroupId, { page }, options)
      invariant('groups' in found, 'a query for a page of Kafka groups returns a page')
      return found
    },
    kafkaGroup: async (raftGroupId, group, options) =>
      kafkaGroupDetailIn(await calls.kafkaGroups(raftGroupId, { group }, options)),
  }
}
