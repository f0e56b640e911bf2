import { topicOfScheduleLog } from '@sluice/domain'
import type { Stores } from '@sluice/persistence'
import { skippedIn } from '../repair/range-repair.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Schedulers } from '../scheduling/schedulers.js'
import type { RangeCheck, ReplicaCheck } from './replica-check.js'

const THOROUGH = { awaitReplicas: true, isThorough: true }

export interface SkipRequest {
  readonly from: number
  /** Also skips the entries of a schedule log whose index no replica has. */
  readonly skipsSchedules: boolean
}

interface Parts {
  readonly stores: Stores
  readonly schedulers: Schedulers
  readonly rangeCheck: ReplicaCheck
}

/**
 * Checks one range, skips its lost messages, and corrects the state that refers to them. Earlier gaps count too, so a
 * retry completes an interrupted request.
 */
export async function skipLost(
  { stores, schedulers, rangeCheck }: Parts,
  replica: PartitionReplica,
  { from, skipsSchedules }: SkipRequest,
): Promise<RangeCheck> {
  const { groupId, topic } = replica.info
  const isScheduleLog = topicOfScheduleLog(topic) !== undefined
  let found = isScheduleLog ? await rangeCheck.check(replica, from, THOROUGH) : undefined
  let isRescued = false
  if (found?.damaged.length !== 0) {
    isRescued = await schedulers.rescue(replica)
    if (found !== undefined && !isRescued && !skipsSchedules) return found
    found = await rangeCheck.check(replica, from, { ...THOROUGH, skipsLost: true })
  }
  const skipped = await skippedIn(stores, { groupId, from: found.from, to: found.to })
  if (replica.isLeading) replica.leader().replaced(skipped)
  if (skipped.length > 0 && !isRescued)
    await (isScheduleLog ? schedulers.rescue(replica) : replica.leader().holds.freeLost(skipped))
  return found
}
