import { expect, test } from '@jest/globals'
import type { OutcomeSequence } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation'
import type { JobOutcome } from '../../src/consumer/outcome-line.js'
import { OutcomeIndex } from '../../src/counts/outcome-index.js'
import { OutcomeLog } from '../../src/outcomes/outcome-log.js'

const failureAt = (offset: number, at: number): JobOutcome => ({
  offset,
  at,
  timestamp: 0,
  state: 'failed',
  attempts: 1,
  text: '',
  worker: '',
  progress: '',
  startedAt: 0,
})

function indexedLog(partsMax?: number): { readonly log: OutcomeLog; readonly index: OutcomeIndex } {
  const index = new OutcomeIndex('failed', partsMax)
  index.extend([], Infinity, [])
  const log: OutcomeLog = new OutcomeLog((change) => index.apply(change, log.summary.segments.failed))
  return { log, index }
}

test('the outcomes of one page expire with their own segments, also after those were joined', () => {
  const { log, index } = indexedLog()
  const sequences: OutcomeSequence[] = []
  for (let n = 0; n < 2000; n++) {
    sequences.push(Math.max(log.summary.next, 1) as OutcomeSequence)
    log.add(failureAt((n * 37) % 2000, 400 * n))
  }
  const { failed } = log.summary.segments
  expect(failed).toHaveLength(64)
  for (const { firstSequence } of failed.filter((_, i) => i % 21 === 0)) {
    log.expire('failed', firstSequence)
    runAtOnce(index.expire(() => log.summary.keptFrom.failed))
    expect(index.count).toBe(sequences.filter((sequence) => sequence >= firstSequence).length)
  }
})

test('at its limit, an index covers fewer offsets, and still has exactly their outcomes', () => {
  const { log, index } = indexedLog(40)
  for (let page = 50; page > 0; page--) log.add(failureAt(32 * page, 0))
  expect([index.isFull, index.coveredTo, index.count]).toEqual([true, 32 * 41, 40])
  log.add(failureAt(32 * 41 + 1, 0))
  log.add(failureAt(32 * 40 + 1, 0))
  expect(index.count).toBe(41)
})
