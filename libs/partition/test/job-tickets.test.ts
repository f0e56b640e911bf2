import { expect, test } from '@jest/globals'
import { HeldKeys, type JobTicket, TICKETS_PER_PARTITION_MAX } from '../src/index.js'

const KEY = { hash: 'k', offset: 0, at: 0, appendedAt: 0 }
const ticket = (offset: number): JobTicket => ({ ...KEY, hash: `t${offset}`, ticketOf: 'k', offset })

test('a ticket outlasts its key by one window', () => {
  const keys = new HeldKeys([KEY, ...[0, 1, 2].map(ticket)])
  const removedAt = (now: number, windowStart: number) => {
    keys.expireTickets(windowStart, { now, expiredAt: now - 10 })
    return keys.drain()?.removed
  }
  expect([removedAt(0, 2), removedAt(9, 2), removedAt(10, 3)]).toEqual([undefined, undefined, ['t1']])
  keys.apply({ removed: [['k', 0]] })
  expect([removedAt(20, 3), removedAt(30, 3)]).toEqual([['k', 't2'], ['t0']])
})

test('a full table evicts the tickets of forgotten keys first, and a ticket never moves', () => {
  const keys = new HeldKeys([KEY, ...Array.from({ length: TICKETS_PER_PARTITION_MAX }, (_, n) => ticket(n))])
  keys.expireTickets(Infinity, { now: 1, expiredAt: 0 })
  keys.apply({ tickets: [ticket(1e6), { ...ticket(0), offset: 7 }] })
  expect(keys.tickets.size).toBeLessThan(TICKETS_PER_PARTITION_MAX)
  expect([0, 1, 1e6].map((n) => keys.tickets.get(`t${n}`)?.offset)).toEqual([0, undefined, 1e6])
})
