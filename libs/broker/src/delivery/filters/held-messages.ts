import { offsetsIn } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { deadlineIn } from '../reading/batch-deadlines.js'
import type { PartitionReader } from '../reading/partition-reader.js'

const ONE = { bytesMax: 1, messagesMax: 1 }

/**
 * Reads the messages of the held dedup keys that the last sweep or eviction had to keep, because it did not know which
 * filters match them.
 */
export async function matchHeldKeys(
  leader: PartitionLeader,
  reader: PartitionReader,
  signal: AbortSignal,
): Promise<void> {
  const task = new Task('matching of held keys', { owner: leader.replica.info.groupId, signal })
  for (const row of leader.holds.takeUnread().toSorted((a, b) => a.offset - b.offset)) {
    if (task.isDue()) await task.yield()
    if (!leader.isCurrent) return
    await readHeldMessage(leader, reader, row)
  }
}

/** Notes whether a held key's message is stored, which filters of the topic's groups match it, and its deadline. */
export async function readHeldMessage(
  { holds, replica }: PartitionLeader,
  reader: PartitionReader,
  row: HeldKey,
): Promise<void> {
  const { matches, deadlines, jobs } = holds
  if (matches.of(row) !== undefined && jobs.hasMessage(row) !== undefined) return
  const { pages } = replica
  const batch = await reader.storedBatchesAt(replica, row.offset, ONE, ([first]) => first!.bytes)
  matches.record(row, batch)
  // A job that compaction has removed can no longer start, like one whose deadline has passed.
  const isCompacted = batch !== undefined && offsetsIn(batch, row.offset, row.offset + 1).length === 0
  deadlines.record(row, isCompacted ? { at: 0 } : batch && deadlineIn(batch, row.offset))
  jobs.recordMessage(row, batch !== undefined && !isCompacted, pages)
}
