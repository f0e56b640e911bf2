import { endedWithin, runAtOnce } from '@sluice/foundation'
import type { OutcomeIndex } from '@sluice/partition'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { CountIndexing, INDEXING_WAIT_MS } from './count-indexing.js'

/** The jobs with these outcomes have a finish time, and only their outcomes tell them from ordinary acks. */
const RANKED_STATES = ['completed', 'failed'] as const

/** Waits briefly for the indexes of `rankedOffsets`. A list without them is only slower, so it ignores a failure. */
export async function indexRanked(
  leader: PartitionLeader,
  reader: PartitionReader,
  consumerId: number,
): Promise<void> {
  const indexing = new CountIndexing(leader, reader)
  const pending = indexing.indexOutcomes(consumerId, {
    neededTo: (state) => (state === 'cancelled' ? 0 : Infinity),
  })
  if (pending !== undefined) await endedWithin([pending.catch(() => undefined)], INDEXING_WAIT_MS)
}

/** Returns indexes of the jobs that a list of ordinary acks can skip without a read. They may lack some, but have no others. */
export function rankedOffsets(leader: PartitionLeader, consumerId: number): readonly OutcomeIndex[] {
  const { outcomeLog } = leader.replica.consumers.leases(consumerId)
  if (outcomeLog === undefined) return []
  const { outcomes } = leader.countIndex.use(consumerId)
  for (const state of RANKED_STATES)
    runAtOnce(outcomes[state].expire(() => outcomeLog.summary.keptFrom[state]))
  return RANKED_STATES.map((state) => outcomes[state])
}
