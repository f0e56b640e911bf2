import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { LeaseClient } from '@sluice/broker-client'
import { SeededRandom } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import { pino } from 'pino'
import { DeadLetterSweep } from '../src/leases/dead-letter-sweep.js'

const awaitDead = jest.fn<LeaseClient['awaitDead']>()
const findDead = jest.fn<LeaseClient['findDead']>()
const never = (): Promise<boolean> => new Promise(() => undefined)
let sweep: DeadLetterSweep

beforeEach(() => {
  jest.useFakeTimers()
  awaitDead.mockReset()
  findDead.mockReset().mockResolvedValue([])
  const state = { brokers: () => [{ id: 1 }, { id: 2 }, { id: 3 }] }
  sweep = new DeadLetterSweep({
    metadata: { state: state as unknown as MetadataState },
    leaseClient: { awaitDead, findDead, leaseDead: jest.fn<LeaseClient['leaseDead']>() },
    deadLetters: { move: () => Promise.resolve() },
    random: new SeededRandom(1),
    timeoutMs: 1000,
    logger: pino({ level: 'silent' }),
  })
  sweep.start()
})

afterEach(async () => {
  await sweep.close()
  jest.useRealTimers()
})

test('a broker whose long poll fails at once is polled every second, and the others only once', async () => {
  awaitDead.mockImplementation((brokerId) => (brokerId === 2 ? Promise.resolve(false) : never()))
  await jest.advanceTimersByTimeAsync(3000)
  expect(awaitDead.mock.calls.map(([brokerId]) => brokerId)).toEqual([1, 2, 3, 2, 2])
  expect(findDead).not.toHaveBeenCalled()
})

test('backlogs at several brokers cause one sweep per second, even if another broker hangs', async () => {
  awaitDead.mockImplementation((brokerId) => (brokerId === 1 ? never() : Promise.resolve(true)))
  await jest.advanceTimersByTimeAsync(3000)
  expect(findDead).toHaveBeenCalledTimes(3)
})
