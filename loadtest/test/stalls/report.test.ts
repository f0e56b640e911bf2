import { expect, test } from '@jest/globals'
import type { Measurement, Phase } from '../../src/stalls/measure.js'
import { verdictOf } from '../../src/stalls/report.js'

const USUAL_P99_MS = 10
const TURN_MS_MAX = 150

function measured(phase: Phase, longestTurnMs: number, publishMs: number): Measurement {
  return {
    name: 'listJobs',
    phase,
    size: 5000,
    isDisruptive: false,
    durationMs: 1000,
    entryCount: 1,
    cpuMs: 1000,
    requestCount: 1,
    itemCount: 1,
    abandonedCount: 0,
    failures: {},
    stuck: [],
    processes: [{ name: 'broker-1', cpuMs: 1000, turnCount: 10, longestTurnMs, hottest: [] }],
    publishesMs: [publishMs],
    managerDownCount: 0,
    leaderChangeCount: 0,
    impairments: [],
    restartCount: 0,
  }
}

test.each([
  ['passes at its limits', 150, 100, 400, true],
  ['fails for a longer turn', 151, 100, 400, false],
  ['fails for a higher latency during single requests', 150, 101, 400, false],
  ['fails for a higher latency during bursts', 150, 100, 401, false],
])('the stall test %s', (_name, turnMs, onceMs, burstMs, isPassed) => {
  const all = [measured('once', turnMs, onceMs), measured('burst', turnMs, burstMs)]
  expect(verdictOf(all, USUAL_P99_MS, TURN_MS_MAX).isPassed).toBe(isPassed)
})
