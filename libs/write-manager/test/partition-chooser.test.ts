import { describe, expect, test } from '@jest/globals'
import { toGroupId, toTopicName } from '@sluice/domain'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'
import { partitionIndexOfKey } from '../src/produce/partition-hash.js'
import { PartitionChooser, pinnedPartition } from '../src/produce/partition-chooser.js'

const partitions: readonly PartitionInfo[] = [1, 2, 3].map((number) => ({
  groupId: toGroupId(number + 1),
  topic: toTopicName('orders'),
  number,
  name: `orders.${number}`,
  replicas: [],
  bootstrapMembers: [],
  moveId: 0,
  departing: [],
  departed: [],
  createdAt: 0,
}))
const orders: TopicInfo = {
  name: toTopicName('orders'),
  replicationFactor: 1,
  createdAt: 0,
  partitions,
  keyPartitions: 3,
  nextNumber: 4,
  closing: [],
  settings: {},
  trimmed: false,
}
const others = { ...orders, name: toTopicName('others') }
const message = { sizeBytes: 100, now: 1000 }
const idle = { isStalled: () => false, isBusy: () => false }
const allStalled = { ...idle, isStalled: () => true }

describe('PartitionChooser', () => {
  test('unkeyed messages are assigned round-robin within each topic', () => {
    const chooser = new PartitionChooser()
    const turns = Array.from({ length: 4 }, () => chooser.roundRobin(orders, message, idle).number)
    expect(turns).toEqual([1, 2, 3, 1])
    expect(chooser.roundRobin(others, message, idle).number).toBe(1)
  })

  test('messages stick to a busy partition for a limited time', () => {
    const chooser = new PartitionChooser()
    const busy = { ...idle, isBusy: () => true }
    const placesOf = (messages: readonly { readonly now: number; readonly sizeBytes: number }[]) =>
      messages.map((one) => chooser.roundRobin(orders, one, busy).number)
    const times = [0, 10, 20, 30, 45, 60].map((ms) => ({ sizeBytes: 100, now: 1000 + ms }))
    expect(placesOf(times)).toEqual([1, 1, 1, 2, 2, 3])
    const large = Array.from({ length: 4 }, () => ({ sizeBytes: 40_000, now: 2000 }))
    expect(placesOf(large)).toEqual([1, 1, 2, 2])
    expect(placesOf([{ sizeBytes: 100, now: 0 }])).toEqual([3])
  })

  test('a partition that is stalled is left out while others are not', () => {
    const chooser = new PartitionChooser()
    const load = { isStalled: ({ number }: PartitionInfo) => number === 2, isBusy: () => true }
    const later = (i: number) => ({ ...message, now: 1000 + 30 * i })
    const turns = Array.from({ length: 4 }, (_, i) => chooser.roundRobin(orders, later(i), load).number)
    expect(turns).toEqual([1, 3, 1, 3])
    const all = Array.from({ length: 4 }, () => chooser.roundRobin(orders, message, allStalled).number)
    expect(new Set(all).size).toBe(3)
  })

  test('a key goes where Kafka would put it', () => {
    const key = Buffer.from('customer-7')
    const chosen = pinnedPartition(orders, undefined, key)
    expect(chosen).toBe(partitions[partitionIndexOfKey(key, 3)])
  })

  test('a key keeps its partition when partitions are added or closed; other messages use them all', () => {
    const more = [4, 5].map((number) => ({ ...partitions[0]!, number, name: `orders.${number}` }))
    const grown = { ...orders, partitions: [...partitions, ...more], nextNumber: 6 }
    const shrunk = { ...grown, partitions: [...partitions, more[1]!], closing: [5] }
    const chooser = new PartitionChooser()
    for (let i = 0; i < 100; i++) {
      const key = Buffer.from(`customer-${i}`)
      const places = [orders, grown, shrunk].map((topic) => pinnedPartition(topic, undefined, key)!.number)
      expect(new Set(places).size).toBe(1)
    }
    expect(chooser.spreads('orders')).toBe(false)
    const turns = (topic: TopicInfo) =>
      new Set(Array.from({ length: 9 }, () => chooser.roundRobin(topic, message, idle).number))
    expect(turns(grown)).toEqual(new Set([1, 2, 3, 4, 5]))
    expect(turns(shrunk)).toEqual(new Set([1, 2, 3]))
    expect(chooser.spreads('orders')).toBe(true)
    expect(pinnedPartition(shrunk, 3, null)?.number).toBe(3)
    expect(() => pinnedPartition(shrunk, 5, null)).toThrow(
      expect.objectContaining({ code: 'PARTITION_CLOSED', field: 'partition' }),
    )
  })

  test('an explicit partition is used, or rejected if it does not exist', () => {
    expect(pinnedPartition(orders, 3, Buffer.from('k'))?.number).toBe(3)
    expect(() => pinnedPartition(orders, 4, null)).toThrow(
      expect.objectContaining({ code: 'PARTITION_NOT_FOUND', field: 'partition' }),
    )
  })
})
