import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION, Task } from '@sluice/foundation'
import { jsonPieces, LargeJsonParser } from '@sluice/metadata'
import type { PartitionSnapshot } from '@sluice/partition'
import type { SnapshotMeta, SnapshotSource } from '@sluice/raft'
import { corrupt, fieldsOf, toState } from './snapshot-state.js'

/*
 * A partition's snapshot, little endian:
 *
 *   version u8 = 2 | stateBytes u32 | state, JSON without the batches
 *
 * The receiver fetches its missing batches separately.
 */
const VERSION = 2
const HEAD_BYTES = 5
const READ_BYTES = 256 * 1024
const SNAPSHOT_WORK = 'partition snapshot'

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

/** A state that fits into one piece is encoded at once. */
export async function encodePartitionState(state: PartitionSnapshot): Promise<Uint8Array> {
  const parts = [Buffer.alloc(HEAD_BYTES)]
  const task = new Task(SNAPSHOT_WORK)
  for (const piece of jsonPieces(fieldsOf(state))) {
    if (parts.length > 1 && task.isDue(piece.length / 1024)) await task.yield()
    parts.push(Buffer.from(piece))
  }
  const bytes = Buffer.concat(parts)
  bytes.writeUInt8(VERSION, 0)
  bytes.writeUInt32LE(bytes.length - HEAD_BYTES, 1)
  return bytes
}

/** @throws BrokerError CORRUPT_BATCH, UNSUPPORTED_VERSION */
export function decodePartitionState(bytes: Uint8Array): Promise<PartitionSnapshot> {
  const read = (offset: number, length: number) => Promise.resolve(bytes.subarray(offset, offset + length))
  return readSnapshotState({ read })
}

type ByteSource = Pick<SnapshotSource, 'read'> & { readonly meta?: SnapshotMeta }

/** @throws BrokerError CORRUPT_BATCH, UNSUPPORTED_VERSION */
export async function readSnapshotState(source: ByteSource): Promise<PartitionSnapshot> {
  const head = await readExactly(source, 0, HEAD_BYTES)
  if (head[0] !== VERSION)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `the partition snapshot has format ${head[0]!}, but version ${BUILD_VERSION} reads only format ${VERSION}`,
      { component: 'broker', outcome: 'no' },
    )
  const end = HEAD_BYTES + head.readUInt32LE(1)
  const parser = new LargeJsonParser()
  const task = new Task(SNAPSHOT_WORK)
  try {
    for (let at = HEAD_BYTES; at < end; at += READ_BYTES) {
      parser.write(await readExactly(source, at, Math.min(end - at, READ_BYTES)))
      if (end - at > READ_BYTES && task.isDue(READ_BYTES / 1024)) await task.yield()
    }
    return toState(parser.end(), source.meta)
  } catch (error) {
    throw error instanceof SyntaxError ? corrupt('has a state that is not valid JSON') : error
  }
}

async function readExactly(source: ByteSource, offset: number, length: number): Promise<Buffer> {
  const parts: Uint8Array[] = []
  for (let have = 0; have < length;) {
    const bytes = await source.read(offset + have, length - have)
    if (bytes.length === 0) throw corrupt('is truncated')
    have += bytes.length
    parts.push(bytes)
  }
  return Buffer.concat(parts, length)
}
