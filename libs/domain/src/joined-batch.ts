import { invariant } from '@sluice/foundation'
import { appendTimeOf } from './append-time.js'
import { withoutBatchHeaders } from './batch-slice.js'
import { timeOfBatch } from './batch-time.js'
import { ByteReader, corrupt, varlongSize, writeVarlong } from './byte-reader.js'
import { isDeadLetterBatch, isMovedBatch } from './dead-letter-origin.js'
import { readDedupEntries, withDedupEntries } from './dedup-entries.js'
import { batchHeader } from './first-record.js'
import { logAppendTimeOf } from './log-append-time.js'
import { logEpochOf, withLogEpoch } from './log-epoch.js'
import { toOffset } from './offset.js'
import {
  decodeRecords,
  isSparse,
  readBatchHeader,
  stampBatch,
  type StoredRecord,
  verifyRecordBatch,
} from './record-batch.js'
import { encodeRecordBatch } from './record-encoder.js'

/*
 * A joined batch is an ordinary record batch with the messages of several small ones, its parts. A header of its first
 * record has four varlongs for each part:
 *
 *   record count | size | append time − that of the previous part | append time − arrival time
 */
const PARTS_HEADER = 'sluice.parts'

/** The key of a joined batch's only deduplication entry, which has the arrival time of its newest part. */
export const JOINED_KEY = 'f'.repeat(32)
/** The parts of a joined batch arrived within this time of each other. */
export const JOINED_SPAN_MS = 3_600_000

/** A batch as it was before joining. Times are in milliseconds since the epoch. */
export interface JoinedPart {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly sizeBytes: number
  readonly appendedAt: number
  /** The time by which retention measures its age. */
  readonly arrivedAt: number
}

/** The contents of one or more consecutive batches. */
export interface Joinable {
  readonly parts: readonly JoinedPart[]
  /** Without batch headers. */
  readonly records: readonly StoredRecord[]
  readonly leaderEpoch: number
  readonly logEpoch: number | undefined
}

/**
 * Returns `undefined` if the batch has a property that a joined batch cannot preserve.
 * @throws BrokerError CORRUPT_BATCH, so that damage never gets a valid checksum
 */
export function toJoinable(batch: Uint8Array): Joinable | undefined {
  const header = verifyRecordBatch(batch)
  const appendedAt = appendTimeOf(batch)
  const [arrival] = readDedupEntries(batch)
  if (appendedAt === undefined || arrival === undefined || isSparse(header)) return undefined
  // Kafka's format has one such time for a whole batch.
  if (logAppendTimeOf(batch) !== undefined) return undefined
  // Redrives and backups recognise these by their batch.
  if (isMovedBatch(batch) || isDeadLetterBatch(batch)) return undefined
  // A seek finds implausible timestamps under their batch's arrival time.
  if (timeOfBatch(header, [arrival]) !== header.maxTimestamp) return undefined
  const records = decodeRecords(batch).map(withoutBatchHeaders)
  if (!records.every(isEncodable)) return undefined
  const { baseOffset, lastOffsetDelta, sizeBytes, leaderEpoch } = header
  const lastOffset = baseOffset + lastOffsetDelta
  const parts = [{ baseOffset, lastOffset, sizeBytes, appendedAt, arrivedAt: arrival.at }]
  return { parts, records, leaderEpoch, logEpoch: logEpochOf(batch) }
}

/** A timestamp's delta must not overflow, and decoding has altered a header name that is not UTF-8. */
function isEncodable({ timestamp, headers }: StoredRecord): boolean {
  return timestamp >= 0 && headers.every(({ key }) => !key.includes('\uFFFD'))
}

export function encodeJoinedBatch({ parts, records, leaderEpoch, logEpoch }: Joinable): Uint8Array {
  const first = records[0]!
  invariant(
    records.every(({ offset }, i) => offset === first.offset + i),
    'joined messages have consecutive offsets',
  )
  const at = Math.max(...parts.map(({ arrivedAt }) => arrivedAt))
  const headers = [...first.headers, { key: PARTS_HEADER, value: encodeParts(parts) }]
  const described = withLogEpoch(records.with(0, { ...first, headers }), logEpoch)
  const batch = encodeRecordBatch({
    records: withDedupEntries(described, [{ id: JOINED_KEY, at, first: 0, count: 1 }]),
  })
  stampBatch(batch, first.offset, leaderEpoch)
  return batch
}

function encodeParts(parts: readonly JoinedPart[]): Uint8Array {
  const values = parts.flatMap(({ baseOffset, lastOffset, sizeBytes, appendedAt, arrivedAt }, i) => [
    lastOffset + 1 - baseOffset,
    sizeBytes,
    appendedAt - (parts[i - 1]?.appendedAt ?? 0),
    appendedAt - arrivedAt,
  ])
  const packed = new Uint8Array(values.reduce((sum, value) => sum + varlongSize(value), 0))
  let at = 0
  for (const value of values) at = writeVarlong(packed, at, value)
  return packed
}

export function isJoined(batch: Uint8Array): boolean {
  return batchHeader(batch, PARTS_HEADER) !== null
}

/**
 * Returns `undefined` unless the batch is joined.
 * @throws BrokerError CORRUPT_BATCH
 */
export function joinedPartsOf(batch: Uint8Array): readonly JoinedPart[] | undefined {
  const packed = batchHeader(batch, PARTS_HEADER)
  if (packed === null) return undefined
  const header = readBatchHeader(batch)
  const reader = new ByteReader(packed, 0, packed.length)
  const parts: JoinedPart[] = []
  let baseOffset: number = header.baseOffset
  let appendedAt = 0
  while (reader.position < packed.length) {
    const lastOffset = baseOffset + reader.varint() - 1
    if (lastOffset < baseOffset) throw corrupt('one of its parts has no record')
    const sizeBytes = reader.varint()
    appendedAt += reader.varlong()
    parts.push({ baseOffset, lastOffset, sizeBytes, appendedAt, arrivedAt: appendedAt - reader.varlong() })
    baseOffset = lastOffset + 1
  }
  if (baseOffset !== header.baseOffset + header.recordCount)
    throw corrupt('its parts do not match its records')
  return parts
}

/** Returns the append time of one of a batch's messages, whether or not the batch is joined. */
export function appendTimeAt(batch: Uint8Array, offset: number): number | undefined {
  return (
    appendTimeOf(batch) ?? joinedPartsOf(batch)?.find(({ lastOffset }) => lastOffset >= offset)?.appendedAt
  )
}

/** Returns the total size of a joined batch's parts, or `undefined` unless the batch is joined. */
export function sizeBeforeJoining(batch: Uint8Array): number | undefined {
  return joinedPartsOf(batch)?.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

/** Returns a joined batch without the parts before `offset`, or `undefined` unless a part begins there. */
export function joinedBatchFrom(batch: Uint8Array, offset: number): Uint8Array | undefined {
  const parts = joinedPartsOf(batch)?.filter(({ baseOffset }) => baseOffset >= offset)
  if (parts?.[0]?.baseOffset !== offset) return undefined
  return encodeJoinedBatch({
    parts,
    records: decodeRecords(batch, toOffset(offset)).map(withoutBatchHeaders),
    leaderEpoch: readBatchHeader(batch).leaderEpoch,
    logEpoch: logEpochOf(batch),
  })
}
