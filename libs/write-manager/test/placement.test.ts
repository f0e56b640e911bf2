import { readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { describeSample, SAMPLES } from './placement-samples.js'
import { recordPublish } from './recorded-publish.js'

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

test('a request with a tombstone or a clock offset is not overtaken by one that arrives just after it', async () => {
  const fields = [{ tombstone: true }, { message: 'm', clock_offset_ms: 1 }, { message: 'n' }]
  const lines = await recordPublish({ bodies: fields.map((one) => ({ ...one, key: 'a' })) }, 12)
  expect(lines.slice(-3)).toEqual(['=> A.1:0', '=> A.1:1', '=> A.1:2'])
})
