import type { PromotedSelection, PromoteSelectedCall } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { expiryTime } from '@sluice/foundation'
import { scheduledKeyOf } from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { isCancelledFor, selectDelayed } from './delayed-selection.js'
import { moveOf } from './moved-delay.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Per schedule log. Without its tally, a resent request counts only the jobs that it has promoted itself. */
const TALLIES_MAX = 1024

/** The number of jobs that each operation has promoted, least recent first. A tally ends with its leadership. */
const tallies = new WeakMap<PartitionLeader, Map<number, number>>()

/**
 * Makes the next selected jobs due, with one record batch. They get one due time and ascending sequences, so they are
 * published in their old order, and before every job that the operation has yet to reach.
 * @throws BrokerError OVERLOADED while the time is unknown
 */
export async function promoteSelected(
  decision: ScheduleDecision,
  parts: SchedulingParts,
  call: PromoteSelectedCall,
): Promise<PromotedSelection & { readonly dueAt: number }> {
  const now = expiryTime(parts.clock)
  if (now === undefined)
    throw new BrokerError('OVERLOADED', 'the cluster time is in doubt; retry later', { component: 'broker' })
  const dueAt = Math.floor(now)
  const { selected, ...position } = await selectDelayed(decision, parts, { ...call, dueAfter: dueAt })
  // A round may have begun before the clock was set back.
  const publishing = new Set(decision.state.round?.keys.map(([, sequence]) => sequence))
  const jobs = decision
    .withoutReplaced(
      selected.filter((job) => !publishing.has(job.sequence) && !isCancelledFor(job, call.lineage)),
    )
    .toSorted((a, b) => a.dueAt - b.dueAt || a.sequence - b.sequence)
    .slice(0, call.countMax)
  const moves = call.isDryRun ? [] : jobs.map((job, i) => moveOf(job, dueAt, 2 * i))
  if (moves.length > 0)
    await decision.append(
      moves.flatMap(({ entries }) => entries),
      undefined,
      moves.flatMap(({ keys }) => keys),
    )
  return {
    ...position,
    dueAt,
    promoted: jobs.length,
    tally: addToTally(decision.leader, call.tallyId, moves.length),
    ...(call.countMax !== undefined && { keys: jobs.map(scheduledKeyOf) }),
  }
}

function addToTally(leader: PartitionLeader, id: number, count: number): number {
  const byId = tallies.get(leader) ?? new Map<number, number>()
  const sum = (byId.get(id) ?? 0) + count
  if (count === 0) return sum
  byId.delete(id)
  tallies.set(leader, byId.set(id, sum))
  if (byId.size > TALLIES_MAX) byId.delete(byId.keys().next().value!)
  return sum
}
