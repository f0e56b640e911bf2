import { endedWithin, nextTurn } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import { UnreadHolder } from '../replica/held-matches.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { deadlineIn } from './batch-deadlines.js'
import type { PartitionReader } from './partition-reader.js'

const ONE = { bytesMax: 1, messagesMax: 1 }
const ROWS_PER_TURN = 256
/** How often, and for how long, a request waits for messages. Its retry finds those that have been read. */
const REQUEST = { readsMax: 3, readMs: 500 } as const

/** Compares the messages of held keys with the filters of the topic's groups, and notes their deadlines. */
export async function matchHeldKeys(
  leader: PartitionLeader,
  reader: PartitionReader,
  rows: readonly HeldKey[],
  isWanted: () => boolean,
): Promise<void> {
  const { matches, deadlines } = leader.holds
  for (const [i, row] of rows.toSorted((a, b) => a.offset - b.offset).entries()) {
    if ((i + 1) % ROWS_PER_TURN === 0) await nextTurn()
    if (!leader.isCurrent || !isWanted()) return
    if (matches.of(row) !== undefined) continue
    const batch = await reader.storedBatchesAt(leader.replica, row.offset, ONE, ([first]) => first!.bytes)
    matches.record(row, batch)
    deadlines.record(row, batch && deadlineIn(batch, row.offset))
  }
}

/**
 * Runs a request that looks up dedup keys. If that needs the messages that hold them, reads those and runs it again.
 * @throws UnreadHolder if the storage fails or is too slow
 */
export async function withHeldMessages<Result>(
  leader: PartitionLeader,
  reader: PartitionReader,
  hashes: () => readonly string[],
  run: () => Result | Promise<Result>,
): Promise<Result> {
  for (let readCount = 0; ; readCount++) {
    let missed: HeldKey
    try {
      return await run()
    } catch (error) {
      if (!(error instanceof UnreadHolder) || readCount === REQUEST.readsMax) throw error
      missed = error.row
    }
    const rows = hashes()
      .flatMap((hash) => leader.replica.heldKeys.get(hash) ?? [])
      .filter((row) => row === missed || leader.holds.stateOf(row) === 'unread')
    let isWaiting = true
    await endedWithin([matchHeldKeys(leader, reader, rows, () => isWaiting)], REQUEST.readMs)
    isWaiting = false
  }
}
