import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { MessageGaps } from '../../src/counts/message-gaps.js'

const END = 700
const offsetsIn = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

test.each([1, 2, 3, 4, 5])('with seed %i, gaps that are added in any order equal a set', (seed) => {
  const [random, gaps, expected] = [new SeededRandom(seed), new MessageGaps(), new Set<number>()]
  const anyRange = (lengthMax: number): [number, number] => {
    const from = random.below(END)
    return [from, Math.min(from + 1 + random.below(lengthMax), END)]
  }
  for (let step = 0; step < 30; step++) {
    const [from, to] = anyRange(120)
    const share = [0, 2, 9, 10][random.below(4)]!
    const kept = offsetsIn(from, to).filter(() => random.below(10) < share)
    gaps.addBatch(
      from,
      to,
      kept.map((offset) => offset - from),
    )
    for (const offset of offsetsIn(from, to)) if (!kept.includes(offset)) expected.add(offset)
    expect(new Set(offsetsIn(0, END + 64).filter((offset) => gaps.has(offset)))).toEqual(expected)
    expect(gaps.end).toBe(Math.max(-1, ...expected) + 1)
    const range = anyRange(END)
    expect(gaps.count(...range)).toBe(offsetsIn(...range).filter((offset) => expected.has(offset)).length)
  }
})

test('a long gap takes a few runs, and adding it again changes nothing', () => {
  const gaps = new MessageGaps()
  for (let from = 0; from < 2 ** 40; from += 2 ** 30) gaps.addBatch(from, from + 2 ** 30, [7])
  expect(gaps.count(0, Infinity)).toBe(2 ** 40 - 1024)
  gaps.add(0, 2 ** 40 + 5)
  const { version } = gaps
  gaps.add(0, 2 ** 40 + 5)
  expect([gaps.runCount, gaps.version, gaps.count(3, Infinity)]).toEqual([2, version, 2 ** 40 + 2])
})
