import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { BlockSummary } from '../src/block-summary.js'
import { type Level, LEVELS } from '../src/level.js'
import { type LogRecord, matches } from '../src/record.js'

const recordOf = (timestamp: number, level: Level, service: string): LogRecord => ({
  id: 'a',
  timestamp,
  level,
  service,
  message: '',
  node: 1,
  clock_offset_ms: 0,
})

function summaryOf(records: readonly LogRecord[]): BlockSummary {
  const summary = new BlockSummary()
  for (const record of records) summary.add(record)
  return summary
}

test('a block with a matching record is never skipped', async () => {
  const time = fc.integer({ min: 0, max: 5 })
  const level = fc.constantFrom(...LEVELS)
  const service = fc.constantFrom('', 'pay', 'Payments', 'search')
  const record = fc.tuple(time, level, service).map((fields) => recordOf(...fields))
  const filter = fc.record({ from: time, until: time, level, service }, { requiredKeys: ['service'] })
  const property = fc.property(fc.array(record, { maxLength: 3 }), filter, (records, wanted) => {
    // Cases without a match do not count as runs, and too many of them fail the property.
    fc.pre(records.some((stored) => matches(wanted, stored)))
    expect(summaryOf(records).mayMatch(wanted)).toBe(true)
  })
  await fc.assert(property, { seed: 34, numRuns: 1000 })
})

test.each([{ from: 6 }, { until: 5 }, { level: 'warn' as const }, { service: 'search' }])(
  'a block without a match for %j is skipped',
  (criterion) => {
    expect(summaryOf([recordOf(5, 'info', 'pay')]).mayMatch({ service: '', ...criterion })).toBe(false)
  },
)

test('a block with more services than the summary keeps is not skipped', () => {
  const records = Array.from({ length: 500 }, (_, i) => recordOf(5, 'info', `service-${i}`))
  expect(summaryOf(records).mayMatch({ service: 'service-499' })).toBe(true)
})
