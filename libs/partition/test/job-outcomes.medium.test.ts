import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { JobOutcomes } from '../src/stored/job-outcomes.js'
import type { JobOutcome } from '../src/consumer/outcome-line.js'

const text = fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('', 'failed', '\n[1,', '\0\ud800'))
const outcome: fc.Arbitrary<JobOutcome> = fc.record({
  startedAt: fc.constant(0),
  offset: fc.nat(200),
  at: fc.nat(20),
  timestamp: fc.maxSafeNat(),
  state: fc.constantFrom<JobOutcome['state']>('completed', 'no-result', 'failed', 'cancelled'),
  attempts: fc.nat(),
  text,
  worker: text,
  progress: text,
})
const outcomes = fc.uniqueArray(outcome, { selector: ({ offset }) => offset, size: 'medium' })
const limits = fc.record({ before: fc.nat(10), bytesMax: fc.nat(20_000) })

test('outcomes keep any text, and a copy and a reloaded replica evict the same ones, oldest first', async () => {
  const property = fc.property(outcomes, limits, (all, eviction) => {
    const [original, reloaded] = [new JobOutcomes(), new JobOutcomes()]
    for (const one of all) original.add(one)
    reloaded.load(original.pages(), Infinity)
    const copy = new JobOutcomes(original)
    for (const replica of [copy, reloaded]) replica.evict(eviction)
    for (const replica of [original, copy]) replica.checkConsistency(Infinity)
    expect(all.map(({ offset }) => original.get(offset))).toMatchObject(all)
    expect([reloaded.pages(), reloaded.bytes]).toEqual([copy.pages(), copy.bytes])
    expect(copy.bytes).toBeLessThanOrEqual(eviction.bytesMax)
    const kept = all.filter(({ offset }) => copy.get(offset) !== undefined)
    const evicted = all.filter((one) => !kept.includes(one))
    for (const states of [
      ['completed', 'no-result'],
      ['failed', 'cancelled'],
    ]) {
      const timesOf = (some: JobOutcome[]) =>
        some.filter(({ state }) => states.includes(state)).map(({ at }) => at)
      expect(Math.min(...timesOf(kept))).toBeGreaterThanOrEqual(
        Math.max(eviction.before, ...timesOf(evicted)),
      )
    }
    expect(copy.knownFrom).toBe(Math.max(0, ...evicted.map(({ offset }) => offset + 1)))
    expect([...copy.startingAt(0)]).toMatchObject(kept.toSorted((a, b) => a.offset - b.offset))
  })
  await fc.assert(property, { seed: 1 })
})

test.each([
  ['completed', 'failed'],
  ['failed', 'completed'],
] as const)('many %s jobs do not evict an older %s one', (many, older) => {
  const stored = new JobOutcomes()
  const common = { timestamp: 0, attempts: 1, text: 'x'.repeat(200), worker: '', startedAt: 0, progress: '' }
  for (let offset = 0; offset <= 1000; offset++) {
    stored.add({ ...common, offset, at: offset, state: offset === 0 ? older : many })
    stored.evict({ before: 0, bytesMax: 50_000 })
  }
  expect([0, 1, 1000].map((offset) => stored.get(offset)?.state)).toEqual([older, undefined, many])
})
