import { afterEach, expect, jest, test } from '@jest/globals'
import { decodeRecords } from '@sluice/domain'
import { type NodeId, Role } from '@sluice/raft'
import { batchOf, SingleReplica } from '../single-replica.js'

const LARGE = 'x'.repeat(20_000)
const BOUNDS = { messagesMax: 100, bytesMax: 1_000_000 }

let one: SingleReplica
afterEach(() => one.destroy())

async function storedValues(): Promise<readonly string[]> {
  const range = await one.reader.read(one.replica, 0, BOUNDS)
  return range!.batches.flatMap((batch) =>
    decodeRecords(batch).map(({ value }) => Buffer.from(value!).toString()),
  )
}

/** Returns a batch within a received chunk, among other bytes. */
function received(value: string, { before, after }: { before: number; after: number }): Uint8Array {
  const batch = batchOf([value])
  const chunk = new Uint8Array(before + batch.length + after).fill(0xdb)
  chunk.set(batch, before)
  return chunk.subarray(before, before + batch.length)
}

test.each([
  ['a large batch stays in the memory of its request', LARGE, { before: 16, after: 20 }, true],
  ['a small batch is copied', 'x', { before: 1, after: 0 }, false],
  ['a batch is copied if it would keep a much larger chunk', LARGE, { before: 16, after: 20_000 }, false],
  ['a batch is copied if no byte precedes it', LARGE, { before: 0, after: 0 }, false],
])('%s', async (_name, value, margins, isKept) => {
  one = await SingleReplica.start()
  const batch = received(value, margins)
  await one.replica.leader().appends.produce(batch, 'quorum', undefined, true)
  const chunk = new Uint8Array(batch.buffer)
  const APPEND = 1
  expect(chunk[margins.before - 1] === APPEND).toBe(isKept)
  const others = [
    ...chunk.subarray(0, Math.max(0, margins.before - 1)),
    ...chunk.subarray(margins.before + batch.length),
  ]
  expect(others.every((byte) => byte === 0xdb)).toBe(true)
  await one.close()
  await one.open()
  expect(await storedValues()).toEqual([value])
})

test('by default, the caller may reuse the memory of a batch as soon as it is proposed', async () => {
  one = await SingleReplica.start()
  const batch = received(LARGE, { before: 16, after: 0 })
  const produced = one.replica.leader().appends.produce(batch)
  batch.fill(0xdb)
  await produced
  expect(await storedValues()).toEqual([LARGE])
})

test('a leader caches flushed batches, and a follower reads them from the database', async () => {
  one = await SingleReplica.start()
  const { replica } = one
  const evictTo = jest.spyOn(replica.group, 'evictTo')
  await replica.leader().appends.produce(batchOf(['a']))
  await one.flushed()
  expect(replica.recent.firstOffset).toBe(0)
  expect(evictTo).not.toHaveBeenCalled()

  await replica.leader().appends.produce(batchOf(['b']))
  replica.stateChanged({ ...replica.group.state, role: Role.FOLLOWER, leader: 2 as NodeId })
  await one.flushed()
  expect(replica.recent.firstOffset).toBeUndefined()
  expect(evictTo).toHaveBeenLastCalledWith(replica.flushedIndex)
  expect(await storedValues()).toEqual(['a', 'b'])
})
