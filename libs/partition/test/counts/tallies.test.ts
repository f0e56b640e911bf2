import { expect, test } from '@jest/globals'
import { runAtOnce } from '@sluice/foundation'
import { type Lease, NO_HISTORY, NO_REQUEST } from '../../src/consumer/lease.js'
import { PairTree } from '../../src/consumer/pair-tree.js'
import { MessageGaps } from '../../src/counts/message-gaps.js'
import { talliedLeases, Tallies } from '../../src/counts/tallies.js'

const COUNT = 20_000

test('a tally follows changes, deletions and the clock, and examines only the leases near them', () => {
  const [tree, tallies] = [new PairTree<Lease>(), new Tallies(new MessageGaps())]
  const history = { ...NO_HISTORY, deliveries: 1, requestId: NO_REQUEST, state: 'backing-off' } as const
  for (let from = 0; from < COUNT; from++)
    tree.set(from, 0, { ...history, from, to: from + 1, until: 1000 + from })
  const { tallyOf } = talliedLeases(tree)
  let examinedCount = 0
  const tallied = {
    tree,
    tallyOf: (...given: Parameters<typeof tallyOf>) => {
      examinedCount++
      return tallyOf(...given)
    },
  }
  runAtOnce(tallies.prepare(tallied, 0))
  const sumAt = (now: number, range?: [number, number]): number[] => {
    examinedCount = 0
    const { retrying, due } = tallies.sum(tallied, now, range)
    expect(examinedCount).toBeLessThan(200)
    return [retrying, due]
  }
  expect(sumAt(0)).toEqual([COUNT, 0])
  expect(sumAt(1049)).toEqual([COUNT, 50])
  expect(sumAt(1009)).toEqual([COUNT, 10])
  tree.delete(9000, 0)
  expect(sumAt(1009)).toEqual([COUNT - 1, 10])
  tallies.gaps.add(15_000, 15_020)
  expect(sumAt(1009)).toEqual([COUNT - 21, 10])
  expect(sumAt(1009, [5, 15_010])).toEqual([14_994, 5])
})
