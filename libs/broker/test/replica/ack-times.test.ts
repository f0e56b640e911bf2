import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { AckTimes } from '../../src/replica/ack-times.js'

const OPENED_AT = 1_000_000

function open() {
  const time = { elapsedMs: 0, jumpMs: 0 }
  const clock = { now: () => OPENED_AT + time.elapsedMs + time.jumpMs, monotonic: () => time.elapsedMs }
  const times = new AckTimes(clock)
  const ack = (from: number, to = from + 1): void => times.record(1, [{ from, to }], time.elapsedMs)
  return { time, times, ack }
}

test('a later ack changes only the time of its own offsets', () => {
  const { time, times, ack } = open()
  time.elapsedMs = 10
  ack(1, 4)
  time.elapsedMs = 20
  ack(2)
  expect([0, 1, 2, 3, 4].map((offset) => times.ackedBy(1, offset) - OPENED_AT)).toEqual([0, 10, 20, 10, 0])
  expect(times.ackedBy(2, 2)).toBe(OPENED_AT)
})

test('a jump of the clock does not change an age', () => {
  const { time, times, ack } = open()
  ack(0)
  Object.assign(time, { elapsedMs: 10, jumpMs: 5000 })
  expect(times.ackedBy(1, 0)).toBe(OPENED_AT + 5000)
})

test('in any order of acks, no time is earlier than the ack', () => {
  const { time, times, ack } = open()
  const random = new SeededRandom(1)
  const ackedAt = Array.from({ length: 2000 }, () => OPENED_AT)
  for (let i = 0; i < 5000; i++) {
    time.elapsedMs += random.below(100)
    const from = random.below(1990)
    const to = from + 1 + random.below(5)
    ack(from, to)
    ackedAt.fill(OPENED_AT + time.elapsedMs, from, to)
  }
  expect(ackedAt.filter((at, offset) => times.ackedBy(1, offset) < at)).toEqual([])
})

test('with an ack every second for a day, a job loses at most a quarter of its age, despite a late ack', () => {
  const { time, times, ack } = open()
  const count = 86_400
  for (let offset = 1; offset < count; offset++) {
    time.elapsedMs = offset * 1000
    ack(offset)
  }
  ack(0)
  const lostShareOf = (offset: number): number =>
    (times.ackedBy(1, offset) - OPENED_AT - offset * 1000) / ((count - offset) * 1000)
  const offsets = Array.from({ length: count - 1 }, (_, i) => i + 1)
  expect(offsets.filter((offset) => lostShareOf(offset) > 1 / 4)).toEqual([])
})
