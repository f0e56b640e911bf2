import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { LeaseRequest, LeaseResponse } from '@sluice/contracts'
import { deadlineHeaders, encodeRecordBatch, jobOptionHeaders, type JobOptions } from '@sluice/domain'
import { LIMITS, requestId, SingleReplica } from '../single-replica.js'

const JOB_BYTES = 100_000
const ONCE = { deliveriesMax: 1 }
const DEFERRING = { hasOthers: true, defersLast: true }

let partition: SingleReplica
let readBytes = 0
let requestCount = 0

beforeEach(async () => {
  partition = await SingleReplica.start({ ...LIMITS, recentBytesMax: 0, unflushedBytesMax: 2 ** 30 })
  const { batches } = partition.stores
  const counted = <Found extends Iterable<Uint8Array>>(found: Found): Found => {
    for (const { length } of found) readBytes += length
    return found
  }
  partition.stores = {
    ...partition.stores,
    batches: {
      ...batches,
      read: async (...page) => counted(await batches.read(...page)),
      async readSpans(...spans) {
        const found = await batches.readSpans(...spans)
        counted(found.values())
        return found
      },
    },
  }
})
afterEach(() => partition.destroy())

/** Stores jobs that each have their own key and batch. */
async function publish(count: number, options: JobOptions & { expiresInMs?: number }): Promise<void> {
  const { replica, clock } = partition
  const headers = [...jobOptionHeaders(options), ...deadlineHeaders(options, clock.now())]
  const produced = Array.from({ length: count }, (_, i) => {
    const key = Buffer.from(`key ${replica.nextOffset + i}`)
    const records = [{ timestamp: clock.now(), key, value: Buffer.alloc(JOB_BYTES), headers }]
    return replica.leader().appends.produce(encodeRecordBatch({ records }))
  })
  await Promise.all(produced)
  await partition.flushed()
}

function lease(fields: Partial<LeaseRequest>): Promise<LeaseResponse> {
  return partition.leases.lease({
    consumerId: 1,
    requestId: requestId(++requestCount),
    attempt: 1,
    messagesMax: 10,
    bytesMax: 10_000_000,
    leaseMs: 60_000,
    deliveriesMax: 5,
    lookupOnly: false,
    skipDeleted: true,
    order: 'any',
    hasOthers: false,
    ...fields,
  })
}

/** Repeats an unfinished search, as a read manager does. A request waits only briefly for priorities to be indexed. */
async function finishSearch(fields: Partial<LeaseRequest>): Promise<LeaseResponse> {
  const response = await lease(fields)
  return response.hasMore === true ? finishSearch(fields) : response
}

/** Returns the first offsets of the parts that a search finds. */
async function search(fields: Partial<LeaseRequest>): Promise<readonly number[]> {
  return (await finishSearch(fields)).parts.map(({ from }) => from)
}

test.each([
  { order: 'any', priority: 0 },
  { order: 'any', priority: 5 },
  { order: 'key', priority: 0 },
  { order: 'fair', priority: 0 },
] as const)(
  'a busy worker skips single-attempt jobs without reading them again, in the order $order with the priority $priority',
  async ({ order, priority }) => {
    partition.terms.set(1, { order, deliveriesMax: 5 } as never)
    await publish(120, { ...ONCE, priority })
    await publish(1, {})
    // In fair order, one request files only a part of the backlog.
    let received: readonly number[] = []
    for (let poll = 0; poll < (order === 'fair' ? 20 : 1) && received.length === 0; poll++)
      received = await search({ order, ...DEFERRING })
    expect(received).toEqual([120])
    await partition.flushed()
    readBytes = 0
    for (let poll = 0; poll < 3; poll++)
      expect(await lease({ order, ...DEFERRING })).toMatchObject({ parts: [], lastWaits: true })
    expect(readBytes).toBeLessThan(10 * JOB_BYTES)
    expect(await search({ order })).toEqual([0])
  },
)

test('one request reads only a part of the large jobs that it must skip', async () => {
  await publish(200, ONCE)
  readBytes = 0
  expect(await lease(DEFERRING)).toMatchObject({ parts: [], lastWaits: true, hasMore: true })
  expect(readBytes).toBeLessThan(120 * JOB_BYTES)
})

test.each([0, 5])('a skipped job of priority %i still expires at its deadline', async (priority) => {
  await publish(3, { ...ONCE, priority, expiresInMs: 5000 })
  expect(await finishSearch(DEFERRING)).toMatchObject({ parts: [], lastWaits: true })
  expect(partition.replica.leader().proposedLeases(1).hasExpiredJobs).toBe(false)
  partition.clock.advance(5001)
  expect(await lease(DEFERRING)).toMatchObject({ lastWaits: false })
  expect(partition.replica.leader().proposedLeases(1).hasExpiredJobs).toBe(true)
})

test('a worker that starts its jobs at once receives those that another has skipped', async () => {
  await publish(3, ONCE)
  expect(await search(DEFERRING)).toEqual([])
  expect(await search({ hasOthers: true, startsAtOnce: true })).toEqual([0])
})
