import type { RecordData, RecordHeader } from './record-batch.js'

/** Carries the dedup key of a message to its consumers. Partitions deduplicate by the hash in the batch's dedup entries. */
export const DEDUP_KEY_HEADER = 'sluice.dedup-key'

export function dedupKeyHeader(dedupKey: string): RecordHeader {
  return { key: DEDUP_KEY_HEADER, value: Buffer.from(dedupKey) }
}

export function dedupKeyOf({ headers }: Pick<RecordData, 'headers'>): string | undefined {
  const header = headers.find(({ key }) => key === DEDUP_KEY_HEADER)
  return header === undefined ? undefined : Buffer.from(header.value ?? []).toString()
}
