import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { type Extent, OffsetExtents } from '../src/consumer/offset-extents.js'
import { PairTree } from '../src/consumer/pair-tree.js'

const OFFSETS = 5000

test.each([1, 2, 3])('seed %i: searches agree with a scan while a tree and its copy change', (seed) => {
  const random = new SeededRandom(seed)
  const below = (end: number): number => Math.floor(random.next() * end)
  const extents = new OffsetExtents<Extent>((one) => one)
  const trees = [new PairTree<Extent>(), new PairTree<Extent>()]
  for (let round = 0; round < 200; round++) {
    if (round % 50 === 49) trees[1] = trees[0]!.clone()
    const tree = trees[below(2)]!
    for (let left = below(2) === 0 ? 1 : 100; left > 0; left--) {
      const [from, count] = [below(OFFSETS), 1 + below(20)]
      if (below(3) === 0) tree.delete(from, 0)
      else tree.set(from, 0, { from, to: from + count, count, kinds: below(50) === 0 ? 2 : 1 })
    }
    const from = below(OFFSETS)
    const query = { from, to: from + 1 + below(OFFSETS), kinds: 1 + below(3) }
    const countIn = (one: Extent): number => Math.min(one.to, query.to) - Math.max(one.from, from)
    const inRange = [...tree.values()].filter((one) => countIn(one) > 0)
    expect(Array.from(extents.overlapping(tree, query), (one) => one.from)).toEqual(
      inRange.filter(({ kinds }) => (kinds & query.kinds) !== 0).map((one) => one.from),
    )
    expect(extents.count(tree, query, countIn)).toBe(inRange.reduce((sum, one) => sum + countIn(one), 0))
  }
})

test('a search after one change examines a few leaves of a large tree', () => {
  let examinedCount = 0
  const extents = new OffsetExtents<number>((from) => {
    examinedCount++
    return { from, to: from + 1, count: 1, kinds: from === 7777 ? 2 : 1 }
  })
  const tree = new PairTree<number>()
  for (let offset = 0; offset < 20_000; offset++) tree.set(offset, 0, offset)
  const search = (): number[] => [...extents.overlapping(tree, { from: 0, to: Infinity, kinds: 2 })]
  search()
  tree.delete(15_000, 0)
  examinedCount = 0
  expect(search()).toEqual([7777])
  expect(examinedCount).toBeLessThan(100)
})
