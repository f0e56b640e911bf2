import type { RpcRequest, RpcResponse } from '@sluice/contracts'
import { type Durability, type KeyOutcome, topicOfScheduleLog } from '@sluice/domain'
import { unpackIds } from '@sluice/partition'
import { storedAppendTime } from '../delivery/stored-append-time.js'
import { keyedJobsOf } from '../replica/keyed-jobs.js'
import type { ProduceResult, RepeatedKeys } from '../replica/partition-appends.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { type CallParts, handlers, reading, replicaOf } from './call-parts.js'

export const PARTITION_HANDLERS = handlers({
  PRODUCE: (parts, call) => produce(parts, call, 'quorum'),
  PRODUCE_TO_LEADER: (parts, call) => produce(parts, call, 'leader'),
  TRIM: (parts, { raftGroupId, request }) => replicaOf(parts, raftGroupId).trim(request),
  ADD_TICKETS: (parts, { raftGroupId, request }) => replicaOf(parts, raftGroupId).appends.addTickets(request),
  REMOVE_SOURCE: (parts, { raftGroupId, request }) =>
    replicaOf(parts, raftGroupId).appends.removeSource(request),

  async SOURCES(parts, { raftGroupId }) {
    const replica = replicaOf(parts, raftGroupId)
    await replica.barrier()
    return replica.projection().sources
  },

  async RESOLVE_KEYS(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    return confirmOutcomes(replica, await replica.appends.resolveKeys(request))
  },

  async FIND_DEDUP_KEYS(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    if (hasDelayedKeys(replica))
      await reading(() => parts.schedulers.of(replica).awaitRelease(unpackIds(request)))
    return confirmOutcomes(replica, await replica.appends.findDedupKeys(request))
  },

  async FIND_KEYED_JOBS(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    if (hasDelayedKeys(replica)) await reading(() => parts.schedulers.of(replica).awaitRelease(request))
    replica.projection()
    await replica.barrier()
    return keyedJobsOf(replica, request)
  },

  async ADVANCE_SOURCE(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    const { baseOffset, duplicate } = await replica.inSync.guard(() => replica.appends.advanceSource(request))
    return { baseOffset, duplicate }
  },

  async FIND_IDEMPOTENCY_KEYS(parts, { raftGroupId, request }) {
    const replica = replicaOf(parts, raftGroupId)
    return confirmOutcomes(replica, await replica.appends.findIdempotencyKeys(request))
  },

  LEADERS: ({ replicas }, raftGroupIds) =>
    raftGroupIds.map((raftGroupId) => {
      const { leader = 0, term = 0 } = replicas.get(raftGroupId)?.group.state ?? {}
      return { leader, term }
    }),
})

function hasDelayedKeys({ heldKeys, info }: PartitionReplica): boolean {
  return heldKeys.size > 0 && topicOfScheduleLog(info.topic) !== undefined
}

async function produce(
  parts: CallParts,
  { raftGroupId, request: batch }: RpcRequest<'PRODUCE'>,
  acks: Durability,
): Promise<RpcResponse<'PRODUCE'>> {
  const replica = replicaOf(parts, raftGroupId)
  const append = (): Promise<ProduceResult | RepeatedKeys> =>
    topicOfScheduleLog(replica.info.topic) === undefined
      ? replica.appends.produce(batch, acks)
      : schedule(parts, replica, batch, acks)
  const result = await (acks === 'quorum' ? replica.inSync.guard(append) : append())
  if ('repeated' in result || !result.duplicate) return result
  const logAppendTime = await storedAppendTime(parts.fetches.reader, replica, result.baseOffset)
  return { ...result, logAppendTime }
}

async function schedule(
  parts: CallParts,
  replica: PartitionReplica,
  batch: Uint8Array,
  acks: Durability,
): Promise<ProduceResult | RepeatedKeys> {
  const scheduler = parts.schedulers.of(replica)
  // The request's buffer may be reused while the batch waits.
  const copy = Buffer.from(batch)
  await scheduler.admit()
  const result = await replica.appends.produce(copy, acks)
  scheduler.wake()
  return result
}

/** A write manager acknowledges the messages that it finds, so they must be as durable as new ones. */
async function confirmOutcomes(
  replica: PartitionReplica,
  outcomes: readonly KeyOutcome[],
): Promise<readonly KeyOutcome[]> {
  if (outcomes.some(({ kind }) => kind === 'stored')) await replica.inSync.confirm()
  return outcomes
}
