import { type FetchResponse, WAIT_MS_MAX } from '@sluice/contracts'
import type { PartitionFetches } from '../delivery/consumer-fetches.js'
import { stateDamaged } from '../repair/state-repair.js'
import { bounded, type CallParts, handlers, leaderOf, reading, readingState } from './call-parts.js'

export const CURSOR_HANDLERS = handlers({
  FETCH: (parts, { raftGroupId, request }, { connection }) =>
    counted(parts, raftGroupId, (fetches) =>
      fetches.fetch(bounded(request, 'fetch', connection.unsentBytes)),
    ),
  READ: (parts, { raftGroupId, request }, { connection }) =>
    counted(parts, raftGroupId, (fetches) => fetches.read(bounded(request, 'read', connection.unsentBytes))),
  async OFFSETS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    return { ...(await parts.fetches.of(leader).offsets(request)), end: leader.replica.stableOffset }
  },
  POSITION: (parts, { raftGroupId, request }) => fetchesOf(parts, raftGroupId).offsets(request),
  async SEEK(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    const { info } = leader.replica
    const seek = (): Promise<number> =>
      readingState(parts, leader.replica, () => fetchesOf(parts, raftGroupId).seek(request))
    // Only a consumer that has had jobs can have dead letters.
    if (!leader.projection.keepsOutcomes(request.consumerId)) return seek()
    // The seek's own check may not read far enough.
    if (parts.losses.hasLostOutcomes(info)) throw stateDamaged(info)
    return parts.failures.aroundSeek(leader, request.consumerId, seek)
  },
  TIME_OFFSET: (parts, { raftGroupId, request }) =>
    reading(() => fetchesOf(parts, raftGroupId).timeOffset(request)),
  REQUEUE: (parts, { raftGroupId, request }) => fetchesOf(parts, raftGroupId).requeue(request),
  CONFIRM: (parts, { raftGroupId, request }) => fetchesOf(parts, raftGroupId).confirm(request),
  AWAIT: (parts, { raftGroupId, request }) =>
    leaderOf(parts, raftGroupId).awaitEnd(request.offset, Math.min(request.waitMs, WAIT_MS_MAX)),
})

export function fetchesOf(parts: CallParts, raftGroupId: number): PartitionFetches {
  return parts.fetches.of(leaderOf(parts, raftGroupId))
}

async function counted(
  parts: CallParts,
  raftGroupId: number,
  read: (fetches: PartitionFetches) => Promise<FetchResponse>,
): Promise<FetchResponse> {
  const leader = leaderOf(parts, raftGroupId)
  const response = await reading(() => read(parts.fetches.of(leader)))
  leader.replica.wasRead(response.to - response.from)
  return response
}
