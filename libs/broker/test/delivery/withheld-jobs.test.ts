import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import type { JobOptions, LeaseOrder } from '@sluice/domain'
import { type Held, JobQueue, LEASE_MS } from '../jobs/job-queue.js'
import { LIMITS, SingleReplica } from '../single-replica.js'

const ONCE = { deliveriesMax: 1 }
const BUSY = { hasOthers: true }
const DEFERRING = { hasOthers: true, defersLast: true }

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start(LIMITS)
})
afterEach(() => partition.destroy())

function queueIn(order: LeaseOrder): JobQueue {
  const queue = new JobQueue(partition, order)
  partition.terms.set(queue.consumerId, { order, deliveriesMax: 2 } as never)
  return queue
}

const offsetsOf = async (held: Promise<Held[]>): Promise<number[]> => (await held).map(({ from }) => from)
const repeat = (count: number, options: JobOptions): JobOptions[] => Array<JobOptions>(count).fill(options)

describe('the request after a drain', () => {
  test('receives a stalled job before any number of more urgent ones', async () => {
    const queue = queueIn('any')
    const stalls = { stallsMax: 1 }
    await queue.publish('-')
    await queue.lease(1, stalls)
    partition.clock.advance(LEASE_MS)
    expect(await queue.lease(2, { ...stalls, ...BUSY })).toEqual([])
    await queue.publish('---', repeat(3, { priority: 5 }))
    expect(await offsetsOf(queue.lease(2, stalls))).toEqual([0])
    expect(await offsetsOf(queue.lease(2, stalls))).toEqual([1, 2])
  })

  test.each([0, 1])(
    'receives a single-attempt job of priority %i before more urgent ones',
    async (priority) => {
      const queue = queueIn('any')
      await queue.publish('-', [{ ...ONCE, priority }])
      expect(await queue.lease(2, BUSY)).toEqual([])
      await queue.publish('---', repeat(3, { priority: 5 }))
      expect(await offsetsOf(queue.lease(2))).toEqual([0])
    },
  )

  test('keeps the order of priorities if it can run that job beside others', async () => {
    const queue = queueIn('any')
    await queue.publish('-', [ONCE])
    expect(await queue.lease(1, BUSY)).toEqual([])
    await queue.publish('-', [{ priority: 5 }])
    expect(await offsetsOf(queue.lease(1, { startsAtOnce: true }))).toEqual([1])
  })
})

test('a job that must run alone overtakes no urgent job before its turn has come', async () => {
  const queue = queueIn('any')
  await queue.publish('-')
  await queue.lease(1, { stallsMax: 1 })
  partition.clock.advance(LEASE_MS)
  await queue.publish('---', repeat(3, { priority: 5 }))
  expect(await offsetsOf(queue.lease(2, { stallsMax: 1 }))).toEqual([1, 2])
})

describe('a request that defers single-attempt jobs', () => {
  test.each(['any', 'key', 'fair'] as const)('receives the later jobs in the order %s', async (order) => {
    const queue = queueIn(order)
    await queue.publish('abcde', [ONCE, ONCE, {}, ONCE, {}])
    expect(await offsetsOf(queue.lease(9, DEFERRING))).toEqual([2, 4])
    expect(await queue.states()).toBe('waiting waiting active waiting active')
    const alone = [await queue.lease(9), await queue.lease(9), await queue.lease(9)]
    expect(alone.map((held) => held.map(({ from }) => from))).toEqual([[0], [1], [3]])
  })

  test('receives no later job of their keys in key order', async () => {
    const queue = queueIn('key')
    await queue.publish('aab', [ONCE, {}, {}])
    expect(await offsetsOf(queue.lease(9, DEFERRING))).toEqual([2])
  })

  test('receives less urgent jobs', async () => {
    const queue = queueIn('any')
    await queue.publish('-'.repeat(22), [...repeat(20, { ...ONCE, priority: 5 }), { priority: 1 }, {}])
    expect(await offsetsOf(queue.lease(2, DEFERRING))).toEqual([20, 21])
  })

  test('receives the rest of a range that was filed without being read', async () => {
    const queue = queueIn('any')
    await queue.publish('-'.repeat(2000), [ONCE])
    await queue.publish('-', [{ priority: -1 }])
    expect(await offsetsOf(queue.lease(2, DEFERRING))).toEqual([1, 2])
  })

  test('does not search a whole backlog of them', async () => {
    const queue = queueIn('any')
    await queue.publish('-'.repeat(3000), repeat(3000, ONCE))
    for (let request = 0; request < 3; request++) expect(await queue.lease(10, DEFERRING)).toEqual([])
    expect(partition.replica.leader().proposedLeases(queue.consumerId).cursor).toBeLessThan(1100)
  })
})
