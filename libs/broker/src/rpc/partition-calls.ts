import type { RpcRequest, RpcResponse } from '@sluice/contracts'
import {
  cancellationsOf,
  type Durability,
  type KeyLookup,
  type KeyOutcome,
  readDedupEntries,
  topicOfScheduleLog,
  untilOf,
  type WantedKey,
} from '@sluice/domain'
import { processLocal, TurnBudget } from '@sluice/foundation'
import { unpackIds } from '@sluice/partition'
import { storedAppendTime } from '../delivery/reading/stored-append-time.js'
import { checkHeirs } from '../delivery/groups/inherited-cancellations.js'
import { withHeldJobs } from '../jobs/held-job-reads.js'
import { keyedJobsOf } from '../replica/keyed-jobs.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkNotLate } from '../dead-letters/late-letters.js'
import { type CallParts, handlers, leaderOf, reading, readingState, replicaOf } from './call-parts.js'

/** Hundreds of requests can share one confirmation of the leadership. */
const encodedSources = processLocal(() => new TurnBudget(4000, 20))

export const PARTITION_HANDLERS = handlers({
  PRODUCE: (parts, call) => produce(parts, call, 'quorum'),
  PRODUCE_TO_LEADER: (parts, call) => produce(parts, call, 'leader'),
  TRIM: (parts, { raftGroupId, request }) => leaderOf(parts, raftGroupId).trim(request),
  ADD_TICKETS: (parts, { raftGroupId, request }) => leaderOf(parts, raftGroupId).appends.addTickets(request),
  REMOVE_SOURCE: (parts, { raftGroupId, request }) =>
    leaderOf(parts, raftGroupId).appends.removeSource(request),

  async SOURCES(parts, { raftGroupId }) {
    const { sources } = (await replicaOf(parts, raftGroupId).confirmedLeader()).projection
    await encodedSources().spend(sources.length)
    return sources
  },

  async RESOLVE_KEYS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    return confirmOutcomes(leader, await leader.appends.resolveKeys(request))
  },

  async FIND_DEDUP_KEYS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    const keys = (): readonly WantedKey[] =>
      unpackIds(request.hashes).map((hash, i) => ({ hash, until: request.untils?.[i] ?? 'finished' }))
    const find = async (): Promise<readonly KeyLookup[]> => {
      if (hasDelayedKeys(leader))
        await reading(() => parts.schedulers.of(leader.replica).awaitPublished(unpackIds(request.hashes)))
      return withHeldJobs(leader, parts.fetches.reader, keys, () =>
        leader.appends.findDedupKeys(request.hashes, keys),
      )
    }
    const found = await find()
    const isStale = found.some(({ kind }) => kind === 'stored') && (await freeLateDelays(parts, leader, keys))
    return confirmOutcomes(leader, isStale ? await find() : found)
  },

  EVICT_HELD_KEYS: (parts, { raftGroupId, request }) =>
    reading(() => parts.keyEviction.of(leaderOf(parts, raftGroupId)).run(request)),

  async FIND_KEYED_JOBS(parts, { raftGroupId, request }, caller) {
    const leader = leaderOf(parts, raftGroupId)
    if (hasDelayedKeys(leader))
      await reading(() => parts.schedulers.of(leader.replica).awaitPublished(request))
    await leader.barrier()
    if (hasDelayedKeys(leader) && request.some((hash) => leader.replica.heldKeys.get(hash) !== undefined))
      return reading(() =>
        parts.schedulers
          .of(leader.replica)
          .delayed.findHeld(() => keyedJobsOf(leader, request), caller.signal),
      )
    return withHeldJobs(
      leader,
      parts.fetches.reader,
      () => request.map((hash) => ({ hash, until: 'window' })),
      () => keyedJobsOf(leader, request),
    )
  },

  async FIND_STORED_TICKETS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    const found = await readingState(parts, leader.replica, () =>
      parts.tickets.find(raftGroupId, request, leader.replica.flushedIndex),
    )
    // A former leader's database may be in the middle of a restore.
    leader.checkCurrent()
    return found
  },

  async ADVANCE_SOURCE(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    const { baseOffset, duplicate } = await leader.replica.inSync.guard(() =>
      leader.appends.advanceSource(request),
    )
    return { baseOffset, duplicate }
  },

  async FIND_IDEMPOTENCY_KEYS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    return confirmOutcomes(leader, await leader.appends.findIdempotencyKeys(request))
  },

  LEADERS: ({ replicas }, raftGroupIds) =>
    raftGroupIds.map((raftGroupId) => {
      const { leader = 0, term = 0 } = replicas.get(raftGroupId)?.group.state ?? {}
      return { leader, term }
    }),
})

function hasDelayedKeys({ replica: { heldKeys, info } }: PartitionLeader): boolean {
  return heldKeys.size > 0 && topicOfScheduleLog(info.topic) !== undefined
}

/** Returns true if a schedule log's lookup of these keys must be repeated, because their jobs no longer hold them all. */
async function freeLateDelays(
  parts: CallParts,
  leader: PartitionLeader,
  keys: () => readonly WantedKey[],
): Promise<boolean> {
  return hasDelayedKeys(leader) && reading(() => parts.schedulers.of(leader.replica).lateDelays.free(keys()))
}

async function produce(
  parts: CallParts,
  { raftGroupId, request: batch }: RpcRequest<'PRODUCE'>,
  acks: Durability,
): Promise<RpcResponse<'PRODUCE'>> {
  const leader = leaderOf(parts, raftGroupId)
  checkNotLate(batch, parts.clock)
  const cancellations = cancellationsOf(batch)
  if (cancellations !== undefined) await parts.fetches.takeovers.confirm(leader)
  // The request's memory is never reused, and the Raft group id before the batch has been decoded.
  const inPlace = true
  const keys = (): readonly WantedKey[] =>
    readDedupEntries(batch).flatMap(({ keyHash: hash, hold }) =>
      hash === undefined ? [] : { hash, until: untilOf(hold) },
    )
  const append = (): Promise<RpcResponse<'PRODUCE'>> =>
    topicOfScheduleLog(leader.replica.info.topic) === undefined
      ? withHeldJobs(leader, parts.fetches.reader, keys, () => {
          if (cancellations !== undefined)
            checkHeirs(parts.metadata.state, leader.replica.info, cancellations)
          return leader.appends.produce(batch, acks, undefined, inPlace)
        })
      : schedule(parts, leader, batch, acks, keys)
  const result = await (acks === 'quorum' ? leader.replica.inSync.guard(append) : append())
  if ('repeated' in result || !result.duplicate) return result
  const logAppendTime = await storedAppendTime(parts.fetches.reader, leader.replica, result.baseOffset)
  return { ...result, logAppendTime }
}

async function schedule(
  parts: CallParts,
  leader: PartitionLeader,
  batch: Uint8Array,
  acks: Durability,
  keys: () => readonly WantedKey[],
): Promise<RpcResponse<'PRODUCE'>> {
  const scheduler = parts.schedulers.of(leader.replica)
  const write = await scheduler.admit(batch)
  const append = (): Promise<RpcResponse<'PRODUCE'>> =>
    leader.appends.produce(batch, acks, undefined, false, write)
  let result = await append()
  // Another write manager may have stored a late job since the lookup.
  if ('repeated' in result && (await freeLateDelays(parts, leader, keys))) result = await append()
  scheduler.wake()
  return result
}

/** A write manager acknowledges the messages that it finds, so they must be as durable as new ones. */
async function confirmOutcomes<Outcome extends KeyOutcome | KeyLookup>(
  leader: PartitionLeader,
  outcomes: readonly Outcome[],
): Promise<readonly Outcome[]> {
  if (outcomes.some(({ kind }) => kind === 'stored')) await leader.replica.inSync.confirm()
  return outcomes
}
