import { stat } from 'node:fs/promises'
import { expect, test } from '@jest/globals'
import { delay, systemClock } from '@sluice/foundation'
import { ManualClock } from '@sluice/foundation/testing'
import { LATENCY_MS_MAX, LatencyMeter } from '../../src/health/latency-meter.js'

test('the lower bound excludes the time for which the event loop was blocked', async () => {
  const meter = new LatencyMeter(systemClock)
  const lowerBounds: number[] = []
  // A busy machine can delay the thread pool itself, but not every time.
  for (let i = 0; i < 3; i++) {
    const measured = meter.measure(() => stat('.'))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50)
    await measured
    const { lowerMs, upperMs } = meter.take()!
    expect(upperMs).toBeGreaterThan(45)
    lowerBounds.push(lowerMs)
  }
  expect(lowerBounds).toContain(0)
})

test('the lower bound includes the wait for a slow device', async () => {
  const meter = new LatencyMeter(systemClock)
  await meter.measure(async () => {
    for (let i = 0; i < 4; i++) await delay(15)
  })
  expect(meter.take()!.lowerMs).toBeGreaterThan(8)
})

test('a stall decides the latency of its period, while it lasts and when it has ended', () => {
  const clock = new ManualClock()
  const meter = new LatencyMeter(clock)
  meter.begin({ isProbe: false })
  meter.end()
  meter.begin({ isProbe: false })
  clock.advance(600)
  expect(meter.take()?.upperMs).toBe(600)
  clock.advance(60_000)
  meter.end()
  expect(meter.take()?.upperMs).toBe(LATENCY_MS_MAX)
  expect(meter.take()).toBeUndefined()
})

test('the lower bound includes a stall after a series of fast operations', async () => {
  const clock = new ManualClock()
  const meter = new LatencyMeter(clock)
  for (let i = 0; i < 20; i++) await meter.measure(() => Promise.resolve())
  await delay(15)
  await meter.measure(async () => {
    clock.advance(600)
    for (let i = 0; i < 3; i++) await delay(50)
  })
  expect(meter.take()?.lowerMs).toBe(600)
})
