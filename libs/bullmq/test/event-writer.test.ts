import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import type { Sluice } from '@sluice/client'
import { EventWriter } from '../src/queue/event-writer.js'
import { Verifier } from '../src/queue/verifier.js'

let writer: EventWriter
/** The number of events in each published message. */
let sizes: number[]

beforeEach(() => {
  jest.useFakeTimers()
  sizes = []
  const publish = (_topic: string, json: string): Promise<{ offset: number }> =>
    Promise.resolve({ offset: sizes.push((JSON.parse(json) as unknown[]).length) })
  const verifier = new Verifier(
    () => Promise.resolve(),
    () => false,
  )
  writer = new EventWriter({
    sluice: { publish, declareTopicPurpose: () => undefined } as unknown as Sluice,
    topic: 'mail',
    verifier,
  })
})
afterEach(() => void jest.useRealTimers())

/** Adds events in one turn of the event loop, and ends that turn. */
function add(count: number): void {
  for (let index = 0; index < count; index++) writer.add('waiting')
  jest.advanceTimersByTime(0)
}

test('after a quiet period, the events of one turn are sent without a linger', () => {
  add(2)
  add(1)
  expect(sizes).toEqual([2, 1])
})

test('under sustained load, a batch is sent every 10 ms, and no event is lost', async () => {
  for (let elapsedMs = 0; elapsedMs < 1000; elapsedMs++) {
    add(1)
    jest.advanceTimersByTime(1)
  }
  await writer.flush()
  expect(sizes.length).toBeLessThanOrEqual(112)
  expect(Math.max(...sizes)).toBe(10)
  expect(sizes.reduce((sum, size) => sum + size)).toBe(1000)
})

test('a large batch is followed by a linger, which hurry() ends', () => {
  add(51)
  jest.advanceTimersByTime(200)
  add(1)
  jest.advanceTimersByTime(99)
  expect(sizes).toEqual([51])
  writer.hurry()
  jest.advanceTimersByTime(0)
  expect(sizes).toEqual([51, 1])
})

test('while a worker has a backlog, a batch lingers for 10 ms', () => {
  writer.expectMore()
  add(1)
  add(1)
  jest.advanceTimersByTime(10)
  expect(sizes).toEqual([2])
})
