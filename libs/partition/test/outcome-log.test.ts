import { expect, test } from '@jest/globals'
import { OUTCOME_SEQUENCES_END } from '@sluice/domain'
import * as fc from 'fast-check'
import { CancelledOffsets } from '../src/outcomes/cancelled-offsets.js'
import { OutcomeLog, type OutcomeSummary } from '../src/outcomes/outcome-log.js'
import { byState } from '../src/outcomes/outcome-window.js'

const DAY_MS = 86_400_000

test('cancelled offsets behave like a set, also after a reload', async () => {
  const offset = fc.nat(130).map((n) => 2 ** 40 + n)
  const property = fc.property(fc.uniqueArray(offset), offset, offset, (added, a, b) => {
    const [from, to] = [Math.min(a, b), Math.max(a, b)]
    const [offsets, reloaded] = [new CancelledOffsets(), new CancelledOffsets()]
    for (const one of added) offsets.add(one)
    expect(offsets.countFrom(from)).toBe(added.filter((one) => one >= from).length)
    const original = new CancelledOffsets(offsets)
    offsets.delete(from, to)
    expect(original.nextNotIn(offsets, from + 3)).toBe(
      Math.min(...added.filter((one) => one >= from + 3 && one < to)),
    )
    reloaded.load(offsets.takeChanges())
    expect([...reloaded.within(0, Infinity)]).toEqual(
      added.filter((one) => one < from || one >= to).sort((x, y) => x - y),
    )
  })
  await fc.assert(property, { seed: 1 })
})

test('a run of cancelled offsets ends at the first other offset', () => {
  const offsets = new CancelledOffsets()
  const runs = [
    [3, 31],
    [32, 96],
    [128, 200],
    [201, 256],
  ] as const
  for (const [from, to] of runs) for (let offset = from; offset < to; offset++) offsets.add(offset)
  for (let offset = 0; offset < 300; offset++)
    expect(offsets.endOfRun(offset)).toBe(
      runs.find(([from, to]) => from <= offset && offset < to)?.[1] ?? offset,
    )
})

test('the summary of a day of results stays small, and expires them at most an hour late', () => {
  const log = new OutcomeLog(() => undefined)
  const job = {
    timestamp: 0,
    state: 'completed',
    attempts: 1,
    text: '1',
    worker: '',
    progress: '',
    startedAt: 0,
  } as const
  for (let offset = 0; offset < 5000; offset++) log.add({ ...job, offset, at: (offset * DAY_MS) / 5000 })
  const { completed } = log.summary.segments
  expect(completed).toHaveLength(64)
  expect(Math.max(...completed.map(({ oldestAt, newestAt }) => newestAt - oldestAt))).toBeLessThan(
    DAY_MS / 24,
  )
})

const FUTURE_SEGMENT = {
  firstSequence: OUTCOME_SEQUENCES_END,
  from: 0,
  to: 1,
  oldestAt: 0,
  newestAt: 0,
  bytes: 1,
}

test.each<[string, Partial<OutcomeSummary>]>([
  ['only cancellations before the cursor', { forgottenTo: 11 }],
  ['a forgotten cancellation', { forgottenTo: 6 }],
  ['a job that a seek could not replay', { keptTo: 6 }],
  [
    'the skipped ranges',
    {
      skipped: [
        [6, 8],
        [7, 9],
      ],
    },
  ],
  ['the latest removal', { removedTo: OUTCOME_SEQUENCES_END }],
  ['no stored or future outcome', { keptFrom: byState(() => OUTCOME_SEQUENCES_END) }],
  ['the segments', { segments: byState(() => [FUTURE_SEGMENT]) }],
])('the consistency check finds a violation of "%s…"', (message, change) => {
  const cursor = 10
  const log = new OutcomeLog(() => undefined)
  log.forgetCancelled(5, 0)
  log.checkConsistency(cursor)
  log.load({ ...log.summary, ...change }, [], cursor)
  expect(() => log.checkConsistency(cursor)).toThrow(message)
})
