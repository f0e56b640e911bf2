import { batchHeader } from './first-record.js'
import type { RecordData } from './record-batch.js'

/** In the batch's first record, so that a key is freed atomically with the entry that removes its message. */
const FREED_HEADER = 'sluice.freed'

/** The hashes of the dedup keys that a batch of a schedule log frees. */
export interface FreedKeys {
  readonly released: readonly string[]
  readonly cancelled: readonly string[]
}

export function withFreedKeys(records: readonly RecordData[], freed: FreedKeys): readonly RecordData[] {
  if (freed.released.length + freed.cancelled.length === 0) return records
  const first = records[0]!
  const header = { key: FREED_HEADER, value: Buffer.from(JSON.stringify(freed)) }
  return records.with(0, { ...first, headers: [...first.headers, header] })
}

export function freedKeysOf(batch: Uint8Array): FreedKeys | undefined {
  const json = batchHeader(batch, FREED_HEADER)
  return json === null ? undefined : (JSON.parse(Buffer.from(json).toString()) as FreedKeys)
}
