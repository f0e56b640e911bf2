import { createHash } from 'node:crypto'
import type { RecordData, RecordHeader } from './record-batch.js'

/**
 * The name of the header that carries a message's dedup key to consumers. Partitions do not deduplicate by this header,
 * but by a hash of the key that is stored with the batch's idempotency keys.
 */
export const DEDUP_KEY_HEADER = 'sluice.dedup-key'

export function dedupKeyHeader(dedupKey: string): RecordHeader {
  return { key: DEDUP_KEY_HEADER, value: Buffer.from(dedupKey) }
}

export function dedupKeyOf({ headers }: Pick<RecordData, 'headers'>): string | undefined {
  const header = headers.find(({ key }) => key === DEDUP_KEY_HEADER)
  return header === undefined ? undefined : Buffer.from(header.value ?? []).toString()
}

export function dedupKeyHash(dedupKey: string): string {
  return hashOf(`d/${dedupKey}`)
}

/** Returns the hash that the ticks of a schedule share if they must not overlap. No dedup key has it. */
export function tickKeyHash(scheduleId: string): string {
  return hashOf(`r/${scheduleId}`)
}

/** A ticket distinguishes the publishes that share a dedup key. A source chooses a UUID for it. */
export function ticketHash(keyHash: string, ticket: string): string {
  return hashOf(`t/${keyHash}/${ticket}`)
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}
