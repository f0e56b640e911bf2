import { expect, test } from '@jest/globals'
import type { DeviceVitals } from '@sluice/contracts'
import { LatencyVerdict } from '../../src/health/latency-verdict.js'

const MIB = 1024 * 1024
const FLOOR_MS = 20

const peer = (latencyMs: number, bytesPerSecond = 0): DeviceVitals => ({
  latencyMs,
  bytesPerSecond,
  isSuspect: false,
})

interface Conditions {
  readonly peers?: readonly (DeviceVitals | undefined)[]
  readonly bytesPerSecond?: number
  readonly upperMs?: number
  readonly isProbe?: boolean
}

/** Runs rounds with one latency, and returns how many ended with the device being slow. */
function run(verdict: LatencyVerdict, count: number, lowerMs: number, conditions: Conditions = {}): number {
  const { peers = [peer(2), peer(2)], bytesPerSecond = 0, upperMs = lowerMs, isProbe = false } = conditions
  let slowCount = 0
  for (let i = 0; i < count; i++) {
    verdict.round({ bounds: { lowerMs, upperMs, isProbe }, bytesPerSecond }, peers)
    if (verdict.slow !== undefined) slowCount++
  }
  return slowCount
}

test('a device is slow after four slow rounds, and in doubt two rounds earlier', () => {
  const verdict = new LatencyVerdict(FLOOR_MS)
  expect(run(verdict, 3, 40)).toBe(0)
  expect(verdict.isDoubtful).toBe(true)
  expect(run(verdict, 2, 40)).toBe(1)
  expect(verdict.slow).toEqual({ latencyMs: 40, peersMs: 2 })
})

test.each<[string, number, Conditions]>([
  ['its latency is below the floor', 19, {}],
  ['only the event loop is slow', 0, { upperMs: 500 }],
  ['all devices are slow', 300, { peers: [peer(150), peer(150)] }],
  ['only a minority is faster', 300, { peers: [peer(2), peer(300)] }],
  ['a peer is down', 300, { peers: [peer(2), undefined] }],
  ['there are two brokers', 300, { peers: [peer(2)] }],
  ['a larger share of the load explains it', 40, { peers: [peer(5), peer(5)], bytesPerSecond: 24 * MIB }],
])('a device is not slow if %s', (_, lowerMs, conditions) => {
  expect(run(new LatencyVerdict(FLOOR_MS), 60, lowerMs, conditions)).toBe(0)
})

test('a load that the peers share is no excuse', () => {
  const conditions = { peers: [peer(5, 90 * MIB), peer(5, 90 * MIB)], bytesPerSecond: 90 * MIB }
  expect(run(new LatencyVerdict(FLOOR_MS), 5, 40, conditions)).toBe(1)
})

test('a brief stall every ten seconds is tolerated', () => {
  const verdict = new LatencyVerdict(FLOOR_MS)
  for (let i = 0; i < 20; i++) expect(run(verdict, 2, 900) + run(verdict, 8, 1)).toBe(0)
})

test('the probation doubles with each relapse up to a limit, and is reset after ten fast minutes', () => {
  const verdict = new LatencyVerdict(FLOOR_MS)
  const probation = (fastRounds: number): number => {
    run(verdict, 5, 300)
    return run(verdict, fastRounds, 1)
  }
  expect([500, 500, 500, 500, 500, 1200, 500].map(probation)).toEqual([30, 60, 120, 240, 480, 480, 30])
})

test('slow probes do not prolong the probing', () => {
  const verdict = new LatencyVerdict(FLOOR_MS)
  const peers = [peer(40), peer(40)]
  run(verdict, 1, 40, { peers })
  expect(verdict.isSuspect).toBe(true)
  run(verdict, 6, 40, { peers, isProbe: true })
  expect(verdict.isSuspect).toBe(false)
})
