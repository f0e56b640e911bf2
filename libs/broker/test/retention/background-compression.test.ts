import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import type { Slices, Stores } from '@sluice/persistence'
import { readBrokerConfig } from '../../src/config.js'
import { BackgroundCompression } from '../../src/retention/background-compression.js'
import { openSliceUpkeep } from '../../src/retention/open-slice-upkeep.js'

type Step = Awaited<ReturnType<Slices['compress']>>

const { signal } = new AbortController()
const FINISHED: Step = { hasMore: false, dueAt: Infinity, pendingBytes: 0, workMs: 1 }
const ENV = { BROKER_DATA_DIR: 'data', BROKER_DATABASE_URL: 'postgres://127.0.0.1/sluice' }

/** Takes the given steps, and then finds nothing to do. */
function compressing(cpuPercent: number, steps: Step[], clock = new ManualClock(0)) {
  const seen = { version: 0, stepCount: 0, pausesMs: [] as number[] }
  const compression = new BackgroundCompression({
    slices: { compress: () => Promise.resolve(steps[seen.stepCount++] ?? FINISHED) },
    cpuPercent,
    storedVersion: () => String(seen.version),
    clock,
    pause: (ms) => Promise.resolve(void seen.pausesMs.push(ms)),
  })
  return { compression, seen }
}

test.each([
  [5, [380, 950]],
  [50, [20, 50]],
])(
  'with a budget of %i percent, every step is followed by a pause in proportion',
  async (percent, pausesMs) => {
    const { compression, seen } = compressing(percent, [
      { ...FINISHED, hasMore: true, workMs: 20 },
      { ...FINISHED, workMs: 50 },
    ])
    await compression.compress(signal)
    expect(seen.pausesMs).toEqual(pausesMs)
  },
)

test('an idle broker takes a step only after a flush, or while a slice is due', async () => {
  const clock = new ManualClock(0)
  const waiting = { ...FINISHED, dueAt: 1000 }
  const { compression, seen } = compressing(10, [waiting, waiting, waiting], clock)
  const stepsAfter = async (ms: number): Promise<number> => {
    clock.advance(ms)
    await compression.compress(signal)
    return seen.stepCount
  }
  expect([await stepsAfter(0), await stepsAfter(10)]).toEqual([1, 1])
  seen.version++
  expect([await stepsAfter(10), await stepsAfter(10)]).toEqual([2, 2])
  expect([await stepsAfter(1000), await stepsAfter(10)]).toEqual([3, 4])
  expect(await stepsAfter(10)).toBe(await stepsAfter(10))
})

test.each([
  [{}, 'off', true],
  [{}, 'lz4', false],
  [{ BROKER_COMPRESSION: 'off' }, 'off', false],
  [{ BROKER_COMPRESSION: 'pglz' }, 'pglz', false],
  [{ BROKER_COMPRESSION_CPU_PERCENT: '0' }, 'off', false],
])(
  'with %j and the method %s for new batches, background compression is enabled: %s',
  (env, method, isOn) => {
    const enabled: boolean[] = []
    const openSlices = ({ compression }: { compression?: object }): void =>
      void enabled.push(compression !== undefined)
    openSliceUpkeep({
      config: readBrokerConfig({ ...ENV, ...env }),
      stores: { postgres: { compression: method, openSlices } } as unknown as Stores,
      clock: new ManualClock(),
      storedVersion: () => '',
      sizeVersion: () => '',
      settingsOf: () => ({}),
      isGone: () => false,
    })
    expect(enabled).toEqual([isOn])
  },
)

test.each([
  ['BROKER_COMPRESSION_CPU_PERCENT', '101'],
  ['BROKER_COMPRESS_AFTER_MS', '0'],
])('%s=%s is rejected', (name, value) => {
  expect(() => readBrokerConfig({ ...ENV, [name]: value })).toThrow(name)
})
