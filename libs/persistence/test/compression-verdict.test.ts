import { expect, test } from '@jest/globals'
import { verdictOn } from '../src/batches/compression-verdict.js'
import type { SampledBatch } from '../src/batches/slice-sample.js'

const HOUR_MS = 3_600_000
const NOW = 3 * HOUR_MS
const BATCH: SampledBatch = {
  topic: 'orders',
  weight: 1,
  saving: 0.5,
  arrivedAt: 0,
  laterBytes: 0,
  laterMessages: 0,
}

test.each([
  [{}, 'compress'],
  [{ retentionMs: 3.5 * HOUR_MS }, 'postpone'],
  [{ retentionMs: 4.5 * HOUR_MS }, 'compress'],
  [{ retentionAckedMs: 2.5 * HOUR_MS }, 'postpone'],
  // Consumers are lagging.
  [{ retentionAckedMs: HOUR_MS }, 'compress'],
  // The partition has stopped growing.
  [{ retentionBytes: 1, retentionMessages: 1 }, 'compress'],
])('with %j, the verdict on a three-hour-old slice is %s', (limits, verdict) => {
  expect(verdictOn([BATCH], () => limits, NOW)).toBe(verdict)
})

test.each([
  [0.25, 'compress'],
  [0.5, 'postpone'],
])('if %d of a slice expires soon, the verdict is %s', (weight, verdict) => {
  const sample = [
    { ...BATCH, topic: 'logs', weight },
    { ...BATCH, weight: 1 - weight },
  ]
  expect(verdictOn(sample, (topic) => (topic === 'logs' ? { retentionMs: NOW } : {}), NOW)).toBe(verdict)
})
