import { expect, test } from '@jest/globals'
import { checkService } from '../../src/checks/service.js'
import type { Wait } from '../../src/workload/waits.js'

const USUAL = { fromMs: 0, toMs: 10_000 }
const FAULT = { fromMs: 10_000, toMs: 30_000 }

/** One wait per second, which takes 5 ms unless `doneMsOf` says otherwise. */
function checksOf(doneMsOf: (fromMs: number) => number | undefined, isTimer = false): readonly string[] {
  const waits = Array.from({ length: 30 }, (_, second): Wait => {
    const fromMs = 1000 * second
    const doneMs = doneMsOf(fromMs) ?? fromMs + 5
    return doneMs === Infinity ? { fromMs } : { fromMs, doneMs }
  })
  const series = { name: 'lane', waits, ...(isTimer && { isTimer }) }
  return checkService(series, FAULT, USUAL).map(({ check }) => check)
}

test.each([
  { doneMs: 20_000, expected: [] },
  { doneMs: 20_001, expected: ['service-stalled'] },
  { doneMs: Infinity, expected: ['service-stalled'] },
])('a fault may interrupt the service for ten seconds: until $doneMs ms', ({ doneMs, expected }) => {
  expect(checksOf((fromMs) => (fromMs === 11_000 ? doneMs : undefined))).toEqual(expected)
})

test('a second interruption is a violation', () => {
  expect(checksOf((fromMs) => (fromMs === 22_000 ? 25_000 : undefined))).toEqual(['service-stalled'])
})

test.each([
  { latencyMs: 15, expected: [] },
  { latencyMs: 16, expected: ['service-slow'] },
])('the resumed service may be three times as slow: $latencyMs ms', ({ latencyMs, expected }) => {
  expect(checksOf((fromMs) => (fromMs >= FAULT.fromMs ? fromMs + latencyMs : undefined))).toEqual(expected)
})

test('a timer may be slow, but not early', () => {
  expect(checksOf((fromMs) => (fromMs >= FAULT.fromMs ? fromMs + 500 : undefined), true)).toEqual([])
  expect(checksOf((fromMs) => (fromMs === 15_000 ? 14_000 : undefined), true)).toEqual(['early'])
})
