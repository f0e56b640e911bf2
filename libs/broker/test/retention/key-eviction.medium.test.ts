import { afterEach, describe, expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation/testing'
import { pino } from 'pino'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'
import { KeyEviction } from '../../src/retention/key-eviction.js'
import { type EvictionRequest, PartitionEviction } from '../../src/retention/partition-eviction.js'
import { ACK, JobQueue } from '../jobs/job-queue.js'
import { SingleReplica } from '../single-replica.js'

async function fail(queue: JobQueue): Promise<void> {
  await queue.settle({ kind: 'reject', error: 'invalid', stack: '' }, await queue.lease())
  await queue.settle(ACK, await queue.leaseDead())
}

describe('a partition', () => {
  let partition: SingleReplica
  afterEach(() => partition.destroy())

  const offsets = (): number[] => Array.from(partition.replica.heldKeys.all(), ({ offset }) => offset)

  test('evicts free keys, then those of the oldest completed jobs, and then those of the oldest failed jobs', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('------', [], true)
    await fail(queue)
    await fail(queue)
    await queue.settle(ACK, await queue.lease())
    await queue.complete(await queue.lease(), 'result')
    await queue.cancel(5)
    expect(await queue.states()).toBe('failed failed completed completed waiting cancelled')
    // The new leader has to read the outcomes from the database.
    await queue.restart()

    const eviction = new PartitionEviction(partition.replica.leader())
    const left = []
    for (const [sizeMax, upTo] of [
      [5, 'failed'],
      [0, 'free'],
      [4, 'failed'],
      [0, 'completed'],
      [2, 'failed'],
      [0, 'failed'],
    ] as const) {
      expect(await eviction.run({ sizeMax, upTo })).toBe(offsets().length)
      left.push(offsets().join(''))
    }
    expect(left).toEqual(['01234', '01234', '0134', '014', '14', '4'])
  })

  test('evicts the key of a job that has completed since an eviction passed it, before that of a failed job', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('---', [], true)
    await fail(queue)
    const slow = await queue.lease()
    await queue.settle(ACK, await queue.lease())
    const eviction = new PartitionEviction(partition.replica.leader())

    await eviction.run({ sizeMax: 2, upTo: 'failed' })
    await queue.settle(ACK, slow)
    await eviction.run({ sizeMax: 1, upTo: 'failed' })

    expect(offsets()).toEqual([0])
  })

  test('evicts the key of a completed job right after an eviction that found none', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('-', [], true)
    const eviction = new PartitionEviction(partition.replica.leader())
    expect(await eviction.run({ sizeMax: 0, upTo: 'failed' })).toBe(1)

    await queue.settle(ACK, await queue.lease())

    expect(await eviction.run({ sizeMax: 0, upTo: 'completed' })).toBe(0)
  })

  test('ranks a job that has run again by its latest ending, also once that is only in the database', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('---', [], true)
    await fail(queue)
    await fail(queue)
    await queue.restart()
    const eviction = () => new PartitionEviction(partition.replica.leader())
    expect(await eviction().run({ sizeMax: 0, upTo: 'completed' })).toBe(3)

    await queue.retry(1)
    await queue.complete(await queue.lease(), 'result')
    await fail(queue)
    await queue.store()
    await eviction().run({ sizeMax: 2, upTo: 'failed' })

    expect(offsets()).toEqual([0, 2])
  })

  test('does not report a lack of completed jobs because keys were added during the eviction', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('---', [], true)
    await queue.settle(ACK, await queue.lease(3))

    const evicting = new PartitionEviction(partition.replica.leader()).run({ sizeMax: 2, upTo: 'completed' })
    await queue.publish('-', [], true)

    expect([await evicting, offsets()]).toEqual([2, [1, 2, 3]])
  })

  test('sweeps less often the more keys of finished jobs it keeps', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    const complete = async (count: number): Promise<void> => {
      await queue.publish('-'.repeat(count), [], true)
      await queue.settle(ACK, await queue.lease(count))
    }
    for (let i = 0; i < 4; i++) {
      await complete(5000)
      // The partition rejects publishes while too much is waiting for a flush.
      await queue.store()
    }
    const hasSwept = []
    for (let round = 0; round < 4; round++) {
      await complete(1)
      const sweep = partition.replica.leader().holds.sweep()
      hasSwept.push(sweep.next().done === false)
      runAtOnce(sweep)
    }
    expect(hasSwept).toEqual([true, false, true, false])
  })
})

describe('a broker at its limit', () => {
  const TIERS = ['free', 'completed', 'failed', 'unfinished'] as const
  type Keys = Partial<Record<(typeof TIERS)[number], number>> & { readonly isDown?: true }

  /** The broker only follows these partitions. Their leaders evict as `PartitionEviction` does. */
  async function makeRoom(partitions: readonly Keys[]): Promise<boolean> {
    const sizeOf = (keys: Keys): number => TIERS.reduce((sum, tier) => sum + (keys[tier] ?? 0), 0)
    const replicas = partitions.map((keys, groupId) => ({
      info: { groupId },
      isLeading: false,
      clock: { monotonic: () => 0 },
      get heldKeys() {
        return { size: sizeOf(keys) }
      },
    })) as unknown as readonly PartitionReplica[]
    const evictHeldKeys = (groupId: number, { sizeMax, upTo }: EvictionRequest): Promise<number> => {
      const keys = partitions[groupId]!
      if (keys.isDown === true) return Promise.reject(new BrokerError('TIMEOUT', 'no leader'))
      for (const tier of TIERS.slice(0, TIERS.indexOf(upTo) + 1))
        if (keys[tier] !== undefined) keys[tier] -= Math.min(Math.max(sizeOf(keys) - sizeMax, 0), keys[tier])
      return Promise.resolve(sizeOf(keys))
    }
    return new KeyEviction({
      replicas: { get: (groupId) => replicas[groupId], all: () => replicas.values() },
      client: { evictHeldKeys },
      logger: pino({ level: 'silent' }),
    }).makeRoom(0, 1, 'broker')
  }

  test.each<[string, Keys[], Keys[]]>([
    [
      'evicts from the largest partitions',
      [{ completed: 10 }, { completed: 500_000 }, { completed: 499_990 }],
      [{ completed: 10 }, { completed: 474_995 }, { completed: 474_995 }],
    ],
    [
      'evicts failed jobs last, whichever partition has them',
      [{ free: 10_000 }, { completed: 30_000 }, { failed: 960_000 }],
      [{ free: 0 }, { completed: 0 }, { failed: 950_000 }],
    ],
    [
      'passes over unfinished jobs, and a partition without a leader',
      [{ completed: 100_000 }, { unfinished: 450_000 }, { completed: 450_000, isDown: true }],
      [{ completed: 50_000 }, { unfinished: 450_000 }, { completed: 450_000, isDown: true }],
    ],
  ])('%s', async (_name, partitions, expected) => {
    expect(await makeRoom(partitions)).toBe(true)
    expect(partitions).toEqual(expected)
  })

  test('evicts no failed job while a partition without a leader may have completed ones', async () => {
    const partitions: Keys[] = [{ failed: 500_000 }, { completed: 500_000, isDown: true }]
    expect(await makeRoom(partitions)).toBe(false)
    expect(partitions[0]).toEqual({ failed: 500_000 })
  })

  test('has no room if all jobs are unfinished', async () => {
    expect(await makeRoom([{ unfinished: 1_000_000 }])).toBe(false)
  })
})
