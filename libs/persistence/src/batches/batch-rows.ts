import {
  isJoined,
  packedDedupEntries,
  readBatchHeader,
  type RecordPositions,
  recordPositions,
} from '@sluice/domain'
import { freeBuffer, invariant } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import { CompiledQuery } from 'kysely'
import { byteaArray } from '../connection/binary-array.js'
import { type CopyField, writeBinaryCopy } from '../connection/binary-copy.js'
import { CopyInput } from '../connection/copy-input.js'
import type { Database } from '../connection/database.js'

/** A partition's newest timestamp and total bytes up to and including a batch. They are stored with each batch. */
export interface RunningTotals {
  readonly latestTimestamp: number
  readonly endBytes: number
}

const COLUMNS = `group_id, slice, base_offset, last_offset, term, raft_index, base_timestamp, max_timestamp,
  latest_timestamp, end_bytes, bytes, runs, timestamp_deltas, key_starts, key_lengths, value_starts, value_lengths,
  offset_deltas, keys, producer_id`

const MOVE_COMPRESSED = `
  WITH compressed AS (DELETE FROM compressing_batches RETURNING ${COLUMNS})
  INSERT INTO record_batches (${COLUMNS}) TABLE compressed`

type Row = readonly CopyField[]

/** From this average record size, decompressing the values would dominate a search by key. */
const LARGE_RECORD_BYTES = 1536
/** The largest share of a batch's size that the copy of its keys may add. */
const COPIED_KEYS_SHARE = 1 / 16

/** Collects rows of `record_batches` for one COPY statement. */
export class BatchRows {
  readonly #rows: Row[] = []
  readonly #joinedRows: Row[] = []
  readonly #slice: number
  /** The partitions whose collected batches have offset gaps from compaction. */
  readonly sparseGroupIds = new Set<number>()

  constructor(slice: number) {
    this.#slice = slice
  }

  add(groupId: number, batch: StoredBatch, upTo: RunningTotals): void {
    const header = checkedHeader(batch)
    const positions = recordPositions(batch.bytes, header)
    const { offsetDeltas } = positions
    if (offsetDeltas !== undefined) this.sparseGroupIds.add(groupId)
    const runs = packedDedupEntries(batch.bytes)
    const rows = isJoined(batch.bytes) ? this.#joinedRows : this.#rows
    rows.push([
      { integer: groupId },
      { integer: this.#slice },
      batch.baseOffset,
      batch.lastOffset,
      batch.term,
      batch.index,
      header.baseTimestamp,
      batch.maxTimestamp,
      upTo.latestTimestamp,
      upTo.endBytes,
      batch.bytes,
      runs?.length === 0 ? null : runs,
      { elementBytes: 8, values: positions.timestampDeltas },
      { elementBytes: 4, values: positions.keyStarts },
      { elementBytes: 4, values: positions.keyLengths },
      { elementBytes: 4, values: positions.valueStarts },
      { elementBytes: 4, values: positions.valueLengths },
      offsetDeltas === undefined ? null : { elementBytes: 4, values: offsetDeltas },
      copiedKeys(batch.bytes, positions),
      header.producerId < 0n ? null : header.producerId,
    ])
  }

  async insert(transaction: Database): Promise<void> {
    if (this.#rows.length > 0) await copyRows(transaction, 'record_batches', this.#rows)
    if (this.#joinedRows.length === 0) return
    await copyRows(transaction, 'compressing_batches', this.#joinedRows)
    await transaction.executeQuery(CompiledQuery.raw(MOVE_COMPRESSED))
  }
}

async function copyRows(db: Database, table: string, rows: readonly Row[]): Promise<void> {
  const statement = `COPY ${table} (${COLUMNS}) FROM STDIN (FORMAT binary)`
  const { parts, buffer } = writeBinaryCopy(rows)
  await db.executeQuery(CompiledQuery.raw(statement, [new CopyInput(parts)]))
  freeBuffer(buffer)
}

/** Returns the `keys` column. A null key is empty in it. */
function copiedKeys(batch: Uint8Array, { keyStarts, keyLengths }: RecordPositions): Uint8Array | null {
  if (batch.length < keyLengths.length * LARGE_RECORD_BYTES || keyLengths.every((length) => length < 0))
    return null
  const keys = byteaArray(
    keyStarts.map((start, i) => batch.subarray(start, start + Math.max(0, keyLengths[i]!))),
  )
  return keys.length <= batch.length * COPIED_KEYS_SHARE ? keys : null
}

export function checkedHeader(batch: StoredBatch): ReturnType<typeof readBatchHeader> {
  const header = readBatchHeader(batch.bytes)
  invariant(header.baseOffset === batch.baseOffset, 'a batch is stored under the offset it carries')
  invariant(
    header.baseOffset + header.lastOffsetDelta === batch.lastOffset,
    'a batch has the offsets that its header declares',
  )
  return header
}
