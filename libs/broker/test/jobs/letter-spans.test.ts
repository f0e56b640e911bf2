import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { lettersAt } from '../../src/dead-letters/letter-spans.js'

interface Letter {
  readonly originalOffset: number
}

function search(letters: readonly Letter[], offsets: readonly number[]) {
  const steps = lettersAt(letters, offsets)
  for (let examinedCount = 0; ;) {
    const step = steps.next()
    if (step.done === true) return { found: step.value, examinedCount }
    examinedCount += step.value
  }
}

test.each([1, 2, 3])('seed %i: a search finds every dead letter of its jobs while the list grows', (seed) => {
  const random = new SeededRandom(seed)
  const letters: Letter[] = [{ originalOffset: Number.NaN }]
  for (let round = 0; round < 50; round++) {
    for (let count = random.below(200); count > 0; count--)
      letters.push({
        originalOffset: random.below(500) === 0 ? random.below(100) : letters.length + random.below(50),
      })
    const offsets = Array.from({ length: 5 }, () => random.below(letters.length)).sort((a, b) => a - b)
    expect(search(letters, offsets).found).toEqual(
      letters.filter((one) => offsets.includes(one.originalOffset)),
    )
  }
})

test('a later search examines few of 100,000 dead letters', () => {
  const letters = Array.from({ length: 100_000 }, (_, originalOffset) => ({ originalOffset }))
  search(letters, [0])
  const { found, examinedCount } = search(letters, [7, 50_000])
  expect(found).toEqual([letters[7], letters[50_000]])
  expect(examinedCount).toBeLessThan(1000)
})
