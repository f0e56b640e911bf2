import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { BUILD_VERSION } from '@sluice/foundation'
import type { SnapshotSource } from '@sluice/raft'
import { DatabaseSnapshots } from '../../src/copying/database-snapshots.js'
import { readSnapshotState } from '../../src/copying/partition-snapshot.js'
import { batchOf, requestId, SingleReplica } from '../single-replica.js'
import { prepareSnapshot } from './prepared-snapshot.js'

let from: SingleReplica
let to: SingleReplica

beforeEach(async () => {
  from = await SingleReplica.start()
  await from.usePostgres()
  to = await SingleReplica.start()
  await to.usePostgres()
})

afterEach(async () => {
  await from.destroy()
  await to.destroy()
})

const CONFIGURATION = Uint8Array.from([1, 2, 3])

async function filled(): Promise<SnapshotSource> {
  for (let i = 0; i < 30; i++)
    await from.replica
      .leader()
      .appends.produce(batchOf([`${i}a`, `${i}b ${'x'.repeat(i * 100)}`], { sequence: 2 * i }))
  await from.replica.leader().updateConsumer({
    kind: 'deliver',
    consumerId: 4,
    requestId: requestId(1),
    from: 0,
    to: 7,
    attempt: 1,
  })
  await from.replica.leader().appends.resolveKeys([requestId(2)])
  await from.flushed()
  return snapshots(from).open(from.replica.info, () => CONFIGURATION)
}

function snapshots(replica: SingleReplica): DatabaseSnapshots {
  return new DatabaseSnapshots(replica.stores)
}

function contentOf(source: SnapshotSource): Promise<Uint8Array> {
  return source.read(0, source.sizeBytes)
}

function sourceOf(bytes: Uint8Array, meta: SnapshotSource['meta']): SnapshotSource {
  return {
    meta,
    sizeBytes: bytes.length,
    read: (offset, lengthMax) => Promise.resolve(bytes.subarray(offset, offset + Math.min(lengthMax, 3))),
    close: () => Promise.resolve(),
  }
}

describe('a snapshot of a partition', () => {
  test("replaces whatever another broker's database had", async () => {
    const source = await filled()
    await to.replica.leader().appends.produce(batchOf(['something else']))
    await to.flushed()
    const state = await snapshots(to).restore(to.replica.info, await prepareSnapshot(source, { from, to }))
    expect(state.appliedIndex).toBe(from.replica.appliedIndex)
    const { configuration, logConfiguration, ...stored } = (await to.stores.partitions.load(2))!
    const original = await from.stores.partitions.load(2)
    expect(stored).toEqual({ ...original, logConfiguration: undefined })
    expect(Uint8Array.from(configuration!)).toEqual(CONFIGURATION)
    expect(Uint8Array.from(logConfiguration!)).toEqual(CONFIGURATION)
    const messages = new Set(await to.messagesInDatabase())
    expect(messages.size).toBe(60)
    expect(messages).toEqual(new Set(await from.messagesInDatabase()))
  })

  test('is read in pieces of any size, and is corrupt if it is truncated', async () => {
    const source = await filled()
    const whole = await contentOf(source)
    expect(await readSnapshotState(sourceOf(whole, source.meta))).toEqual(await readSnapshotState(source))
    for (const cut of [whole.subarray(0, -10), whole.subarray(0, 3)])
      await expect(readSnapshotState(sourceOf(cut, source.meta))).rejects.toMatchObject({
        code: 'CORRUPT_BATCH',
      })
  })

  test('whose batches were not fetched changes nothing', async () => {
    const source = await filled()
    await to.flushed()
    const before = await to.stores.partitions.load(2)
    await expect(snapshots(to).restore(to.replica.info, source)).rejects.toThrow('are fetched before')
    expect(await to.stores.partitions.load(2)).toEqual(before)
  })

  test('of another version is rejected with both versions', async () => {
    const source = await filled()
    const reading = readSnapshotState(sourceOf((await contentOf(source)).with(0, 99), source.meta))
    await expect(reading).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION', outcome: 'no' })
    await expect(reading).rejects.toThrow(`has format 99, but version ${BUILD_VERSION} reads only format 2`)
  })

  test('with a mismatched log index is rejected', async () => {
    const source = await filled()
    const bytes = await contentOf(source)
    const other = sourceOf(bytes, { ...source.meta, index: source.meta.index + 1 })
    await expect(readSnapshotState(other)).rejects.toMatchObject({ code: 'CORRUPT_BATCH' })
  })
})

describe('a replica that receives a snapshot', () => {
  test('serves what the snapshot holds, and keeps nothing of its own', async () => {
    const source = await filled()
    await to.replica.leader().appends.produce(batchOf(['mine']))
    await to.replica.restore(await prepareSnapshot(source, { from, to }))
    expect(to.replica.nextOffset).toBe(60)
    expect(to.replica.flushedIndex).toBe(from.replica.appliedIndex)
    expect(to.replica.pendingBytes).toBe(0)
    expect(to.flusher.unflushedBytes).toBe(0)
    expect(to.replica.consumers.unread(4).position).toBe(7)
    expect(await to.messagesInDatabase()).toHaveLength(60)
  })
})
