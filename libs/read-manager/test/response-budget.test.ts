import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { CLIENT_UNSENT_LIMITS } from '@sluice/service'
import {
  type Demand,
  type Reservation,
  RESPONSE_LIMITS,
  ResponseBudget,
} from '../src/responses/response-budget.js'

const MIB = 1024 * 1024
const large: Demand = { topic: 'documents', messagesMax: 100, bytesMax: 8 * MIB }
const small: Demand = { topic: 'events', messagesMax: 100, bytesMax: 8 * MIB }

let budget: ResponseBudget
let granted: Reservation[]
let errors: unknown[]

beforeEach(() => {
  jest.useFakeTimers()
  budget = new ResponseBudget(10_000)
  granted = []
  errors = []
  respond(now(large), 100_000)
  respond(now(small), 100)
})
afterEach(() => {
  jest.useRealTimers()
})

function now(demand: Demand): Reservation {
  const reservation = budget.reserve(demand)
  if (reservation instanceof Promise) throw new Error(`the request for ${demand.topic} has to wait`)
  return reservation
}

function respond(reservation: Reservation, messageBytes: number): void {
  reservation.fill([{ length: messageBytes }])
  budget.release(reservation, 1)
}

async function request(demand: Demand, count = 1): Promise<void> {
  for (let i = 0; i < count; i++)
    Promise.resolve(budget.reserve(demand)).then(
      (reservation) => granted.push(reservation),
      (error: unknown) => errors.push(error),
    )
  await jest.advanceTimersByTimeAsync(0)
}

test('a lone request gets its full size, even after small messages', () => {
  for (const demand of [large, small]) {
    const reservation = now(demand)
    expect(reservation.bytesMax).toBe(8 * MIB)
    budget.release(reservation, 0)
  }
})

test('concurrent large responses shrink or wait, stay within the budget, and are all served', async () => {
  await request(large, 500)
  expect(budget.waitingCount).toBeGreaterThan(400)
  for (const reservation of granted) {
    expect(budget.usedBytes).toBeLessThan(RESPONSE_LIMITS.bytesMax + 8 * MIB)
    reservation.fill([{ length: reservation.bytesMax }])
    budget.release(reservation, reservation.bytesMax / 100_000)
    await jest.advanceTimersByTimeAsync(0)
  }
  expect([granted.length, errors, budget.usedBytes]).toEqual([500, [], 0])
  expect(granted[100]!.bytesMax).toBe(RESPONSE_LIMITS.shrunkBytes)
})

test('a browse leaves a share for the requests that wait for admission, unlike a consume request', () => {
  budget.admission = { queuedCount: 100 }
  expect(now({ ...large, isBrowse: true }).bytesMax).toBe(RESPONSE_LIMITS.shrunkBytes)
  expect(now(large).bytesMax).toBe(8 * MIB)
})

test('a small response does not wait for large ones, and topics take turns', async () => {
  respond(now({ ...large, topic: 'images' }), 100_000)
  await request(large, 500)
  expect(now(small).bytesMax).toBe(RESPONSE_LIMITS.shrunkBytes)
  await request({ ...large, topic: 'images' })
  const first = granted.splice(0)
  for (const reservation of first) budget.release(reservation, 0)
  await jest.advanceTimersByTimeAsync(0)
  expect(granted.slice(0, 2).map(({ topic }) => topic)).toEqual(['documents', 'images'])
})

test('requests that expected small messages join the large ones once the messages have grown', async () => {
  await request(small, 1000)
  budget.outlets = { unsentBytes: RESPONSE_LIMITS.bytesMax, clientUnsentBytes: 0 }
  for (const reservation of granted.splice(0).reverse()) respond(reservation, MIB)
  await jest.advanceTimersByTimeAsync(1000)
  expect(granted).toEqual([])
})

test('reads that hang stop holding the budget, unlike bytes that have arrived', async () => {
  await request(large, 20)
  const hung = granted.splice(0)
  await jest.advanceTimersByTimeAsync(2 * RESPONSE_LIMITS.periodMs.large)
  expect(hung.length + granted.length).toBe(20)
  hung[0]!.fill([{ length: RESPONSE_LIMITS.bytesMax }])
  await request(large)
  await jest.advanceTimersByTimeAsync(10_000)
  expect(errors).toMatchObject([{ code: 'OVERLOADED', outcome: 'no' }])
})

test("responses shrink and then wait while a load balancer's clients do not read", async () => {
  budget.outlets = { unsentBytes: 0, clientUnsentBytes: CLIENT_UNSENT_LIMITS.softBytes + 1 }
  expect(now(large).bytesMax).toBe(RESPONSE_LIMITS.shrunkBytes)
  budget.outlets = { unsentBytes: 0, clientUnsentBytes: CLIENT_UNSENT_LIMITS.fullBytes + 1 }
  await request(large)
  expect([granted.length, budget.lacksRoom(large), budget.lacksRoom(small)]).toEqual([0, true, false])
  budget.outlets = { unsentBytes: 0, clientUnsentBytes: 0 }
  await jest.advanceTimersByTimeAsync(100)
  expect(granted).toHaveLength(1)
})

test('reads of small messages do not wait for slow clients, however many they ask for', () => {
  const jobs = { ...small, topic: 'jobs', messagesMax: 1000 }
  respond(now(jobs), 1000)
  budget.outlets = { unsentBytes: 0, clientUnsentBytes: CLIENT_UNSENT_LIMITS.fullBytes + 1 }
  expect([now(jobs).bytesMax, budget.lacksRoom(jobs)]).toEqual([RESPONSE_LIMITS.shrunkBytes, false])
})

test('concurrent browses get their full size, even after small messages', () => {
  const browse = { ...small, isBrowse: true } as const
  expect([now(browse).bytesMax, now(browse).bytesMax]).toEqual([8 * MIB, 8 * MIB])
})
