import { BrokerError, offsetsIn } from '@sluice/domain'
import { endedWithin, nextTurn, Task } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import { UnreadHolder } from '../../replica/held-matches.js'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { deadlineIn } from '../reading/batch-deadlines.js'
import type { PartitionReader } from '../reading/partition-reader.js'

const ONE = { bytesMax: 1, messagesMax: 1 }
const ROWS_PER_TURN = 256
/** How often, and for how long, a request waits for messages. Its retry finds those that have been read. */
const REQUEST = { readsMax: 3, readMs: 500 } as const

/** Compares the unread messages of held keys with the filters of the topic's groups, and notes their deadlines. */
export async function matchHeldKeys(
  leader: PartitionLeader,
  reader: PartitionReader,
  signal: AbortSignal,
): Promise<void> {
  const task = new Task('matching of held keys', { owner: leader.replica.info.groupId, signal })
  for (const row of byOffset(leader.holds.takeUnread())) {
    if (task.isDue()) await task.yield()
    if (!leader.isCurrent) return
    await match(leader, reader, row)
  }
}

/**
 * Runs a request that looks up dedup keys. If that needs the messages that hold them, reads those and runs it again.
 * @throws UnreadHolder if the storage fails or is too slow
 * @throws BrokerError MESSAGES_DAMAGED if no replica has such a message, so that a retry cannot help
 */
export async function withHeldMessages<Result>(
  leader: PartitionLeader,
  reader: PartitionReader,
  hashes: () => readonly string[],
  run: () => Result | Promise<Result>,
): Promise<Result> {
  let failure: unknown
  for (let readCount = 0; ; readCount++) {
    let missed: HeldKey
    try {
      return await run()
    } catch (error) {
      if (!(error instanceof UnreadHolder) || readCount === REQUEST.readsMax) throw error
      if (failure instanceof BrokerError && failure.code === 'MESSAGES_DAMAGED') throw failure
      missed = error.row
    }
    const rows = hashes()
      .flatMap((hash) => leader.replica.heldKeys.get(hash) ?? [])
      .filter((row) => row === missed || leader.holds.stateOf(row) === 'unread')
    let isWaiting = true
    const matching = matchForRequest(leader, reader, rows, () => isWaiting)
    await endedWithin([matching.catch((error: unknown) => (failure = error))], REQUEST.readMs)
    isWaiting = false
  }
}

/** Reads and matches the messages of held keys for one request. A publish waits for this, so it does not run as a task. */
async function matchForRequest(
  leader: PartitionLeader,
  reader: PartitionReader,
  rows: readonly HeldKey[],
  isWanted: () => boolean,
): Promise<void> {
  for (const [i, row] of byOffset(rows).entries()) {
    if ((i + 1) % ROWS_PER_TURN === 0) await nextTurn()
    if (!leader.isCurrent || !isWanted()) return
    await match(leader, reader, row)
  }
}

async function match(
  { holds, replica }: PartitionLeader,
  reader: PartitionReader,
  row: HeldKey,
): Promise<void> {
  const { matches, deadlines } = holds
  if (matches.of(row) !== undefined) return
  const batch = await reader.storedBatchesAt(replica, row.offset, ONE, ([first]) => first!.bytes)
  matches.record(row, batch)
  // A job that compaction has removed can no longer start, like one whose deadline has passed.
  const isCompacted = batch !== undefined && offsetsIn(batch, row.offset, row.offset + 1).length === 0
  deadlines.record(row, isCompacted ? { at: 0 } : batch && deadlineIn(batch, row.offset))
}

function byOffset(rows: readonly HeldKey[]): readonly HeldKey[] {
  return rows.toSorted((a, b) => a.offset - b.offset)
}
