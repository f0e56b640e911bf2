import { expect, test } from '@jest/globals'
import { groupLogPartitionOf, kafkaLagOf } from '../src/index.js'

test('the partition of a group name never changes', () => {
  const partitions = [0, 1, 2, 3, 4, 5, 6, 7]
  expect(['billing', 'audit', 'Zürich'].map((name) => groupLogPartitionOf(name, partitions))).toEqual([
    4, 1, 4,
  ])
})

test('the lag of an offset outside the partition counts only retained messages', () => {
  expect([-5, 4, 7, 99].map((offset) => kafkaLagOf(offset, { logStart: 5, end: 10 }))).toEqual([5, 5, 3, 0])
})
