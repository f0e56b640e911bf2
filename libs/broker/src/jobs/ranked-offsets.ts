import type { ScanJobsRequest } from '@sluice/contracts'
import { endedWithin, runAtOnce } from '@sluice/foundation'
import type { OutcomeIndex } from '@sluice/partition'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { CountIndexing, INDEXING_WAIT_MS } from './count-indexing.js'

/** The jobs with these outcomes have a finish time, and only their outcomes tell them from ordinary acks. */
const RANKED_STATES = ['completed', 'failed'] as const

/** Waits briefly for the indexes that a list of these states by finish time uses. It is only slower without them, so this ignores a failure. */
export async function indexRanked(
  leader: PartitionLeader,
  reader: PartitionReader,
  { consumerId, states }: Pick<ScanJobsRequest, 'consumerId' | 'states'>,
): Promise<void> {
  const needed = states.includes('completed') ? [...states, ...RANKED_STATES] : states
  const indexing = new CountIndexing(leader, reader)
  const pending = indexing.indexOutcomes(consumerId, {
    neededTo: (state) => (needed.includes(state) ? Infinity : 0),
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

/** Returns true if every cancelled job in [from, to) is known to have its outcome, and so a finish time. */
export function areCancellationsRanked(
  leader: PartitionLeader,
  consumerId: number,
  from: number,
  to: number,
): boolean {
  const { outcomeLog } = leader.replica.consumers.leases(consumerId)
  // Before `forgottenTo`, an outcome can lack its bit, so equal counts would prove nothing.
  if (outcomeLog === undefined || from < outcomeLog.summary.forgottenTo) return false
  const { cancelled } = leader.countIndex.use(consumerId).outcomes
  runAtOnce(cancelled.expire(() => outcomeLog.summary.keptFrom.cancelled))
  return cancelled.countIn(from, to) === outcomeLog.cancelled.countFrom(from, to)
}
