import { afterEach, expect, test } from '@jest/globals'
import type { Settlement } from '@sluice/contracts'
import {
  decodeRecords,
  encodeRecordBatch,
  FilterMatcher,
  jobOptionHeaders,
  offsetsIn,
  sliceBatch,
  toFilterJson,
  verifyRecordBatch,
} from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { MetadataState } from '@sluice/metadata'
import { FilteredReader } from '../../src/delivery/reading/filtered-reader.js'
import { JobWindow, PRIORITY_READ_AHEAD_BYTES_MAX } from '../../src/delivery/choosing/job-window.js'
import { fileAhead, type FilingParts } from '../../src/delivery/filing/priority-filing.js'
import { readIntact } from '../../src/repair/intact-batches.js'
import { ACK, JobQueue, LEASE_MS } from '../jobs/job-queue.js'
import { LIMITS, requestId, SingleReplica } from '../single-replica.js'

const SMALL_CACHES = { ...LIMITS, recentBytesMax: 0, pagesBytesMax: 500_000, unflushedBytesMax: 2 ** 30 }

const BACK_OFF = { kind: 'nack', afterMs: 100, error: 'busy' } as const

let partition: SingleReplica
let priorities: number[]
let valueBytes: number
let readBytes: number
let requestCount = 0

afterEach(() => partition.destroy())

const valueAt = (offset: number): string => `job ${offset}`.padEnd(valueBytes, '.')

/** Stores a backlog with random priorities, and files it for the consumer 1. */
async function start({ jobs = 3000, perBatch = 100, distinct = 100_000, bytes = 500 } = {}): Promise<void> {
  partition = await SingleReplica.start(SMALL_CACHES)
  valueBytes = bytes
  const random = new SeededRandom(jobs)
  priorities = Array.from({ length: jobs }, () => 1 + random.below(distinct))
  const { appends } = partition.replica.leader()
  const produced: Promise<unknown>[] = []
  for (let from = 0; from < jobs; from += perBatch) {
    const records = priorities.slice(from, from + perBatch).map((priority, i) => ({
      timestamp: 1,
      key: Buffer.from((from + i) % 2 === 0 ? 'even' : 'odd'),
      value: Buffer.from(valueAt(from + i)),
      headers: jobOptionHeaders({ priority }),
    }))
    produced.push(appends.produce(encodeRecordBatch({ records })))
  }
  await Promise.all(produced)
  await partition.flushed()
  await partition.fileAhead(1)
  await partition.flushed()
  watchReads()
}

/** Counts the bytes that leave the database, and verifies pages as a broker does. */
function watchReads(): void {
  const { batches } = partition.stores
  const counted = <Found extends Iterable<Uint8Array>>(found: Found): Found => {
    for (const { length } of found) readBytes += length
    return found
  }
  readBytes = 0
  partition.stores = {
    ...partition.stores,
    batches: {
      ...batches,
      read: async (groupId, offset, bytesMax) =>
        counted((await readIntact(batches, { groupId, offset, bytesMax })).batches),
      readSmallBatches: async (...offsets) => counted(await batches.readSmallBatches(...offsets)),
      async readSpans(...spans) {
        const found = await batches.readSpans(...spans)
        counted(found.values())
        return found
      },
    },
  }
}

/** Settles the next jobs, checks their values, and returns their offsets in the order of their priorities. */
async function complete(
  messagesMax: number,
  consumerId = 1,
  settlement: Settlement = ACK,
): Promise<readonly number[]> {
  const id = requestId(++requestCount)
  const { parts, batches } = await partition.leases.lease({
    consumerId,
    requestId: id,
    attempt: 1,
    messagesMax,
    bytesMax: 10_000_000,
    leaseMs: LEASE_MS,
    deliveriesMax: 5,
    lookupOnly: false,
    skipDeleted: true,
    order: 'any',
    hasOthers: false,
  })
  const offsets: number[] = []
  for (const batch of batches) verifyRecordBatch(batch)
  for (const { from, to } of parts)
    for (const batch of batches)
      for (const offset of offsetsIn(batch, from, to)) {
        if (offsets.includes(offset)) continue
        const [record] = decodeRecords(sliceBatch(batch, offset, 1))
        if (Buffer.from(record!.value!).toString() !== valueAt(offset))
          throw new Error('a job has a wrong value')
        offsets.push(offset)
      }
  const held = offsets.map((from) => ({ requestId: id, from, to: from + 1 }))
  await new JobQueue(partition, 'any', consumerId).settle(settlement, held)
  return offsets.sort(byUrgency)
}

const byUrgency = (a: number, b: number): number => priorities[b]! - priorities[a]! || a - b
const inOrder = (): readonly number[] => priorities.map((_, offset) => offset).sort(byUrgency)

async function completeMany(
  count: number,
  consumerId = 1,
  settlement: Settlement = ACK,
): Promise<readonly number[]> {
  const offsets: number[] = []
  for (let tries = 0; offsets.length < count && tries < count; tries++)
    offsets.push(...(await complete(Math.min(50, count - offsets.length), consumerId, settlement)))
  return offsets
}

/** Nacks the most urgent jobs, and ends their backoff. */
async function nack(count: number): Promise<void> {
  expect(await completeMany(count, 1, BACK_OFF)).toEqual(inOrder().slice(0, count))
  partition.clock.advance(BACK_OFF.afterMs + 1)
}

const backlogBytes = (): number => priorities.length * (valueBytes + 100)

test.each([
  { perBatch: 100, distinct: 100_000 },
  { perBatch: 100, distinct: 3 },
  { perBatch: 100, distinct: 1 },
  { perBatch: 1, distinct: 100_000 },
  { perBatch: 1, distinct: 3 },
])('a backlog with $distinct priorities in batches of $perBatch is read once, in order', async (shape) => {
  await start(shape)
  expect(await completeMany(3000)).toEqual(inOrder())
  expect(readBytes).toBeGreaterThan(0.5 * backlogBytes())
  expect(readBytes).toBeLessThan(1.2 * backlogBytes())
})

test('a few jobs are read without the rest of the backlog', async () => {
  await start()
  expect(await completeMany(100)).toEqual(inOrder().slice(0, 100))
  expect(readBytes).toBeLessThan(0.15 * backlogBytes())
})

test.each([
  { perBatch: 100, distinct: 100_000 },
  { perBatch: 1, distinct: 100_000 },
])(
  'redeliveries with $distinct priorities in batches of $perBatch are read without the rest of the backlog',
  async (shape) => {
    await start(shape)
    await nack(200)
    readBytes = 0
    expect(await completeMany(200)).toEqual(inOrder().slice(0, 200))
    expect(readBytes).toBeLessThan(0.15 * backlogBytes())
    expect(await completeMany(100)).toEqual(inOrder().slice(200, 300))
  },
)

test('a backlog that has only redeliveries is read once', async () => {
  await start({ jobs: 1200 })
  await nack(1200)
  fileAhead(partition.replica.leader(), {} as FilingParts, new MetadataState())
  readBytes = 0
  expect(await completeMany(100)).toEqual(inOrder().slice(0, 100))
  expect(readBytes).toBeLessThan(0.15 * backlogBytes())
  expect(await completeMany(1100)).toEqual(inOrder().slice(100))
  expect(readBytes).toBeLessThan(1.2 * backlogBytes())
})

test('a new leader reads the backlog at most once more', async () => {
  await start()
  const first = await completeMany(200)
  await partition.close()
  await partition.open(SMALL_CACHES)
  readBytes = 0
  expect([...first, ...(await completeMany(2800))]).toEqual(inOrder())
  expect(readBytes).toBeLessThan(2.2 * backlogBytes())
})

test('two groups each read the backlog once', async () => {
  await start({ jobs: 2000 })
  await partition.fileAhead(2)
  readBytes = 0
  const orders = await Promise.all([completeMany(2000, 1), completeMany(2000, 2)])
  expect(orders).toEqual([inOrder(), inOrder()])
  expect(readBytes).toBeLessThan(2.4 * backlogBytes())
})

test.each([
  ['filing', 0],
  ['first delivery', 200],
])('a record that was damaged after its %s is not delivered', async (_, nackedCount) => {
  await start()
  await nack(nackedCount)
  const [urgent] = inOrder()
  const { batches } = partition.stores
  const damaged = (bytes: Uint8Array): Uint8Array => {
    const copy = Buffer.from(bytes)
    const at = copy.indexOf(valueAt(urgent!))
    if (at !== -1) copy[at + 100]! ^= 1
    return copy
  }
  partition.stores = {
    ...partition.stores,
    batches: {
      ...batches,
      read: async (...page) => (await batches.read(...page)).map(damaged),
      readSpans: async (...spans) =>
        new Map(Array.from(await batches.readSpans(...spans), ([offset, read]) => [offset, damaged(read)])),
    },
  }
  watchReads()
  await expect(complete(10)).rejects.toMatchObject({ code: 'STORAGE_FAILED' })

  partition.stores = { ...partition.stores, batches }
  expect(await completeMany(100)).toEqual(inOrder().slice(0, 100))
})

test('a job that compaction removes after it was read ahead is not delivered', async () => {
  await start()
  const order = inOrder()
  await completeMany(500)
  const removed = order[510]!
  const leader = partition.replica.leader()
  expect(JobWindow.find(leader, 1)?.excerptWith(removed)).toBeDefined()
  const from = removed - (removed % 100)
  const [batch] = await partition.stores.batches.read(2, from, 0)
  const kept = offsetsIn(batch!, from, from + 100).filter((offset) => offset !== removed)
  await leader.compact(sliceBatch(batch!, from, 100, kept))
  await partition.flushed()
  expect(await completeMany(2499)).toEqual(order.slice(500).filter((offset) => offset !== removed))
})

test('a job that is deleted after it was read ahead is not delivered', async () => {
  await start()
  const order = inOrder()
  await completeMany(500)
  const erased = order[510]!
  expect(JobWindow.find(partition.replica.leader(), 1)?.excerptWith(erased)).toBeDefined()
  partition.replica.changed({ ...partition.replica.info, erased: [erased] })
  expect(await completeMany(100)).toEqual(order.slice(500, 601).filter((offset) => offset !== erased))
})

test('a window has no job that the filter rejects, although a takeover can leave one in the lists', async () => {
  await start({ jobs: 1000 })
  const reader = new FilteredReader(partition.reader, new FilterMatcher(toFilterJson({ key: 'even' })))
  const window = new JobWindow(partition.replica.leader(), reader, 1)
  const next = inOrder().slice(0, 100)
  await window.read(next[0]!, next.length)
  const held = next
    .flatMap((offset) => window.excerptWith(offset) ?? [])
    .flatMap((excerpt) => decodeRecords(excerpt))
  expect(new Set(held.map(({ offset }) => offset))).toEqual(
    new Set(next.filter((offset) => offset % 2 === 0)),
  )
})

test('the windows of all groups stay within their memory', async () => {
  await start({ jobs: 600, perBatch: 10, bytes: 100_000 })
  const consumerIds = [1, 2, 3]
  let peakBytes = 0
  for (const consumerId of consumerIds) {
    await partition.fileAhead(consumerId)
    await completeMany(150, consumerId)
    const windows = consumerIds.map((id) => JobWindow.find(partition.replica.leader(), id))
    const excerpts = new Set(
      windows.flatMap((window) => inOrder().map((offset) => window?.excerptWith(offset))),
    )
    peakBytes = Math.max(
      peakBytes,
      [...excerpts].reduce((sum, excerpt) => sum + (excerpt?.length ?? 0), 0),
    )
  }
  expect(peakBytes).toBeGreaterThan(PRIORITY_READ_AHEAD_BYTES_MAX / 4)
  expect(peakBytes).toBeLessThanOrEqual(PRIORITY_READ_AHEAD_BYTES_MAX)
})
