import assert from 'node:assert/strict'
import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { PairTree } from '../src/consumer/pair-tree.js'

const KEYS = 4000
const pairOf = (key: number): [number, number] => [key >> 3, key & 7]

test.each([1, 2, 3, 4])(
  'seed %i: a tree and its copies behave like separate sorted maps as they grow and drain',
  (seed) => {
    const random = new SeededRandom(seed)
    let tree = new PairTree<number>()
    const model = Array.from({ length: KEYS }, (): number | undefined => undefined)
    const between = (from: number, to?: number): number[] =>
      model.slice(from, to).filter((value) => value !== undefined)
    const copies: [PairTree<number>, number[]][] = []
    let step = 0
    for (const setPercent of [90, 3, 60, 0, 100]) {
      // Each stride visits every key: ascending, descending or scattered.
      const stride = [1, KEYS - 1, 1237][random.below(3)]!
      for (let i = 0; i < KEYS; i++, step++) {
        const key = (i * stride) % KEYS
        const value = random.below(100) < setPercent ? step : undefined
        if (value === undefined) assert.equal(tree.delete(...pairOf(key)), model[key] !== undefined)
        else tree.set(...pairOf(key), value)
        model[key] = value
        assert.equal(tree.get(...pairOf(key)), value)
        if (random.below(200) > 0) continue
        const probe = random.below(KEYS)
        const [major] = pairOf(probe)
        assert.equal(tree.atOrAfter(...pairOf(probe)), between(probe)[0])
        assert.equal(tree.before(...pairOf(probe)), between(0, probe).at(-1))
        assert.deepEqual(tree.collect(major, major + 20), between(8 * major, 8 * (major + 20)))
        assert.deepEqual([...tree.values(major)], between(8 * major))
        const both = [tree, tree.clone()]
        tree = both.splice(random.below(2), 1)[0]!
        copies.push([both[0]!, between(0)])
      }
      expect([tree.isEmpty, tree.first, tree.last]).toEqual([
        setPercent === 0,
        between(0)[0],
        between(0).at(-1),
      ])
    }
    for (const [copy, values] of copies) assert.deepEqual([...copy.values()], values)
  },
)
