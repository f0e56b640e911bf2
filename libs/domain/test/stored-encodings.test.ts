/* Released versions have stored these values, so they must never change. See `docs/internals/versioning.md`. */
import { expect, test } from '@jest/globals'
import { delayedTicket, positionOfTicket, ticketBaseOf } from '../src/delayed-ticket.js'
import { keylessTicketsFor, ticketSpan, topicTicketHashes } from '../src/keyless-tickets.js'
import { markLogEpoch, newLogEpoch } from '../src/log-epoch.js'
import { receiptHeader, ticketJobId } from '../src/receipt-id.js'
import { scheduleEntryOf, scheduleRecord, TICKET_BASE_BYTES } from '../src/schedule-entry.js'

const NOW = 1_800_000_000_000
const UUID = '0f8fad5b-d9cb-469f-a165-70867728950e'

test('a log epoch is 1,024 times its start time, and its mark is 2^52', () => {
  const epoch = newLogEpoch(NOW, { below: () => 5 })
  expect([epoch, markLogEpoch(epoch)]).toEqual([1_843_200_000_000_005, 6_346_799_627_370_501])
})

test("the digits of a delayed job's ticket hash describe its block", () => {
  const hashes = topicTicketHashes(`4663.${NOW}`)
  expect(hashes).toEqual([
    { hash: '12ffffffff80000000001200185c5000', distance: 200 },
    { hash: '12ffffffff60000000001200185c5000', distance: 8 },
    { hash: '12ffffffff40000000001230185c5000', distance: 8 },
    { hash: '12ffffffff20000000001234185c5000', distance: 0 },
    { hash: '12ffffffff00000000001237185c5000', distance: 0 },
  ])
  expect(hashes.map(({ hash }) => ticketSpan(hash))).toEqual([256, 64, 16, 4, 1])

  const records = [4660, 4661, 4662, 4663].map((sequence) => ({ keyless: { ticket: `${sequence}.${NOW}` } }))
  expect(keylessTicketsFor(records, 7)).toEqual([
    { hash: '12ffffffff20000000001234185c5000', index: 3, at: 7 },
  ])
})

test("an outbox job's ticket hash begins like a block of one", () => {
  expect(topicTicketHashes(UUID)).toEqual([{ hash: 'bfffffffff059509be18bda798f272fc', distance: 0 }])
})

test('a receipt id is the text of the header sluice.receipt', () => {
  expect(receiptHeader(ticketJobId(UUID, 'order-7'))).toEqual({
    key: 'sluice.receipt',
    value: Buffer.from(`ticket:${UUID}:order-7`),
  })
})

test("a delayed job's ticket adds its base to its sequence", () => {
  const base = ticketBaseOf('seed')
  expect(delayedTicket(7, NOW, base)).toBe(`132966902268167.${NOW}`)
  const positionOf = (ticket: string) => positionOfTicket(ticket, [base + 1e12, 0, base])
  expect(positionOf(delayedTicket(7, NOW, base))).toEqual({ base, key: [NOW, 7] })
  expect(positionOf(delayedTicket(7, NOW))).toEqual({ base: 0, key: [NOW, 7] })
})

test.each([{}, { partition: 1 }])(
  'a ticket base adds a constant size to an entry with the details %j',
  (details) => {
    const message = { dueAt: NOW, name: undefined, key: null, value: Buffer.from('m'), details }
    const based = { ...message, details: { ...details, ticketBase: 1e14 } }
    const [plain, record] = [message, based].map((one) => scheduleRecord({ kind: 'add', message: one }, NOW))
    const [before, after] = [plain!, record!].map(({ headers }) => Buffer.from(headers[0]!.value!).toString())
    expect(after).toBe(`${before!.slice(0, -1)},"ticketBase":100000000000000}`)
    expect(after!.length - before!.length).toBe(TICKET_BASE_BYTES)
    expect(scheduleEntryOf(record!)).toEqual({ kind: 'add', message: based })
  },
)
