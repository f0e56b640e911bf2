import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { GroupId } from '@sluice/domain'
import { type PartitionSnapshot, PartitionState } from '@sluice/partition'
import { BackupReads } from '../../src/backup/backup-reads.js'
import { DatabaseSnapshots } from '../../src/copying/database-snapshots.js'
import { decodePartitionState } from '../../src/copying/partition-snapshot.js'
import { countPrioritised, PRIORITISED_JOBS_MAX } from '../../src/delivery/filing/priority-filing.js'
import { digestsOf } from '../../src/verification/part-digests.js'
import { ACK, JobQueue } from '../jobs/job-queue.js'
import { batchOf, INFO, LIMITS, SingleReplica } from '../single-replica.js'
import { prepareSnapshot } from './prepared-snapshot.js'

/** Only catches a hang. Ten million jobs take over two minutes of CPU time on a slow core. */
const TIMEOUT_MS = 900_000
const BATCH_JOBS = 10_000
const ROOMY = { ...LIMITS, unflushedBytesMax: 2 ** 30 }

/** Each has the most digits that a priority can have, and a later job is more urgent. */
const priorityAt = (offset: number): number => offset - 2 ** 31

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start(ROOMY)
  await partition.usePostgres()
})
afterEach(() => partition.destroy())

/** The messages have no headers, which keeps them small. */
async function fillLists({ consumerId }: JobQueue): Promise<void> {
  const leader = partition.replica.leader()
  const batch = batchOf(Array<string>(BATCH_JOBS).fill(''))
  for (let from = 0; from < PRIORITISED_JOBS_MAX; from += BATCH_JOBS) {
    const offsets = Array.from({ length: BATCH_JOBS }, (_, i) => from + i)
    const [to, priorities] = [from + BATCH_JOBS, offsets.map(priorityAt)]
    await leader.appends.produce(Buffer.from(batch))
    await leader.updateConsumer({
      kind: 'prioritise',
      consumerId,
      from,
      to,
      offsets,
      priorities,
      knownFrom: 0,
    })
    if (to % (50 * BATCH_JOBS) === 0) await partition.flushed()
  }
}

/** Returns the offsets of the completed jobs. */
async function completeNext(queue: JobQueue): Promise<readonly number[]> {
  const held = await queue.lease()
  expect(await queue.settle(ACK, held)).toBe(true)
  return held.map(({ from }) => from)
}

async function backUp(): Promise<PartitionSnapshot> {
  const reads = new BackupReads(partition.reader)
  const chunks: Uint8Array[] = []
  let snapshot: string | undefined
  for (let position = 0; ;) {
    const { head, bytes } = await reads.state(partition.replica, { part: 'consumers', snapshot, position })
    chunks.push(bytes)
    snapshot = head.snapshot
    position += bytes.length
    if (position === head.sizeBytes) return decodePartitionState(Buffer.concat(chunks))
  }
}

/** Installs a snapshot as another partition, and loads that from the database. */
async function installSnapshot(): Promise<PartitionSnapshot | undefined> {
  const snapshots = new DatabaseSnapshots(partition.stores)
  const copy = { ...INFO, groupId: 3 as GroupId, number: 2, name: 'orders.2' }
  const source = await snapshots.open(INFO, () => new Uint8Array(1))
  const to = { stores: partition.stores, info: copy }
  await snapshots.restore(copy, await prepareSnapshot(source, { from: partition, to }))
  return partition.stores.partitions.load(copy.groupId)
}

async function digestOf(state: Pick<PartitionState, 'capture'>): Promise<string | undefined> {
  return (await digestsOf(state.capture(0)))['cursors']
}

test(
  'full priority lists keep delivering, and survive a restart, a snapshot and a backup',
  async () => {
    const end = PRIORITISED_JOBS_MAX
    const [queue, other] = [new JobQueue(partition), new JobQueue(partition, 'any', 2)]
    await fillLists(queue)
    await queue.publish('--', [{ priority: 1 }, { priority: 2 }])
    await partition.fileAhead(queue.consumerId)
    expect(countPrioritised(partition.replica)).toBe(end)

    await other.seek(end)
    for (const offset of [end + 1, end]) expect(await completeNext(other)).toEqual([offset])
    // The new jobs overtake only once a delivery has made room.
    for (const offset of [end - 1, end + 1, end]) expect(await completeNext(queue)).toEqual([offset])
    expect(partition.replica.consumers.countUnread(queue.consumerId)).toBe(end - 1)

    await partition.flushed()
    const digest = await digestOf(partition.replica.committed)
    await queue.restart(ROOMY)
    expect(await digestOf(partition.replica.committed)).toBe(digest)
    for (const copy of [installSnapshot, backUp])
      expect(await digestOf(new PartitionState(await copy()))).toBe(digest)
    expect(await completeNext(queue)).toEqual([end - 2])
  },
  TIMEOUT_MS,
)
