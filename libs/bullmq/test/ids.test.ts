import { expect, test } from '@jest/globals'
import { deduplicationKeyOf, idOf, isReceiptId, keyOf, parseTickId, tickHeaders } from '../src/rules/ids.js'

const RECEIPT = 'mail.1:17:1767225600000'
const withId = (jobId: unknown) => ({ bullmq: JSON.stringify({ opts: { jobId } }) })

test('a tick id precedes a custom id, which precedes the receipt id', () => {
  expect(idOf(RECEIPT, { ...withId('order-1'), ...tickHeaders('daily', 5000) })).toBe('repeat:daily:5000')
  expect(idOf(RECEIPT, withId('order-1'))).toBe('order-1')
  for (const headers of [undefined, withId(''), withId(7), { bullmq: '{' }, { 'schedule-id': 'daily' }])
    expect(idOf(RECEIPT, headers)).toBe(RECEIPT)
})

test("a scheduler's id may contain colons", () => {
  expect(parseTickId('repeat:a:1:5000')).toEqual({ schedulerId: 'a:1', time: 5000 })
  expect(parseTickId('repeat:daily')).toBeUndefined()
})

test('a position is a receipt id only in its own topic', () => {
  expect([RECEIPT, 'ticket:1.2:mail'].map((id) => isReceiptId(id, 'mail'))).toEqual([true, true])
  expect([RECEIPT, 'order-1', ''].map((id) => isReceiptId(id, 'post'))).toEqual([false, false, false])
})

test('an id is its own key, unless it is over 200 bytes or malformed', () => {
  expect(keyOf('é'.repeat(100))).toBe('é'.repeat(100))
  for (const id of ['é'.repeat(101), '\ud800']) expect(keyOf(id)).toMatch(/^[\da-f]{64}$/)
})

test('distinct deduplication ids have distinct keys with one colon', () => {
  expect(['a:b', 'a%3Ab'].map(deduplicationKeyOf)).toEqual(['deduplication:a%3Ab', 'deduplication:a%253Ab'])
})
