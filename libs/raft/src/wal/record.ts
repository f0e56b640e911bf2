import { BoundedReader, unboxed } from '@sluice/foundation'
import {
  type Entry,
  EntryKind,
  type HardState,
  type LogIndex,
  type NodeId,
  type RaftGroupId,
  type SnapshotMeta,
  type Term,
} from '../core/types.js'
import { type GroupDefinition, type GroupSummary, NAME_BYTES_MAX, UUID_BYTES } from './group-definition.js'

/*
 * A record: type u8 | flags u8 | pad u16 | group u32 | payloadBytes u32 | payload
 *
 *   GROUP_DEF   uuid 16 B | nameBytes u16 | name UTF-8
 *   HARDSTATE   term u64 | commit u64 | vote u32
 *   ENTRIES     term u64 | first index u64 | count u32 | length u32 × count | kind u8 × count | data
 *   TRUNCATE    from u64
 *   COMPACT     up to u64 | term u64
 *   SNAPSHOT    index u64 | term u64 | configuration           the group's log restarts after it
 *   GROUP_DEL   nothing
 *   CHECKPOINT  count u32 | per group: id u32 | uuid 16 B | term u64 | commit u64 | vote u32 |
 *               truncation index u64 | its term u64 | last index u64 | its term u64 | nameBytes u16 | name
 *   COPIES      first index u64 | count u32 | term u64 × count | length u32 × count | kind u8 × count | data
 *               copies of the log's oldest entries, so that older segments can be deleted
 *   BASE        configuration at the truncation point; follows a COMPACT that changed it, and follows
 *               every CHECKPOINT for each group that has one
 */

export const RecordType = {
  GROUP_DEF: 1,
  HARDSTATE: 2,
  ENTRIES: 3,
  TRUNCATE: 4,
  COMPACT: 5,
  SNAPSHOT: 6,
  GROUP_DEL: 7,
  CHECKPOINT: 8,
  BASE: 9,
  COPIES: 10,
} as const
export type RecordType = (typeof RecordType)[keyof typeof RecordType]

export const RECORD_HEADER_BYTES = 12
export const HARD_STATE_BYTES = 20
export const ENTRIES_HEAD_BYTES = 20
/** Length and kind. */
export const ENTRY_HEAD_BYTES = 5
export const COPIES_HEAD_BYTES = 12
/** Term, length and kind. */
export const COPY_HEAD_BYTES = 13
export const SNAPSHOT_HEAD_BYTES = 16
/** Excludes the group's name. */
export const SUMMARY_HEAD_BYTES = 74

export type WalRecord =
  | { readonly type: typeof RecordType.GROUP_DEF; readonly definition: GroupDefinition }
  | { readonly type: typeof RecordType.HARDSTATE; readonly group: RaftGroupId; readonly state: HardState }
  | {
      readonly type: typeof RecordType.ENTRIES
      readonly group: RaftGroupId
      readonly term: Term
      readonly first: LogIndex
      readonly lengths: Uint32Array
      readonly kinds: Uint8Array
      /** Byte offset of the first entry's data within the batch. The data of the other entries follows it. */
      readonly dataAt: number
    }
  | { readonly type: typeof RecordType.TRUNCATE; readonly group: RaftGroupId; readonly from: LogIndex }
  | {
      readonly type: typeof RecordType.COMPACT
      readonly group: RaftGroupId
      readonly index: LogIndex
      readonly term: Term
    }
  | {
      readonly type: typeof RecordType.SNAPSHOT
      readonly group: RaftGroupId
      readonly snapshot: SnapshotMeta
    }
  | {
      readonly type: typeof RecordType.BASE
      readonly group: RaftGroupId
      readonly configuration: Uint8Array
    }
  | {
      readonly type: typeof RecordType.COPIES
      readonly group: RaftGroupId
      /** Each entry's data is a view into the batch's buffer. */
      readonly copies: readonly Entry[]
      /** Byte offset of the first copied entry's data within the batch. The data of the other entries follows it. */
      readonly dataAt: number
    }
  | { readonly type: typeof RecordType.GROUP_DEL; readonly group: RaftGroupId }
  | { readonly type: typeof RecordType.CHECKPOINT; readonly summaries: readonly GroupSummary[] }

/** A record has a valid checksum, but content that no version of this library writes. */
export class RecordError extends Error {
  override readonly name = 'RecordError'
}

/** A record is intact, but has a type that a later software version introduced. */
export class UnknownRecordError extends RecordError {}

export function checkpointBytes(summaries: readonly GroupSummary[]): number {
  let sizeBytes = RECORD_HEADER_BYTES + 4
  for (const { name } of summaries) sizeBytes += SUMMARY_HEAD_BYTES + Buffer.byteLength(name)
  return sizeBytes
}

/** Returns 0 without a configuration. */
export function baseBytes(configuration: Uint8Array | undefined): number {
  return configuration === undefined ? 0 : RECORD_HEADER_BYTES + configuration.length
}

export function definitionBytes(name: string): number {
  return RECORD_HEADER_BYTES + UUID_BYTES + 2 + Buffer.byteLength(name)
}

export function copiesBytes(copies: readonly Entry[]): number {
  let sizeBytes = RECORD_HEADER_BYTES + COPIES_HEAD_BYTES
  for (const { data } of copies) sizeBytes += COPY_HEAD_BYTES + data.length
  return sizeBytes
}

/** Counts one record per term. */
export function entriesBytes(entries: readonly Entry[]): number {
  let sizeBytes = 0
  let term = 0
  for (const entry of entries) {
    if (entry.term !== term) sizeBytes += RECORD_HEADER_BYTES + ENTRIES_HEAD_BYTES
    term = entry.term
    sizeBytes += ENTRY_HEAD_BYTES + entry.data.length
  }
  return sizeBytes
}

/**
 * Decodes the records of an intact batch, in order.
 * @param bodyAt offset of the first record in `batch`
 * @throws RecordError
 */
export function* decodeRecords(
  batch: Uint8Array,
  bodyAt: number,
  recordCount: number,
  bodyBytes: number,
): Generator<WalRecord> {
  const reader = new PayloadReader(batch, bodyAt, bodyAt + bodyBytes)
  for (let i = 0; i < recordCount; i++) {
    const type = reader.u32()
    const group = reader.u32() as RaftGroupId
    const payload = reader.part(reader.u32())
    yield decodeRecord(type as RecordType, group, payload)
    payload.end()
  }
  reader.end()
}

function decodeRecord(type: RecordType, group: RaftGroupId, payload: PayloadReader): WalRecord {
  switch (type) {
    case RecordType.GROUP_DEF:
      return { type, definition: { id: group, uuid: payload.copy(UUID_BYTES), name: payload.name() } }
    case RecordType.HARDSTATE:
      return { type, group, state: payload.hardState() }
    case RecordType.ENTRIES:
      return decodeEntries(group, payload)
    case RecordType.TRUNCATE:
      return { type, group, from: payload.u64() }
    case RecordType.COMPACT:
      return { type, group, index: payload.u64(), term: payload.u64() }
    case RecordType.SNAPSHOT:
      return {
        type,
        group,
        snapshot: { index: payload.u64(), term: payload.u64(), configuration: payload.copy() },
      }
    case RecordType.BASE:
      return { type, group, configuration: payload.copy() }
    case RecordType.COPIES:
      return decodeCopies(group, payload)
    case RecordType.GROUP_DEL:
      return { type, group }
    case RecordType.CHECKPOINT:
      return {
        type,
        summaries: Array.from({ length: payload.count(SUMMARY_HEAD_BYTES) }, () => payload.summary()),
      }
    default:
      throw new UnknownRecordError(`record type ${String(type satisfies never)} is unknown`)
  }
}

function decodeEntries(group: RaftGroupId, payload: PayloadReader): WalRecord {
  const term = payload.u64()
  const first = payload.u64()
  const count = payload.count(ENTRY_HEAD_BYTES)
  const lengths = new Uint32Array(count)
  for (let i = 0; i < count; i++) lengths[i] = payload.u32()
  const kinds = payload.kinds(count)
  const dataAt = payload.at
  for (let i = 0; i < count; i++) payload.skip(lengths[i]!)
  return { type: RecordType.ENTRIES, group, term, first, lengths, kinds, dataAt }
}

function decodeCopies(group: RaftGroupId, payload: PayloadReader): WalRecord {
  const first = payload.u64()
  const count = payload.count(COPY_HEAD_BYTES)
  const terms = Array.from({ length: count }, () => payload.u64())
  const lengths = Array.from({ length: count }, () => payload.u32())
  const kinds = payload.kinds(count)
  const dataAt = payload.at
  const copies = terms.map((term, i) => ({
    index: first + i,
    term,
    kind: kinds[i]! as EntryKind,
    data: payload.bytes(lengths[i]!),
  }))
  return { type: RecordType.COPIES, group, copies, dataAt }
}

const KINDS: ReadonlySet<number> = new Set(Object.values(EntryKind))

/** Reads the fields of a record sequentially, with bounds checks. */
class PayloadReader extends BoundedReader {
  u64(): number {
    const value = this.u32() + this.u32() * 2 ** 32
    if (!Number.isSafeInteger(value)) throw new RecordError('a number in a record is not a safe integer')
    return unboxed(value)
  }

  /** Reads a count of items of at least `bytesEach` bytes, and checks that they fit into the record. */
  count(bytesEach: number): number {
    const count = this.u32()
    if (count * bytesEach > this.remaining)
      throw new RecordError('a record declares more items than fit into its size')
    return count
  }

  copy(count = this.remaining): Uint8Array {
    return Uint8Array.from(this.bytes(count))
  }

  kinds(count: number): Uint8Array {
    const kinds = this.copy(count)
    for (const kind of kinds)
      if (!KINDS.has(kind)) throw new UnknownRecordError(`entry kind ${kind} is unknown`)
    return kinds
  }

  name(): string {
    const lengthBytes = this.buffer.readUInt16LE(this.skip(2))
    if (lengthBytes > NAME_BYTES_MAX) throw new RecordError('a Raft group name exceeds the size limit')
    return Buffer.from(this.copy(lengthBytes)).toString('utf8')
  }

  hardState(): HardState {
    return { term: this.u64(), commit: this.u64(), vote: this.u32() as NodeId | 0 }
  }

  summary(): GroupSummary {
    const id = this.u32() as RaftGroupId
    const uuid = this.copy(UUID_BYTES)
    const hardState = this.hardState()
    const compactedIndex = this.u64()
    const compactedTerm = this.u64()
    const lastIndex = this.u64()
    const lastTerm = this.u64()
    if (lastIndex < compactedIndex || lastTerm < compactedTerm)
      throw new RecordError(`the last entry of Raft group ${id} precedes its last truncated entry`)
    return { id, uuid, hardState, compactedIndex, compactedTerm, lastIndex, lastTerm, name: this.name() }
  }

  part(sizeBytes: number): PayloadReader {
    const start = this.skip(sizeBytes)
    return new PayloadReader(this.buffer, start, start + sizeBytes)
  }

  protected malformed(predicate: string): Error {
    return new RecordError(`a record ${predicate}`)
  }
}
