import { corrupt } from './byte-reader.js'
import { batchHeader } from './first-record.js'
import { ticketHash } from './dedup-key.js'
import { scheduledKeyOfTicket } from './delayed-ticket.js'
import type { RecordData } from './record-batch.js'
import type { ScheduledKey } from './schedule-entry.js'

/*
 * The tickets that belong to no dedup key are in a header of their batch's first record, each as:
 *
 *   hash 16 bytes | index u32 | at f64          little endian
 *
 * Delayed messages that were published together are usually released together. An aligned block of them, with one due
 * time and consecutive sequences and offsets, shares the ticket of its last message. A block's hash has these hex digits:
 *
 *   bucket 2 | KEYLESS_TAG 8 | log2(size) 1 | first sequence 13 | low bits of the due time 8
 *
 * Any other keyless ticket begins like a block of one, and ends with a hash.
 */
const TICKETS_HEADER = 'sluice.keyless-tickets'
const TICKET_BYTES = 28
export const KEYLESS_TAG = 'ffffffff'
const BLOCK_SIZES = [256, 64, 16, 4, 1] as const

export interface KeylessTicket {
  readonly hash: string
  /** The index of the record in its batch. */
  readonly index: number
  readonly at: number
}

/** `dueAt` is set for a source's message that goes to a schedule log. */
export interface Ticketed {
  readonly keyless?: { readonly ticket: string; readonly dueAt?: number | undefined } | undefined
}

/** Returns the hash under which a schedule log records what has happened to a job. */
export function logTicketHash(event: 'delayed' | 'cancelled', ticket: string): string {
  return taggedHash(event, ticket)
}

/** Returns the hashes under which a topic may have a ticket. The job is `distance` messages before the stored offset. */
export function topicTicketHashes(
  ticket: string,
): readonly { readonly hash: string; readonly distance: number }[] {
  const key = scheduledKeyOfTicket(ticket)
  if (key === undefined) return [{ hash: taggedHash('', ticket), distance: 0 }]
  return BLOCK_SIZES.map((size) => ({ hash: blockHash(key, size), distance: size - 1 - (key[1] % size) }))
}

export function isKeylessHash(hash: string): boolean {
  return hash.startsWith(KEYLESS_TAG, 2)
}

/** Returns at least the number of messages that share a stored ticket. */
export function ticketSpan(hash: string): number {
  return isKeylessHash(hash) ? 2 ** Number.parseInt(hash[2 + KEYLESS_TAG.length]!, 16) : 1
}

export function keylessTicketsFor(records: readonly Ticketed[], now: number): readonly KeylessTicket[] {
  const keys = records.map(({ keyless }) => keyless && scheduledKeyOfTicket(keyless.ticket))
  const tickets: KeylessTicket[] = []
  for (let index = 0; index < records.length; index++) {
    const [key, { keyless }] = [keys[index], records[index]!]
    if (key !== undefined) {
      const size = blockSizeAt(keys, index)
      index += size - 1
      tickets.push({ hash: blockHash(key, size), index, at: now })
    } else if (keyless !== undefined) {
      const { ticket, dueAt } = keyless
      const hash = dueAt === undefined ? taggedHash('', ticket) : logTicketHash('delayed', ticket)
      tickets.push({ hash, index, at: dueAt ?? now })
    }
  }
  return tickets
}

export function withKeylessTickets(
  records: readonly RecordData[],
  tickets: readonly KeylessTicket[],
): readonly RecordData[] {
  if (tickets.length === 0) return records
  const value = Buffer.alloc(tickets.length * TICKET_BYTES)
  for (const [i, { hash, index, at }] of tickets.entries()) {
    value.write(hash, i * TICKET_BYTES, 'hex')
    value.writeDoubleLE(at, value.writeUInt32LE(index, i * TICKET_BYTES + 16))
  }
  const first = records[0]!
  return records.with(0, { ...first, headers: [...first.headers, { key: TICKETS_HEADER, value }] })
}

/** @throws BrokerError CORRUPT_BATCH */
export function readKeylessTickets(batch: Uint8Array): readonly KeylessTicket[] | undefined {
  const value = batchHeader(batch, TICKETS_HEADER)
  if (value === null) return undefined
  if (value.length % TICKET_BYTES !== 0) throw corrupt('its tickets are malformed')
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  const tickets: KeylessTicket[] = []
  for (let from = 0; from < bytes.length; from += TICKET_BYTES)
    tickets.push({
      hash: bytes.toString('hex', from, from + 16),
      index: bytes.readUInt32LE(from + 16),
      at: bytes.readDoubleLE(from + 20),
    })
  return tickets
}

function blockSizeAt(keys: readonly (ScheduledKey | undefined)[], first: number): number {
  const [dueAt, sequence] = keys[first]!
  const sizeMax = BLOCK_SIZES.find((size) => sequence % size === 0)!
  let count = 1
  while (
    count < sizeMax &&
    keys[first + count]?.[0] === dueAt &&
    keys[first + count]![1] === sequence + count
  )
    count++
  return BLOCK_SIZES.find((size) => size <= count)!
}

/** All blocks that can contain a message are in one bucket, because a lookup checks the proof of each bucket. */
function blockHash([dueAt, sequence]: ScheduledKey, size: number): string {
  const bucket = Math.floor(sequence / BLOCK_SIZES[0]) % 256
  return (
    hex(bucket, 2) +
    KEYLESS_TAG +
    hex(Math.log2(size), 1) +
    hex(sequence - (sequence % size), 13) +
    hex(dueAt % 16 ** 8, 8)
  )
}

function taggedHash(kind: string, ticket: string): string {
  const hash = ticketHash(kind, ticket)
  return `${hash.slice(0, 2)}${KEYLESS_TAG}0${hash.slice(2)}`.slice(0, hash.length)
}

function hex(value: number, digitCount: number): string {
  return value.toString(16).padStart(digitCount, '0')
}
