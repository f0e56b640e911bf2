import { expect, test } from '@jest/globals'
import type { PartitionStats } from '@sluice/contracts'
import { PartitionRevisions } from '../../src/rpc/partition-revisions.js'

/** Returns partitions with these end offsets, whose Raft group ids are their indexes. */
const ending = (...ends: readonly number[]): PartitionStats[] =>
  ends.map((end, groupId) => ({ groupId, start: 0, end }))

test('each caller receives the partitions that changed or were added since its own revision', () => {
  const revisions = new PartitionRevisions()
  const early = revisions.report(ending(0, 0, 0), undefined).revision
  const late = revisions.report(ending(5, 0, 0), undefined).revision
  const now = ending(5, 0, 7, 0)
  const [first, , third, added] = now
  expect(revisions.report(now, late)).toMatchObject({ isDelta: true, partitions: [third, added] })
  const { revision, partitions } = revisions.report(now, early)
  expect(partitions).toEqual([first, third, added])
  expect(revisions.report(ending(5, 0, 7, 0), revision)).toMatchObject({ isDelta: true, partitions: [] })
})

test('a caller receives the whole list once after a partition was replaced', () => {
  const revisions = new PartitionRevisions()
  const before = revisions.report(ending(0, 0), undefined).revision
  const partitions = [...ending(0), { groupId: 9, start: 0, end: 0 }]
  const { revision, ...report } = revisions.report(partitions, before)
  expect(report).toEqual({ partitions })
  expect(revisions.report([...partitions], revision)).toMatchObject({ isDelta: true, partitions: [] })
})

test('a revision of another process, or a future one, receives the whole list', () => {
  const partitions = ending(0, 0)
  const revisions = new PartitionRevisions()
  const { revision } = revisions.report(partitions, undefined)
  const foreign = new PartitionRevisions().report(partitions, undefined).revision
  for (const since of [foreign, { ...revision!, count: revision!.count + 1 }])
    expect(revisions.report(partitions, since)).toEqual({ partitions, revision })
})
