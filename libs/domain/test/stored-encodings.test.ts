/* Released versions have stored these values, so they must never change. See `docs/internals/versioning.md`. */
import { expect, test } from '@jest/globals'
import { keylessTicketsFor, ticketSpan, topicTicketHashes } from '../src/keyless-tickets.js'
import { markLogEpoch, newLogEpoch } from '../src/log-epoch.js'
import { receiptHeader, ticketJobId } from '../src/receipt-id.js'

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
