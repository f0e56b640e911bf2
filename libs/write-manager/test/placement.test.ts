import { readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { describeSample, SAMPLES } from './placement-samples.js'

const [, ...pinned] = readFileSync('libs/write-manager/test/placements.txt', 'utf8').trimEnd().split('\n\n')
const nameOf = (section: string): string => section.slice(0, section.indexOf('\n'))

test.each(pinned.map((section) => [nameOf(section), section]))(
  'the partitions, batches and idempotency keys are those of released versions: %s',
  async (name, section) => {
    expect(await describeSample(name)).toBe(section)
  },
)

test('every sample is pinned', () => {
  expect(pinned.map(nameOf)).toEqual(Object.keys(SAMPLES))
})
