import { BrokerError, type WantedKey } from '@sluice/domain'
import { endedWithin, nextTurn, type Task } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import { readHeldMessage } from '../delivery/filters/held-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import { UnreadHolder } from '../replica/held-matches.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { OutcomeReads } from './outcome-reads.js'

const ROWS_PER_TURN = 256
/** How often, and for how long, a request waits for reads. Its retry finds what has been read. */
const REQUEST = { readsMax: 3, readMs: 500 } as const

/**
 * Runs a request that looks up dedup keys. If that needs the messages or outcomes of the jobs that hold them, reads those
 * and runs it again.
 * @throws UnreadHolder if the storage fails or is too slow
 * @throws BrokerError MESSAGES_DAMAGED if no replica has such a message, so that a retry cannot help
 */
export async function withHeldJobs<Result>(
  leader: PartitionLeader,
  reader: PartitionReader,
  keys: () => readonly WantedKey[],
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
    const unread = keys().flatMap(({ hash, until }) => {
      const row = leader.replica.heldKeys.get(hash)
      const isUnread = row !== undefined && (row === missed || leader.holds.stateOf(row, until) === 'unread')
      return isUnread ? { row, until } : []
    })
    unread.sort((a, b) => a.row.offset - b.row.offset)
    let isWaiting = true
    const reading = readForRequest(leader, reader, unread, () => isWaiting)
    await endedWithin([reading.catch((error: unknown) => (failure = error))], REQUEST.readMs)
    isWaiting = false
  }
}

/** A publish waits for this, so it does not run as a task. */
async function readForRequest(
  leader: PartitionLeader,
  reader: PartitionReader,
  unread: readonly (Pick<WantedKey, 'until'> & { readonly row: HeldKey })[],
  isWanted: () => boolean,
): Promise<void> {
  for (let from = 0; from < unread.length; from += ROWS_PER_TURN) {
    if (from > 0) await nextTurn()
    const page = unread.slice(from, from + ROWS_PER_TURN)
    for (const { row } of page) {
      if (!leader.isCurrent || !isWanted()) return
      await readHeldMessage(leader, reader, row)
    }
    const undecided = page.flatMap(({ row, until }) =>
      leader.holds.stateOf(row, until) === 'unread' ? row : [],
    )
    if (undecided.length === 0) continue
    await readHeldOutcomes(leader, undecided)
    // A key is also unread while an uncommitted operation changes its job.
    await leader.appliedTo(leader.projection.newestIndex)
  }
}

/**
 * Reads the outcomes that the jobs of held keys may have in their groups.
 * @param rows in offset order
 * @throws BrokerError NOT_LEADER, STORAGE_FAILED; any error of the database
 */
export async function readHeldOutcomes(
  leader: PartitionLeader,
  rows: readonly HeldKey[],
  task?: Task,
): Promise<void> {
  const { holds } = leader
  const byConsumer = new Map<number, HeldKey[]>()
  for (const row of rows)
    for (const id of holds.consumersOf(row)) {
      if (!holds.jobs.isOutcomeUnread(row, id)) continue
      if (!byConsumer.has(id)) byConsumer.set(id, [])
      byConsumer.get(id)!.push(row)
    }
  for (const [consumerId, unread] of byConsumer) {
    const reads = new OutcomeReads(leader, consumerId, task)
    reads.expect(unread.map(({ offset }) => offset))
    for (const row of unread) {
      if (task?.isDue() === true) await task.yield()
      await reads.withStatus(row, undefined, (_statusOf, _leases, outcome) =>
        holds.jobs.recordOutcome(row, consumerId, outcome),
      )
    }
  }
}
