import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { compareRanks, type FinishRank } from '@sluice/domain'
import { nextTurn, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RANKS_MAX } from '../../src/jobs/finish-ranking.js'
import { SingleReplica } from '../single-replica.js'
import { JobQueue } from './job-queue.js'

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start()
})
afterEach(async () => {
  jest.restoreAllMocks()
  await partition.destroy()
})

test.each([
  [RANKS_MAX + 2000, false, false],
  [RANKS_MAX + 2000, true, false],
  [300, false, true],
])(
  '%i scattered finishes are ranked with bounded requests, also across a restart (reversed: %s, resident: %s)',
  async (count, isReversed, isResident) => {
    const queue = new JobQueue(partition)
    if (isResident) queue.keepOutcomesResident()
    await queue.publish('abc'.repeat(count / 3))
    const expected: FinishRank[] = []
    for (const key of 'bca') {
      partition.clock.advance(2000)
      const first = 'abc'.indexOf(key)
      if (!isResident) await cancelKey(key)
      else await Promise.all(Array.from({ length: count / 3 }, (_, i) => queue.cancel(first + 3 * i)))
      const { finishedAt } = await queue.status(first)
      for (let offset = first; offset < count; offset += 3) expected.push([finishedAt!, offset])
    }
    await queue.store()

    const workDivisor = isResident ? 500 : 25
    const request = {
      consumerId: 1,
      states: ['cancelled'],
      listId: 1,
      limit: 700,
      workDivisor,
      isReversed,
    } as const
    const pages: (readonly FinishRank[])[] = []
    let before: FinishRank = [isReversed ? 0 : Number.MAX_SAFE_INTEGER, 0]
    while (pages.length < 100) {
      const { ranks, next } = await partition.jobs().rank({ ...request, before })
      if (pages.push(ranks) === 2) await queue.restart()
      if (next === undefined) break
      if (compareRanks(before, next, isReversed) < 0) before = next
    }
    expect(pages[0]).toEqual([])
    expect(pages.flat()).toEqual(expected.sort((a, b) => compareRanks(a, b, isReversed)))
  },
)

test('the first response has a page from either end, although one job finished early and one late', async () => {
  const queue = new JobQueue(partition)
  const keys = 'bcdefghi'.split('')
  await queue.publish('a')
  for (const key of keys) await queue.publish(key.repeat(2000))
  await queue.publish('z')
  for (const key of ['z', ...keys, 'a']) {
    // The first and the last job share a segment with their neighbours in time.
    partition.clock.advance(key === 'b' || key === 'a' ? 1 : 2000)
    await cancelKey(key)
  }
  await queue.store()
  await queue.restart()
  let listId = 0
  const offsetsFrom = async (time: number, isReversed: boolean): Promise<number[]> => {
    const request = {
      ...LIST,
      before: [time, 0],
      isReversed,
      limit: 3,
      listId: listId++,
      workDivisor: 3,
    } as const
    return (await partition.jobs().rank(request)).ranks.map(([, offset]) => offset)
  }
  // A ranking waits only briefly for the leader's index, so the first lists may lack it.
  await eventually(
    async () => expect(await offsetsFrom(Number.MAX_SAFE_INTEGER, false)).toEqual([0, 16_000, 15_999]),
    30_000,
  )
  expect(await offsetsFrom(0, true)).toEqual([16_001, 1, 2])
})

const LIST = { consumerId: 1, states: ['cancelled'], limit: 1, before: [Number.MAX_SAFE_INTEGER, 0] } as const

async function cancelJobs(count: number): Promise<void> {
  await new JobQueue(partition).publish('a'.repeat(count))
  await cancelKey('a')
}

async function cancelKey(key: string): Promise<void> {
  for (let from: number | undefined = 0; from !== undefined;)
    ({ next: from } = await partition.jobs().cancelKey({ consumerId: 1, key, from }))
}

test('a list beyond the limit is rejected until another is idle, and stalls no other', async () => {
  await cancelJobs(200)
  const now = systemClock.monotonic()
  const clock = jest.spyOn(systemClock, 'monotonic').mockReturnValue(now)
  const { finishedAt } = await new JobQueue(partition).status(0)
  const rank = (listId: number) =>
    partition.jobs().rank({ ...LIST, before: [finishedAt! + 1, 0], listId, workDivisor: 1000 })
  for (let round = 0; round < 5; round++) {
    for (let listId = 10; listId < 26; listId++) await rank(listId)
    await expect(rank(26)).rejects.toMatchObject({ code: 'OVERLOADED' })
  }
  expect((await rank(10)).ranks).toEqual([[finishedAt, 199]])
  clock.mockReturnValue(now + 6000)
  for (let round = 0; round < 5; round++) await rank(26)
  expect((await rank(26)).ranks).toEqual([[finishedAt, 199]])
})

test.each([
  ['a search', () => partition.jobs().list({ ...LIST, from: 0, text: 'absent' })],
  ['a ranking', () => partition.jobs().rank({ ...LIST, listId: 1, workDivisor: 1 })],
])('%s of jobs in memory yields to the event loop', async (_, request: () => Promise<unknown>) => {
  await cancelJobs(16_000)
  const response = request()
  let turnCount = 0
  while ((await Promise.race([response, nextTurn()])) === undefined) turnCount++
  expect(turnCount).toBeGreaterThan(3)
})
