import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { JobCounts } from '@sluice/contracts'
import type { LeaseOrder } from '@sluice/domain'
import { runAtOnce, SeededRandom, systemClock } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import { BatchCompactor } from '@sluice/partition'
import { SparseDeletion } from '../../src/retention/sparse-deletion.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, countsOf, type Held, JobQueue, LEASE_MS } from './job-queue.js'

const STATES = ['waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled'] as const
const REJECT = { kind: 'reject', error: 'broken', stack: '' } as const

let partition: SingleReplica
let queue: JobQueue
beforeEach(async () => {
  partition = await SingleReplica.start()
  queue = new JobQueue(partition)
})
afterEach(async () => {
  jest.restoreAllMocks()
  await partition.destroy()
})

async function countListed(state: keyof JobCounts): Promise<number> {
  let count = 0
  for (let from: number | undefined = 0; from !== undefined;) {
    const page = await partition.jobs().list({ consumerId: 1, states: [state], from, limit: 1000 })
    count += page.jobs.length
    from = page.next
  }
  return count
}

/** A busy machine can need more than one request's wait to build the index. */
async function exactCounts(): Promise<JobCounts> {
  for (let attempt = 1; ; attempt++) {
    const counts = await queue.counts()
    if (attempt === 10 || STATES.every((state) => counts[state].accuracy === 'exact')) return counts
  }
}

async function expectExact(): Promise<JobCounts> {
  const counts = await exactCounts()
  expect(counts).toEqual(countsOf(await queue.statuses()))
  return counts
}

/** Deletes the messages before `end` but some, as work-queue retention and compaction do. */
async function deleteAround(kept: Iterable<number>, end: number): Promise<void> {
  await queue.store()
  const readBatches = partition.stores.batches.read.bind(partition.stores.batches)
  const deletion = new SparseDeletion(partition.replica.leader(), readBatches)
  await deletion.run(new Set(kept), () => end, new AbortController().signal)
  await partition.flushed()
}

async function fail(held: readonly Held[], ending: typeof ACK | { kind: 'park' } = ACK): Promise<void> {
  await queue.settle(REJECT, held)
  for (let dead = await queue.leaseDead(); dead.length > 0; dead = await queue.leaseDead())
    await queue.settle(ending, dead)
}

/** Returns random requests, which change many jobs at once, and also delete the messages of unfinished ones. */
function randomSteps(random: SeededRandom): readonly (() => unknown)[] {
  let held: Held[] = []
  const anyOffset = (): number => random.below(partition.replica.nextOffset)
  const some = (): Held[] => {
    const [share, all] = [1 + random.below(4), held]
    held = all.filter(() => random.below(share) > 0)
    return all.filter((one) => !held.includes(one))
  }
  const offsetsIn = async (state: string): Promise<number[]> =>
    (await queue.statuses()).flatMap((job) =>
      job.state === state && random.below(3) === 0 ? job.offset : [],
    )
  const publish = () =>
    queue.publish(
      Array.from({ length: 1 + random.below(90) }, () => String.fromCodePoint(65 + random.below(40))).join(
        '',
      ),
      Array.from({ length: random.below(2) * 90 }, () => ({ priority: random.below(3) })),
    )
  const lease = async () => {
    const leased = await queue.lease(1 + random.below(80))
    held.push(...leased.filter(({ isDead }) => !isDead))
    await queue.settle(
      ACK,
      leased.filter(({ isDead }) => isDead),
    )
  }
  const deleteSome = () => {
    const [end, share] = [anyOffset(), 1 + random.below(40)]
    const kept = Array.from({ length: end }, (_, offset) => offset).filter(
      () => (random.below(share) === 0) === (share % 2 === 0),
    )
    return deleteAround(kept, Math.min(end, random.below(4) > 0 ? queue.firstUnfinished : end))
  }
  return [
    publish,
    publish,
    ...Array.from({ length: 5 }, () => lease),
    deleteSome,
    ...[1, 2].flatMap(() => [() => queue.settle(ACK, some()), () => queue.complete(some(), '1')]),
    () => queue.settle({ ...ACK, discardsCompleted: true }, random.below(2) === 0 ? some() : held.splice(0)),
    async () => {
      const jobs = (await offsetsIn('completed')).map((offset) => queue.job(offset))
      await partition.jobs().discardCompleted({ consumerId: 1, jobs })
    },
    () => fail(some()),
    () => fail(some().slice(0, 1), { kind: 'park' }),
    () => queue.settle({ kind: 'nack', afterMs: random.below(3) * LEASE_MS, error: 'busy' }, some()),
    () => queue.settle({ kind: 'postpone', afterMs: LEASE_MS }, some()),
    () => queue.settle(REJECT, some()),
    () => Promise.all(Array.from({ length: 9 }, () => queue.cancel(anyOffset()))),
    async () => Promise.all((await offsetsIn('failed')).map((offset) => queue.retry(offset))),
    async () => queue.resolve(random.below(2) === 0 ? 'discard' : 'drop', ...(await offsetsIn('failed'))),
    () => partition.clock.advance(LEASE_MS),
    () => queue.enforceRetention({ retentionMs: (1 + random.below(4)) * LEASE_MS }),
    () => queue.store(),
    () =>
      [
        () => queue.restart(),
        () => queue.seek(Math.max(anyOffset(), partition.replica.logStart), random.below(2) === 0),
        () => partition.replica.leader().trim(random.below(anyOffset() + 1)),
      ][random.below(3)]!(),
  ]
}

const RUNS: readonly (readonly [LeaseOrder, seed: number])[] = [
  ['any', 0],
  ['key', 1],
  ['fair', 2],
]

test.each(RUNS)('in order %s with seed %i, counts equal the statuses and the lists', async (order, seed) => {
  queue = new JobQueue(partition, order)
  const random = new SeededRandom(seed)
  const steps = randomSteps(random)
  await steps[0]!()
  for (let step = 1; step <= 200; step++) {
    await steps[random.below(steps.length)]!()
    if (random.below(3) > 0) await expectExact()
  }
  const counts = await expectExact()
  for (const state of STATES) expect([state, await countListed(state)]).toEqual([state, counts[state].count])
})

test('a new leader indexes the outcomes and the gaps in PostgreSQL without reading a result or a message', async () => {
  await partition.usePostgres()
  await queue.publish('-'.repeat(3000))
  await queue.publish('-'.repeat(100))
  await queue.complete(await queue.lease(1), JSON.stringify('x'.repeat(20_000)))
  await queue.complete(await queue.lease(1500), JSON.stringify('a,1,2]\n\0\\u'))
  await queue.settle(ACK, await queue.lease(299))
  await fail(await queue.lease(1100))
  partition.clock.advance(2 * LEASE_MS)
  await queue.complete(await queue.lease(100), '1')
  // The line of an expired job ends with a text.
  const lastError = 'a,1,2"]\0\\u'
  await queue.resolve('drop', 1800, 1801)
  for (const offset of [1800, 1801]) {
    const { timestamp } = queue.job(offset)
    const failure = {
      offset,
      timestamp,
      at: partition.replica.appendTime,
      attempts: 1,
      startedAt: 0,
      text: '',
    }
    await partition.replica
      .leader()
      .updateConsumer({ kind: 'restore-failure', consumerId: 1, ...failure, lastError })
  }
  await deleteAround([0, 1600, 1601, 2000, 2999], 3000)
  await queue.restart()
  const [outcomes, batches] = [
    jest.spyOn(partition.stores.outcomes, 'read'),
    jest.spyOn(partition.stores.batches, 'read'),
  ]
  expect(await exactCounts()).toMatchObject({
    waiting: { count: 100 },
    completed: { count: 1603 },
    failed: { count: 1100 },
  })
  const pages = await Promise.all(outcomes.mock.results.map(({ value }) => value as Promise<object>))
  expect(JSON.stringify(pages)).not.toMatch(/xxx|a,1,2|broken/)
  expect(batches).not.toHaveBeenCalled()
  // The stored sequence numbers decide which outcomes expire.
  outcomes.mockClear()
  await queue.enforceRetention({ retentionMs: LEASE_MS })
  expect(await queue.counts()).toMatchObject({ completed: { count: 100 }, failed: { count: 2 } })
  expect(outcomes).not.toHaveBeenCalled()
  await expectExact()
})

test('the gaps of large batches are read from PostgreSQL in several pages', async () => {
  await partition.usePostgres()
  for (let i = 0; i < 3; i++) await queue.publish('-'.repeat(24_000))
  await partition.flushed()
  expect((await exactCounts()).waiting.count).toBe(72_000)
  const random = new SeededRandom(1)
  const deleted = new Set(Array.from({ length: 9000 }, () => random.below(72_000)))
  for (const bytes of await partition.stores.batches.read(partition.info.groupId, 0, 2 ** 30)) {
    const compactor = new BatchCompactor({ offsetOf: () => undefined })
    runAtOnce(compactor.add(bytes, { only: { has: (offset) => !deleted.has(offset) } }))
    await partition.replica.leader().compact(compactor.finish()!)
  }
  await queue.restart()
  await partition.flushed()
  const pages = jest.spyOn(partition.stores.batches, 'sparseBatches')
  expect((await exactCounts()).waiting).toEqual({ count: 72_000 - deleted.size, accuracy: 'exact' })
  expect(pages.mock.calls.length).toBeGreaterThan(1)
})

test('erased messages are not counted', async () => {
  await queue.publish('-'.repeat(100))
  await queue.settle(ACK, await queue.lease(40))
  for (const offsets of [
    [3, 50],
    [4, 99],
  ]) {
    const { info } = partition.replica
    partition.replica.changed({ ...info, erasedRuns: erasedOf(info).with(offsets).runs })
    await expectExact()
  }
  expect(await queue.counts()).toMatchObject({ waiting: { count: 58 }, completed: { count: 38 } })
})

test('a job whose result a seek has kept is counted once while it is replayed', async () => {
  await queue.publish('abcd')
  await queue.complete(await queue.lease(4), '1')
  const seek = {
    kind: 'set',
    consumerId: 1,
    requestId: 'f'.repeat(32),
    offset: 0,
    forwardOnly: false,
  } as const
  await partition.replica.leader().updateConsumer({ ...seek, gaps: [[0, 4]] })
  await expectExact()
  await queue.complete((await queue.lease(2)).slice(1), '2')
  expect(await expectExact()).toMatchObject({ active: { count: 1 }, completed: { count: 1 } })
})

test('while the database is slow, counts are lower bounds, and the indexing continues without a request', async () => {
  await queue.publish('-'.repeat(30))
  await queue.settle(ACK, await queue.lease(10))
  await fail(await queue.lease(10))
  await queue.store()
  const { outcomes } = partition.stores
  const [read, released] = [outcomes.read.bind(outcomes), Promise.withResolvers()]
  const reads = jest
    .spyOn(outcomes, 'read')
    .mockImplementation((query) => released.promise.then(() => read(query)))
  const inexact = { count: 0, accuracy: 'at_least' }
  for (const counts of await Promise.all([queue.counts(), queue.counts()]))
    expect(counts).toMatchObject({
      waiting: { count: 10, accuracy: 'exact' },
      completed: inexact,
      failed: inexact,
    })
  released.resolve(undefined)
  expect(await queue.counts()).toMatchObject({ completed: { count: 10 }, failed: { count: 10 } })
  expect(reads).toHaveBeenCalledTimes(1)
})

test('a count fails with the database, and the next one is exact', async () => {
  await queue.publish('-'.repeat(9))
  await fail(await queue.lease(3))
  await deleteAround([1], 9)
  jest.spyOn(partition.stores.batches, 'sparseBatches').mockRejectedValueOnce(new Error('down'))
  await expect(queue.counts()).rejects.toThrow('down')
  expect(await expectExact()).toMatchObject({ waiting: { count: 0 }, failed: { count: 3 } })
})

test('an index that no count uses is dropped, and built again', async () => {
  await queue.publish('-'.repeat(9))
  const intervals = jest.spyOn(systemClock, 'setInterval')
  await fail(await queue.lease(3))
  await expectExact()
  const [sweep] = intervals.mock.calls.at(-1)!
  const index = partition.replica.leader().countIndex
  sweep()
  expect(index.isClosed).toBe(false)
  sweep()
  expect(index.isClosed).toBe(true)
  await fail(await queue.lease(3))
  await queue.store()
  expect(await expectExact()).toMatchObject({ failed: { count: 6 } })
})
