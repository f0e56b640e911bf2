import { expect, test } from '@jest/globals'
import { MetadataState, type PartitionInfo } from '@sluice/metadata'
import { DEDUP_KEYS_PER_PARTITION_MAX, DedupKeys, HeldKeys } from '@sluice/partition'
import { DedupKeyPolicy, TICKETS_PER_BROKER_MAX } from '../../src/replica/dedup-key-policy.js'

const WINDOW_MS = 1000
const metadata = () => new MetadataState()

/** A replica with two keys that were appended at time 0. */
function replicaOf(topic: string, from = 0): Parameters<DedupKeyPolicy['removeExpired']>[0] {
  const dedupKeys = new DedupKeys()
  const entries = ['a', 'b'].map((digit, first) => {
    const id = digit.repeat(32)
    return { id, keyHash: id, at: 0, first, count: 1 }
  })
  dedupKeys.add(entries, 0, 0)
  const consumers = { unread: () => ({ position: from, from, until: Infinity, skipped: 0 }) }
  return {
    info: { topic, name: `${topic}.1` } as PartitionInfo,
    dedupKeys,
    heldKeys: new HeldKeys(),
    consumers,
  }
}

test('a full partition rejects new keys until old ones expire, and evicts none', () => {
  const replica = replicaOf('t')
  const policy = new DedupKeyPolicy({ windowMsOf: () => WINDOW_MS, metadata, replicas: () => [replica] })
  expect(() => policy.checkRoom(replica, DEDUP_KEYS_PER_PARTITION_MAX - 1, WINDOW_MS - 1)).toThrow(
    't.1 has reached its limit of 1000000 dedup keys',
  )
  expect(replica.dedupKeys.size).toBe(2)
  policy.checkRoom(replica, DEDUP_KEYS_PER_PARTITION_MAX, WINDOW_MS)
  expect(replica.dedupKeys.size).toBe(0)
})

test('the keys of all replicas count against the bound of the broker', () => {
  const replicas = [replicaOf('t'), replicaOf('u')]
  const policy = new DedupKeyPolicy({ windowMsOf: () => WINDOW_MS, metadata, replicas: () => replicas }, 5)
  policy.checkRoom(replicas[0]!, 1, 0)
  expect(() => policy.checkRoom(replicas[0]!, 2, 0)).toThrow(
    'the broker that leads t.1 has reached its limit',
  )
})

test('keys do not expire while the broker does not know their topic', () => {
  const replicas = [replicaOf('known'), replicaOf('unknown')]
  const windowMsOf = (topic: string): number | undefined => (topic === 'known' ? WINDOW_MS : undefined)
  const policy = new DedupKeyPolicy({ windowMsOf, metadata, replicas: () => replicas })
  for (const replica of replicas) policy.removeExpired(replica, 3_600_000)
  expect(replicas.map(({ dedupKeys }) => dedupKeys.size)).toEqual([0, 2])
})

test('an expired key still locates its unfinished job, but rejects no duplicate', () => {
  const replica = replicaOf('t', 1)
  const state = {
    consumersOf: () => [1],
    consumer: () => ({ ack: 'each', groupName: 'workers' }),
  } as unknown as MetadataState
  const policy = new DedupKeyPolicy({
    windowMsOf: () => WINDOW_MS,
    metadata: () => state,
    replicas: () => [replica],
  })
  policy.removeExpired(replica, 3_600_000)
  expect(['a', 'b'].map((digit) => replica.dedupKeys.locate(digit.repeat(32))?.offset)).toEqual([
    undefined,
    1,
  ])
  expect(replica.dedupKeys.find('b'.repeat(32), -1)).toBeUndefined()
})

test('a partition evicts its share of the tickets above the limit of the broker, and the rest expire', () => {
  const replica = replicaOf('t')
  const { tickets } = replica.heldKeys
  const count = TICKETS_PER_BROKER_MAX / 100
  for (let n = 0; n < count; n++)
    tickets.add({ hash: `t${n}`, ticketOf: 'a'.repeat(32), offset: 0, at: 0, appendedAt: 0 })
  const replicas = Array.from({ length: 200 }, () => replica)
  const policy = new DedupKeyPolicy({ windowMsOf: () => WINDOW_MS, metadata, replicas: () => replicas })
  const sizes = [0, 120_000, 180_000].map((now) => {
    policy.removeExpired(replica, now)
    return tickets.size
  })
  expect(sizes).toEqual([count / 2, count / 2, 0])
})
