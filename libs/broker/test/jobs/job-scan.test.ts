import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { JobCounts, ScanJobsRequest } from '@sluice/contracts'
import { encodeRecordBatch } from '@sluice/domain'
import { nextTurn, SeededRandom, systemClock, Task } from '@sluice/foundation'
import { JobMessages } from '../../src/delivery/reading/job-messages.js'
import { EXAMINED_MAX, JobScan } from '../../src/jobs/job-scan.js'
import { OutcomeReads } from '../../src/jobs/outcome-reads.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, JobQueue } from './job-queue.js'

type State = keyof JobCounts
const STATES: readonly State[] = ['waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled']

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start()
})
afterEach(async () => {
  await partition.destroy()
})

const pageOf = (state: State, more: Partial<ScanJobsRequest>) =>
  partition.jobs().list({
    consumerId: 1,
    states: [state],
    from: more.isReversed === true ? Number.MAX_SAFE_INTEGER : 0,
    limit: 3,
    ...more,
  })

async function offsetsOf(state: State, more: Partial<ScanJobsRequest> = {}): Promise<number[]> {
  const offsets: number[] = []
  for (let page = await pageOf(state, more); ; page = await pageOf(state, { ...more, from: page.next })) {
    offsets.push(...page.jobs.map(({ offset }) => offset))
    if (page.next === undefined) return offsets
  }
}

const counts = () => partition.jobs().count({ consumerId: 1, isSparse: false })

async function cancelKey(key: string): Promise<{ cancelled: number; cancelling: number }> {
  const sums = { cancelled: 0, cancelling: 0 }
  for (let from: number | undefined = 0; from !== undefined;) {
    const page = await partition.jobs().cancelKey({ consumerId: 1, key, from })
    sums.cancelled += page.cancelled
    sums.cancelling += page.cancelling
    from = page.next
  }
  return sums
}

test.each([
  ['any', false],
  ['key', false],
  ['fair', false],
  ['fair', true],
] as const)(
  'in order %s, lists and counts agree with the status of each job (resident outcomes: %s)',
  async (order, isResident) => {
    const queue = new JobQueue(partition, order)
    if (isResident) queue.keepOutcomesResident()
    const random = new SeededRandom(3)
    await queue.publish(Array.from({ length: 120 }, () => 'aabcdefghijklmnop-'[random.below(18)]).join(''))
    for (let round = 0; round < 42; round++) {
      const held = await queue.lease()
      if (round % 7 === 0) await queue.cancel(random.below(120))
      if (round % 7 < 2) await queue.settle(ACK, held)
      else if (round % 7 < 4) await queue.complete(held, '1')
      else if (round % 7 === 4) await queue.settle({ kind: 'nack', afterMs: 60_000, error: 'busy' }, held)
      else if (round % 7 === 5) {
        await queue.settle({ kind: 'reject', error: 'broken', stack: '' }, held)
        await queue.settle(ACK, await queue.leaseDead())
      }
    }
    await queue.store()
    for (const logStart of [0, 10]) {
      await partition.replica.leader().trim(logStart)
      const statuses = await queue.statuses()
      const counted = await counts()
      const exact: Partial<Record<State, object>> = {}
      for (const state of STATES) {
        const jobs = statuses.filter((job) => job.state.replace('cancelling', 'active') === state)
        const all = jobs.map(({ offset }) => offset)
        expect([state, all.length > 0]).toEqual([state, true])
        exact[state] = { count: all.length, accuracy: 'exact' }
        expect(await offsetsOf(state)).toEqual(all)
        expect(await offsetsOf(state, { isReversed: true })).toEqual(all.toReversed())
        expect(await offsetsOf(state, { key: 'a' })).toEqual(
          jobs.filter(({ key }) => key === 'a').map(({ offset }) => offset),
        )
      }
      expect(counted).toMatchObject(exact)
    }
  },
)

test('results outlast their messages in the list and in the count', async () => {
  const queue = new JobQueue(partition)
  await queue.publish('-'.repeat(1200))
  await queue.complete(await queue.lease(1200), '1')
  expect((await counts()).completed).toEqual({ count: 1200, accuracy: 'exact' })
  await partition.replica.leader().trim(1200)
  await queue.store()
  expect((await counts()).completed).toEqual({ count: 1200, accuracy: 'exact' })
  expect((await pageOf('completed', { isReversed: true })).jobs).toMatchObject(
    [1199, 1198, 1197].map((offset) => ({ offset, result: '1' })),
  )
})

test('many failures are not counted as completed', async () => {
  const queue = new JobQueue(partition)
  await queue.publish('-'.repeat(1103))
  await queue.settle(ACK, await queue.lease(3))
  await queue.settle({ kind: 'reject', error: 'broken', stack: '' }, await queue.lease(1100))
  for (let i = 0; i < 11; i++) await queue.settle(ACK, await queue.leaseDead())
  expect(await counts()).toMatchObject({
    failed: { count: 1100, accuracy: 'exact' },
    completed: { count: 3, accuracy: 'exact' },
  })
})

test('jobs with only ordinary acks between them share reads of outcomes', async () => {
  const queue = new JobQueue(partition)
  const offsets = Array.from({ length: 60 }, (_, i) => 50 * i)
  await queue.publish('-'.repeat(3000))
  const held = await queue.lease(3000)
  const isWanted = ({ from }: { from: number }): boolean => from % 50 === 0
  const jobs = held.flatMap((range) =>
    Array.from({ length: range.to - range.from }, (_, i) => ({
      ...range,
      from: range.from + i,
      to: range.from + i + 1,
    })),
  )
  await queue.complete(jobs.filter(isWanted), '1')
  await queue.settle(
    ACK,
    jobs.filter((job) => !isWanted(job)),
  )
  await queue.store()
  const reads = new OutcomeReads(partition.replica.leader(), queue.consumerId)
  reads.expect(offsets)
  for (const offset of offsets)
    expect(await reads.withStatus({ offset }, undefined, (statusOf) => statusOf({}).result)).toBe('1')
  expect(reads.loadCount).toBe(3)
})

test('concurrent counts share one read of the stored outcomes', async () => {
  const queue = new JobQueue(partition)
  await queue.publish('---')
  await queue.complete(await queue.lease(3), '1')
  await partition.replica.leader().trim(3)
  await queue.store()
  const read = jest.spyOn(partition.replica.outcomeMemory.store, 'read')
  // On a slow machine, each count would otherwise start in a slice of its own.
  const frozen = jest.spyOn(systemClock, 'monotonic').mockReturnValue(systemClock.monotonic())
  const all = await Promise.all(Array.from({ length: 50 }, counts)).finally(() => frozen.mockRestore())
  expect(new Set(all.map(({ completed }) => completed.count))).toEqual(new Set([3]))
  expect(read.mock.calls.length).toBeLessThan(25)
})

test('concurrent searches share one slice per turn, and an abandoned one ends', async () => {
  const record = { timestamp: 1, key: null, value: Buffer.alloc(1000, 'a'), headers: [] }
  const leader = partition.replica.leader()
  await leader.appends.produce(encodeRecordBatch({ records: Array.from({ length: 500 }, () => record) }))
  let visitedCount = 0
  const search = (signal?: AbortSignal): Promise<number> => {
    const messages = new JobMessages(partition.replica, partition.reader)
    const filter = { consumerId: 1, states: ['waiting'], text: 'a' } as const
    return new JobScan(leader, messages, filter, new Task('search', { signal })).forEach(
      0,
      500,
      () => ++visitedCount > 0,
    )
  }
  const abandoned = new AbortController()
  const searches = Promise.allSettled([
    ...Array.from({ length: 40 }, () => search()),
    search(abandoned.signal),
  ])
  abandoned.abort()
  await nextTurn()
  expect(visitedCount).toBeLessThan(10_000)
  expect((await searches).filter(({ status }) => status === 'rejected')).toHaveLength(1)
  expect(visitedCount).toBe(20_000)
})

test.each(['text', 'search'])(
  'a search by %s can yield within a large message, and reports the state that its job has afterwards',
  async (field) => {
    const queue = new JobQueue(partition)
    const value = Buffer.from(`${'\\"'.repeat(400_000)}M\\u00fcller`)
    const leader = partition.replica.leader()
    await leader.appends.produce(
      encodeRecordBatch({ records: [{ timestamp: 1, key: null, value, headers: [] }] }),
    )
    const task = new Task('search')
    let yieldCount = 0
    jest.spyOn(task, 'isDue').mockReturnValue(true)
    jest.spyOn(task, 'yield').mockImplementation(async () => {
      if (++yieldCount === 40) await queue.lease()
    })
    const filter = { consumerId: 1, states: ['waiting', 'active'], [field]: 'Müller' } as const
    const states: string[] = []
    await new JobScan(leader, new JobMessages(partition.replica, partition.reader), filter, task).forEach(
      0,
      1,
      ({ status }) => states.push(status.state) > 0,
    )
    expect(states).toEqual(['active'])
  },
)

test('a failed job whose message is deleted has no key, and is found only on request', async () => {
  const queue = new JobQueue(partition)
  await queue.publish('aa')
  await queue.settle({ kind: 'reject', error: 'broken', stack: '' }, await queue.lease(2))
  await queue.settle(ACK, await queue.leaseDead())
  await partition.replica.leader().trim(1)
  expect(await offsetsOf('failed', { key: 'a' })).toEqual([1])
  const { jobs } = await pageOf('failed', { key: 'a', includesDeleted: true })
  expect(jobs.map(({ key }) => key)).toEqual([undefined, 'a'])
})

test('a page examines a bounded number of 1,000,000 waiting jobs, also for a key that none has', async () => {
  const record = { timestamp: 1, key: Buffer.from('a'), value: Buffer.from('job'), headers: [] }
  const batch = encodeRecordBatch({ records: Array.from({ length: 10_000 }, () => record) })
  for (let i = 0; i < 100; i++) {
    await partition.replica.leader().appends.produce(Buffer.from(batch))
    if (i % 4 === 3) await partition.flushed()
  }
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its instance
  const { seek } = JobMessages.prototype
  let readCount = 0
  let previous = -1
  // A mock would keep every call. A job is sought again after a yield, which is no further read.
  JobMessages.prototype.seek = function (offset) {
    if (offset !== previous) readCount++
    previous = offset
    return seek.call(this, offset)
  }
  const measure = async (more: Partial<ScanJobsRequest>) => {
    readCount = 0
    const { jobs, next } = await pageOf('waiting', more)
    return { offsets: jobs.map(({ offset }) => offset), hasNext: next !== undefined, readCount }
  }
  try {
    for (const isReversed of [false, true]) {
      const all = await measure({ isReversed })
      expect(all.offsets).toEqual(isReversed ? [999_999, 999_998, 999_997] : [0, 1, 2])
      expect(all.readCount).toBeLessThan(6)
      const none = await measure({ isReversed, key: 'b' })
      expect(none).toMatchObject({ offsets: [], hasNext: true })
      expect(none.readCount).toBeLessThanOrEqual(2 * EXAMINED_MAX + 10)
    }
    readCount = 0
    expect([(await counts()).waiting, readCount]).toEqual([{ count: 1_000_000, accuracy: 'exact' }, 0])
  } finally {
    JobMessages.prototype.seek = seek
  }
})

test.each(['any', 'fair'] as const)(
  'in order %s, the jobs of a key are cancelled with few log entries, and stay cancelled',
  async (order) => {
    const queue = new JobQueue(partition, order)
    await queue.publish('ab')
    for (let i = 0; i < 3; i++) await queue.publish('a'.repeat(4000))
    await queue.publish('b')
    const held = await queue.lease()
    const firstIndex = partition.replica.appliedIndex
    expect(await cancelKey('a')).toEqual({ cancelled: 12_000, cancelling: 1 })
    expect(partition.replica.appliedIndex - firstIndex).toBeLessThan(100)
    expect(await cancelKey('a')).toEqual({ cancelled: 0, cancelling: 1 })
    await queue.settle({ kind: 'nack', afterMs: 0, error: '' }, held)
    await queue.restart()
    expect(await counts()).toMatchObject({
      waiting: { count: 2 },
      cancelled: { count: 12_001 },
      completed: { count: 0 },
    })
    expect([...(await queue.lease(10)), ...(await queue.lease(10))].map(({ from }) => from)).toEqual([
      1, 12_002,
    ])
  },
)
