import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { type ClientState, PROGRESS_LIMITS } from '@sluice/service'
import { RequestMemory } from '../../src/kafka/request-memory.js'

const MIB = 1024 * 1024
const { sampleMs, stallMs, progressBytes } = PROGRESS_LIMITS

let memory: RequestMemory
beforeEach(() => {
  jest.useFakeTimers()
  memory = new RequestMemory(MIB)
})
afterEach(() => {
  jest.useRealTimers()
})

function holderOf(bytes: number, tenant = 'shop') {
  const reject = jest.fn()
  const holder = {
    tenant,
    state: 'waiting' as ClientState,
    transferredBytes: 0,
    servedMark: 0,
    missingBytes: 0,
    resume: jest.fn(),
    reject,
    evict: () => {
      reject()
      memory.release(holder, Infinity)
    },
  }
  memory.add(holder, bytes)
  return holder
}

test('a client with small requests is served while heavy producers fill the memory', () => {
  const [first, second, light] = [holderOf(MIB), holderOf(MIB), holderOf(100)]
  expect([first, second, light].map((holder) => memory.mayRead(holder))).toEqual([true, false, true])
  memory.release(first, MIB)
  expect(second.resume).toHaveBeenCalledTimes(1)
})

test('a stall closes the oldest heavy connection, and not one with a parked small request', () => {
  const [parked, stalled, waiting] = [holderOf(100), holderOf(MIB), holderOf(MIB)]
  stalled.state = 'transferring'
  memory.mayRead(waiting)
  jest.advanceTimersByTime(60_000)
  expect([parked, stalled, waiting].map(({ reject }) => reject.mock.calls.length)).toEqual([0, 1, 0])
})

test('no connection is closed once the waiting one has ended its requests', () => {
  const [oldest, waiting] = [holderOf(2 * MIB), holderOf(MIB)]
  memory.mayRead(waiting)
  memory.release(waiting, MIB)
  jest.advanceTimersByTime(60_000)
  expect(waiting.resume).toHaveBeenCalledTimes(1)
  expect(oldest.reject).not.toHaveBeenCalled()
})

test('the unfinished requests of one tenant do not stall the others, which share one more budget', () => {
  const [, flood, first] = [holderOf(MIB), holderOf(MIB), holderOf(MIB, 'billing')]
  expect([flood, first].map((holder) => memory.mayRead(holder))).toEqual([false, true])
  const second = holderOf(MIB / 2, 'search')
  expect(memory.mayRead(second)).toBe(false)
  memory.release(first, MIB)
  expect([flood, second].map(({ resume }) => resume.mock.calls.length)).toEqual([0, 1])
})

const uploadOf = (bytes: number, missingBytes: number) =>
  Object.assign(holderOf(bytes), { state: 'transferring', missingBytes })

test('stalled connections are closed together, and only until the others fit', () => {
  const stalled = Array.from({ length: 16 }, () => uploadOf(MIB / 4, 1))
  memory.mayRead(holderOf(MIB / 4))
  jest.advanceTimersByTime(stallMs + sampleMs)
  expect(stalled.filter(({ reject }) => reject.mock.calls.length > 0)).toHaveLength(13)
})

test('a slow upload continues, and the others complete their requests in the reserve meanwhile', () => {
  const slow = uploadOf(MIB, MIB)
  const others = Array.from({ length: 4 }, () => Object.assign(holderOf(MIB / 8), { missingBytes: MIB / 8 }))
  expect(others.map((holder) => memory.mayRead(holder))).toEqual([false, false, false, false])
  for (let count = 0; count < 20; count++) {
    slow.transferredBytes += progressBytes
    jest.advanceTimersByTime(stallMs - sampleMs)
  }
  expect(slow.reject).not.toHaveBeenCalled()
  expect(others.map(({ resume }) => resume.mock.calls.length)).toEqual([0, 1, 1, 1])
  memory.release(others[3]!, MIB / 8)
  expect(others[0]!.resume).toHaveBeenCalledTimes(1)
})
