import { expect, test } from '@jest/globals'
import { LeaderCounts } from '../src/partition/leader-counts.js'
import { countLeased } from '../src/partition/leased-count.js'
import { requestId } from './single-replica.js'

test('a thousand topics have numbers of their own, and the others share theirs', () => {
  const counts = new LeaderCounts()
  for (let i = 0; i < 1005; i++) counts.of(`topic-${i}`).publishedMessages += 2
  counts.of('topic-3').publishedMessages++
  expect(counts.topics.size).toBe(1000)
  expect(counts.topics.get('topic-3')?.publishedMessages).toBe(3)
  expect(counts.others.publishedMessages).toBe(10)
})

test('a topic that is deleted makes room for another', () => {
  const counts = new LeaderCounts()
  for (let i = 0; i < 1000; i++) counts.of(`topic-${i}`)
  counts.retain((topic) => topic !== 'topic-7')
  counts.of('new').publishedMessages = 1
  expect(counts.topics.has('topic-7')).toBe(false)
  expect(counts.topics.get('new')?.publishedMessages).toBe(1)
})

test('a reader has what is under lease: not what it gave back, and not what came free again', () => {
  const lease = { deliveries: 1, deliveredAt: [] }
  const grants = [
    { requestId: requestId(1), from: 0, to: 5, holder: 1, lease: { ...lease, until: 200 } },
    { requestId: requestId(2), from: 5, to: 6, lease: { ...lease, until: 200 } },
    { requestId: requestId(3), from: 6, to: 9, holder: 1, lease: { ...lease, until: 90 } },
    { requestId: requestId(4), from: 9, to: 12, holder: 1 },
  ]
  expect(countLeased({ consumerId: 1, cursor: 12, grants }, 100)).toBe(5)
  expect(countLeased(undefined, 100)).toBe(0)
})
