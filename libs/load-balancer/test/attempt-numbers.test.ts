import { beforeEach, expect, test } from '@jest/globals'
import { AttemptClock, ATTEMPTS_PER_MS } from '@sluice/contracts'
import { AttemptNumbers, ATTEMPTS_PER_REQUEST } from '../src/forwarding/attempt-numbers.js'

const START_MS = Date.UTC(2030, 0, 1)
let monotonicMs: number
const FAST_MACHINE = { now: () => START_MS + 300_000, monotonic: () => monotonicMs }

function clockAt(startMs?: number): AttemptClock {
  const clock = new AttemptClock({ monotonic: () => monotonicMs })
  if (startMs !== undefined) clock.start(startMs)
  return clock
}

beforeEach(() => {
  monotonicMs = 300
})

test('a load balancer that has observed a clock that is ahead numbers a later request higher', () => {
  const [ahead, correct] = [clockAt(START_MS + 3_600_000), clockAt(START_MS)]
  correct.observe(ahead.now())
  monotonicMs += 10_000
  const first = new AttemptNumbers(ahead, FAST_MACHINE).nextOrdered()
  monotonicMs += 1
  expect(new AttemptNumbers(correct, FAST_MACHINE).nextOrdered()).toBeGreaterThan(
    first + ATTEMPTS_PER_REQUEST,
  )
})

test.each([0, Number.NaN, Number.MAX_SAFE_INTEGER])('the clock ignores the number %d', (attempt) => {
  const clock = clockAt(START_MS)
  clock.observe(attempt)
  expect(clock.now()).toBe(START_MS * ATTEMPTS_PER_MS)
})

test('a burst of other requests does not advance the numbers of consume requests', () => {
  const numbers = new AttemptNumbers(clockAt(START_MS), FAST_MACHINE)
  const others = new Set(Array.from({ length: 1000 }, () => numbers.nextUnordered()))
  expect(others.size).toBe(1000)
  expect(numbers.nextOrdered()).toBe(START_MS * ATTEMPTS_PER_MS)
})

test('a burst of consume requests gets distinct numbers, and advances the shared clock', () => {
  const clock = clockAt(START_MS)
  const numbers = new AttemptNumbers(clock, FAST_MACHINE)
  const first = numbers.nextOrdered()
  expect(numbers.nextOrdered()).toBe(first + ATTEMPTS_PER_REQUEST)
  expect(clock.now()).toBe(first + ATTEMPTS_PER_REQUEST)
})

test("the numbers start at the cluster time, and at the machine's only if no report comes", () => {
  const [reported, alone] = [clockAt(START_MS), clockAt()].map(
    (clock) => new AttemptNumbers(clock, FAST_MACHINE),
  )
  expect(alone!.nextOrdered()).toBeLessThan(START_MS * ATTEMPTS_PER_MS)
  monotonicMs += 3000
  const times = [reported!, alone!].map((numbers) => numbers.nextOrdered() / ATTEMPTS_PER_MS)
  expect(times).toEqual([START_MS + 3000, FAST_MACHINE.now()])
})
