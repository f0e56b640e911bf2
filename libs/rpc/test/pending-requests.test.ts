import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { PendingRequests, type SlowWatch } from '../src/pending-requests.js'

const RESPONSE = Uint8Array.of(1)

let pending: PendingRequests
let outcomes: string[]

beforeEach(() => {
  jest.useFakeTimers()
  pending = new PendingRequests()
  outcomes = []
})
afterEach(() => {
  jest.useRealTimers()
})

function ask(name: string, timeoutMs: number, sent = true, watch?: SlowWatch): number {
  const { id, response } = pending.add(timeoutMs, { sent, watch })
  response.then(
    () => outcomes.push(`${name} answered`),
    (error: unknown) => outcomes.push(`${name} ${(error as { code: string }).code}`),
  )
  return id
}

async function after(ms: number): Promise<readonly string[]> {
  await jest.advanceTimersByTimeAsync(ms)
  return outcomes.splice(0)
}

test('each request times out at its own deadline, in any order of submission', async () => {
  ask('long', 5000)
  ask('short', 100)
  ask('unsent', 1000, false)
  expect(await after(99)).toEqual([])
  expect(await after(26)).toEqual(['short TIMEOUT'])
  expect(await after(874)).toEqual([])
  expect(await after(26)).toEqual(['unsent CONNECT_FAILED'])
  expect(await after(4000)).toEqual(['long TIMEOUT'])
  expect([pending.size, jest.getTimerCount()]).toEqual([0, 0])
})

test('a request still times out after the one that set the timer has completed', async () => {
  pending.resolve(ask('first', 100), RESPONSE)
  ask('second', 300)
  expect(await after(299)).toEqual(['first answered'])
  expect(await after(26)).toEqual(['second TIMEOUT'])
})

test('a long request wakes the process only at its deadline', async () => {
  const began = performance.now()
  ask('patient', 30_000)
  await jest.advanceTimersToNextTimerAsync()
  expect([performance.now() - began, outcomes]).toEqual([30_000, ['patient TIMEOUT']])
})

test('a request without a timeout waits until its connection ends, and leaves no timer', async () => {
  ask('endless', Number.POSITIVE_INFINITY)
  ask('very long', 2 ** 32)
  expect(await after(60_000)).toEqual([])
  pending.rejectAll((outcome) => Object.assign(new Error('closed'), { code: outcome }))
  expect(await after(0)).toEqual(['endless unknown', 'very long unknown'])
  expect(jest.getTimerCount()).toBe(0)
})

test('a slow request is reported once, and then waits until it is failed or times out', async () => {
  const fails = new Map<string, (error: Error) => void>()
  const watched = (name: string, timeoutMs: number): number =>
    ask(name, timeoutMs, true, {
      afterMs: 400,
      onSlow(fail) {
        outcomes.push(`${name} slow`)
        fails.set(name, fail)
      },
    })
  pending.resolve(watched('fast', 3000), RESPONSE)
  watched('short', 100)
  watched('failed', 3000)
  watched('patient', 3000)
  expect(await after(399)).toEqual(['fast answered', 'short TIMEOUT'])
  expect(await after(1)).toEqual(['failed slow', 'patient slow'])
  fails.get('failed')!(Object.assign(new Error('replaced'), { code: 'REPLACED' }))
  expect(await after(2599)).toEqual(['failed REPLACED'])
  expect(await after(1)).toEqual(['patient TIMEOUT'])
})

test.each([390, 420])('a slow request is not reported late beside a timeout of %i ms', async (timeoutMs) => {
  ask('other', timeoutMs)
  ask('watched', 3000, true, { afterMs: 400, onSlow: () => void outcomes.push('slow') })
  expect(await after(375)).toEqual([])
  expect(await after(25)).toContain('slow')
  expect(await after(3000)).not.toContain('slow')
})
