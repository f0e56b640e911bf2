import { afterEach, describe, expect, test } from '@jest/globals'
import { BrokerError, FEATURE_LEVELS } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation/testing'
import { pino } from 'pino'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'
import { KeyEviction } from '../../src/retention/key-eviction.js'
import { type EvictionRequest, PartitionEviction } from '../../src/retention/partition-eviction.js'
import { ACK, JobQueue } from '../jobs/job-queue.js'
import { SingleReplica } from '../single-replica.js'

describe('a partition', () => {
  let partition: SingleReplica
  afterEach(() => partition.destroy())

  const offsets = (): number[] => Array.from(partition.replica.heldKeys.all(), ({ offset }) => offset)

  test('evicts free keys, then those of the oldest completed jobs, and then those of the oldest failed jobs', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    await queue.publish('------', [], true)
    for (let failedCount = 0; failedCount < 2; failedCount++) {
      await queue.settle({ kind: 'reject', error: 'invalid', stack: '' }, await queue.lease())
      await queue.settle(ACK, await queue.leaseDead())
    }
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

  test('sweeps less often the more keys of finished jobs it keeps', async () => {
    partition = await SingleReplica.start()
    const queue = new JobQueue(partition)
    const complete = async (count: number): Promise<void> => {
      await queue.publish('-'.repeat(count), [], true)
      await queue.settle(ACK, await queue.lease(count))
    }
    for (let i = 0; i < 4; i++) await complete(5000)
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
      featureLevel: FEATURE_LEVELS.keptKeys,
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

  test('has no room if all jobs are unfinished', async () => {
    expect(await makeRoom([{ unfinished: 1_000_000 }])).toBe(false)
  })
})
