import { BrokerError, readBatchHeader, timeOfBatchBytes, verifyRecordBatch } from '@sluice/domain'
import { BUILD_VERSION, Task } from '@sluice/foundation'
import { jsonPieces, LargeJsonParser } from '@sluice/metadata'
import type { PartitionSnapshot, StoredBatch } from '@sluice/partition'
import type { SnapshotMeta, SnapshotSource } from '@sluice/raft'
import { corrupt, fieldsOf, toState } from './snapshot-state.js'

/*
 * A partition's snapshot, little endian:
 *
 *   version u8 = 1 | stateBytes u32 | state, JSON without the batches
 *   for each batch from the start to the end of the partition, in order:
 *     bytes u32 | term f64 | index f64 | the record batch
 *
 * Version 2 ends after the state. The receiver fetches its missing batches separately.
 * Brokers before version 0.5.0 reject a state of more than 256 MiB.
 */
const WHOLE = 1
const HEAD_ONLY = 2
const HEAD_BYTES = 5
const BATCH_HEAD_BYTES = 20
const BATCH_BYTES_MAX = 64 * 1024 * 1024
const READ_BYTES = 256 * 1024
/** A snapshot's record batches are read in chunks of about this many bytes. */
const GATHER_BYTES = 1024 * 1024
const SNAPSHOT_WORK = 'partition snapshot'

interface SnapshotRow {
  readonly term: number
  readonly index: number
  readonly lastOffset: number
  readonly bytes: Uint8Array
}

/** Reads the next batches of a snapshot, starting at `fromOffset`. Returns an empty array at the end. */
export type ReadBatches = (fromOffset: number) => Promise<readonly SnapshotRow[]>

interface SnapshotParts {
  readonly meta: SnapshotMeta
  readonly state: PartitionSnapshot
  readonly content: { readonly batchCount: number; readonly batchBytes: number }
  readonly readBatches: ReadBatches
}

/**
 * Streams a partition snapshot without holding it in memory: batches are read on demand. A read at an earlier position
 * restarts the stream from the beginning.
 */
export class PartitionSnapshotSource implements SnapshotSource {
  readonly meta: SnapshotMeta
  readonly sizeBytes: number
  readonly #head: Buffer
  readonly #readBatches: ReadBatches
  readonly #logStart: number
  /** The buffered bytes of the snapshot, starting at byte offset `#position`. */
  #ready: Buffer
  #position = 0
  #nextOffset: number

  static async open(parts: SnapshotParts): Promise<PartitionSnapshotSource> {
    return new PartitionSnapshotSource(parts, await encodeHead(WHOLE, parts.state))
  }

  private constructor(parts: SnapshotParts, head: Buffer) {
    this.meta = parts.meta
    this.#readBatches = parts.readBatches
    this.#head = head
    this.#logStart = parts.state.logStart
    this.sizeBytes =
      this.#head.length + parts.content.batchCount * BATCH_HEAD_BYTES + parts.content.batchBytes
    this.#ready = this.#head
    this.#nextOffset = this.#logStart
  }

  async read(offset: number, lengthMax: number): Promise<Uint8Array> {
    if (offset < this.#position) this.#rewind()
    while (offset >= this.#position + this.#ready.length) {
      this.#position += this.#ready.length
      this.#ready = Buffer.alloc(0)
      if (!(await this.#fetch())) break
    }
    const start = offset - this.#position
    const length = Math.min(lengthMax, this.sizeBytes - offset)
    while (this.#ready.length < start + length && (await this.#fetch()));
    const bytes = Uint8Array.from(this.#ready.subarray(start, start + length))
    if (bytes.length === 0 && offset < this.sizeBytes)
      throw corrupt(`ends at ${offset} of ${this.sizeBytes} bytes because some of its batches were deleted`)
    this.#ready = this.#ready.subarray(start)
    this.#position = offset
    return bytes
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  #rewind(): void {
    this.#ready = this.#head
    this.#position = 0
    this.#nextOffset = this.#logStart
  }

  /** Appends the next batches to the buffer. Returns false if there are no more. */
  async #fetch(): Promise<boolean> {
    const rows = await this.#readBatches(this.#nextOffset)
    const last = rows.at(-1)
    if (last === undefined) return false
    if (readBatchHeader(rows[0]!.bytes).baseOffset > this.#nextOffset)
      throw corrupt(
        `has a gap at offset ${this.#nextOffset} because batches were deleted during the transfer`,
      )
    this.#nextOffset = last.lastOffset + 1
    const parts: Uint8Array[] = [this.#ready]
    for (const row of rows) parts.push(encodeBatchHead(row), row.bytes)
    this.#ready = Buffer.concat(parts)
    return true
  }
}

/** A snapshot that contains a partition's state but not its batches. */
export class PartitionHeadSource implements SnapshotSource {
  readonly meta: SnapshotMeta
  readonly #bytes: Uint8Array

  /** @param bytes the result of `encodePartitionState` */
  constructor(meta: SnapshotMeta, bytes: Uint8Array) {
    this.meta = meta
    this.#bytes = bytes
  }

  get sizeBytes(): number {
    return this.#bytes.length
  }

  read(offset: number, lengthMax: number): Promise<Uint8Array> {
    return Promise.resolve(this.#bytes.slice(offset, offset + lengthMax))
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}

export function encodePartitionState(state: PartitionSnapshot): Promise<Uint8Array> {
  return encodeHead(HEAD_ONLY, state)
}

/** @throws BrokerError CORRUPT_BATCH, UNSUPPORTED_VERSION */
export async function decodePartitionState(bytes: Uint8Array): Promise<PartitionSnapshot> {
  if (bytes[0] !== HEAD_ONLY) throw unsupported(bytes[0] ?? 0)
  const read = (offset: number, length: number) => Promise.resolve(bytes.subarray(offset, offset + length))
  return (await readHead(new SourceReader({ sizeBytes: bytes.length, read }), undefined)).state
}

function unsupported(version: number): BrokerError {
  return new BrokerError(
    'UNSUPPORTED_VERSION',
    `the partition snapshot has format ${version}, but version ${BUILD_VERSION} reads only formats ${WHOLE} (complete) and ${HEAD_ONLY} (state only)`,
    { component: 'broker', outcome: 'no' },
  )
}

interface Head {
  readonly state: PartitionSnapshot
  readonly isWhole: boolean
}

export function readPartitionHead(source: SnapshotSource): Promise<Head> {
  return readHead(new SourceReader(source), source.meta)
}

async function readHead(reader: SourceReader, meta: SnapshotMeta | undefined): Promise<Head> {
  const head = await reader.take(HEAD_BYTES, 0)
  const version = head.readUInt8(0)
  if (version !== WHOLE && version !== HEAD_ONLY) throw unsupported(version)
  const parser = new LargeJsonParser()
  const task = new Task(SNAPSHOT_WORK)
  try {
    for (let left = head.readUInt32LE(1); left > 0; left -= READ_BYTES) {
      parser.write(await reader.take(Math.min(left, READ_BYTES), 0))
      if (left > READ_BYTES && task.isDue(READ_BYTES / 1024)) await task.yield()
    }
    return { state: toState(parser.end(), meta), isWhole: version === WHOLE }
  } catch (error) {
    throw error instanceof SyntaxError ? corrupt('has a state that is not valid JSON') : error
  }
}

/** The batches are read lazily. */
export async function readPartitionSnapshot(
  source: SnapshotSource,
): Promise<{ readonly state: PartitionSnapshot; readonly batches: AsyncIterable<readonly StoredBatch[]> }> {
  const reader = new SourceReader(source)
  const { state, isWhole } = await readHead(reader, source.meta)
  if (!isWhole) throw unsupported(HEAD_ONLY)
  return { state, batches: readBatches(reader, state) }
}

async function* readBatches(
  reader: SourceReader,
  state: PartitionSnapshot,
): AsyncIterable<readonly StoredBatch[]> {
  let offset = state.logStart
  let gathered: StoredBatch[] = []
  let bytes = 0
  while (!reader.isAtEnd) {
    const batch = await readBatch(reader)
    // The log start offset may lie inside the first batch, if retention deleted the messages before it.
    const follows = offset === state.logStart ? batch.baseOffset <= offset : batch.baseOffset === offset
    if (!follows || batch.lastOffset < offset) throw corrupt(`has a gap at offset ${offset}`)
    offset = batch.lastOffset + 1
    gathered.push(batch)
    bytes += batch.bytes.length
    if (bytes < GATHER_BYTES) continue
    yield gathered
    gathered = []
    bytes = 0
  }
  if (offset !== state.nextOffset) throw corrupt(`ends at offset ${offset}, not at ${state.nextOffset}`)
  yield gathered
}

async function readBatch(reader: SourceReader): Promise<StoredBatch> {
  const head = await reader.take(BATCH_HEAD_BYTES)
  const sizeBytes = head.readUInt32LE(0)
  if (sizeBytes > BATCH_BYTES_MAX) throw corrupt('has a batch that exceeds the size limit')
  const term = head.readDoubleLE(4)
  const index = head.readDoubleLE(12)
  const bytes = Uint8Array.from(await reader.take(sizeBytes))
  const header = verifyRecordBatch(bytes)
  const { baseOffset, lastOffsetDelta } = header
  const maxTimestamp = timeOfBatchBytes(header, bytes)
  return { baseOffset, lastOffset: baseOffset + lastOffsetDelta, term, index, maxTimestamp, bytes }
}

function encodeBatchHead(row: SnapshotRow): Buffer {
  readBatchHeader(row.bytes)
  const head = Buffer.alloc(BATCH_HEAD_BYTES)
  head.writeUInt32LE(row.bytes.length, 0)
  head.writeDoubleLE(row.term, 4)
  head.writeDoubleLE(row.index, 12)
  return head
}

/** A state that fits into one piece is encoded at once. */
async function encodeHead(version: number, state: PartitionSnapshot): Promise<Buffer> {
  const parts = [Buffer.alloc(HEAD_BYTES)]
  const task = new Task(SNAPSHOT_WORK)
  for (const piece of jsonPieces(fieldsOf(state))) {
    if (parts.length > 1 && task.isDue(piece.length / 1024)) await task.yield()
    parts.push(Buffer.from(piece))
  }
  const bytes = Buffer.concat(parts)
  bytes.writeUInt8(version, 0)
  bytes.writeUInt32LE(bytes.length - HEAD_BYTES, 1)
  return bytes
}

type ByteSource = Pick<SnapshotSource, 'sizeBytes' | 'read'>

class SourceReader {
  readonly #source: ByteSource
  #buffer: Buffer = Buffer.alloc(0)
  #offset = 0

  constructor(source: ByteSource) {
    this.#source = source
  }

  get isAtEnd(): boolean {
    return this.#buffer.length === 0 && this.#offset >= this.#source.sizeBytes
  }

  async take(count: number, readAheadBytes = READ_BYTES): Promise<Buffer> {
    const parts = [this.#buffer]
    let have = this.#buffer.length
    while (have < count) {
      const bytes = await this.#source.read(this.#offset, Math.max(readAheadBytes, count - have))
      if (bytes.length === 0) throw corrupt('is truncated')
      this.#offset += bytes.length
      have += bytes.length
      parts.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
    }
    const joined = parts.length === 1 ? this.#buffer : Buffer.concat(parts, have)
    this.#buffer = joined.subarray(count)
    return joined.subarray(0, count)
  }
}
