import { invariant, secureRandomBytes } from '@sluice/foundation'
import type { RaftGroupId, SnapshotMeta } from '../core/types.js'
import type { SnapshotSource } from '../host/state-machine.js'
import { nodeFiles } from '../wal/files.js'
import { chunksOf, untilAborted } from './chunk-iteration.js'
import type { Draft } from './draft.js'
import {
  SnapshotAbandonedError,
  SnapshotBusyError,
  SnapshotClosedError,
  SnapshotMissingError,
  SnapshotTooLargeError,
} from './errors.js'
import type { SnapshotFiles } from './files.js'
import {
  CHUNK_BYTES_MAX,
  CHUNK_BYTES_MIN,
  CONFIGURATION_BYTES_MAX,
  CONTENT_ID_BYTES,
  type SnapshotHeader,
} from './format.js'
import { Gate } from './gate.js'
import type { IncomingSnapshot } from './incoming-snapshot.js'
import { Receptions } from './receptions.js'
import type { SnapshotContent } from './snapshot-content.js'
import { SnapshotDirectory } from './snapshot-directory.js'
import type { SnapshotStoreEvent } from './snapshot-event.js'
import type { SnapshotFileInfo } from './snapshot-file.js'
import type { StoredSnapshotSource } from './stored-snapshot.js'

export interface SnapshotStoreOptions {
  /** The snapshot directory, which is created if necessary. The caller must ensure that only one process opens it. */
  readonly directory: string
  readonly files?: SnapshotFiles
  /** Data bytes per checksummed chunk, from 16 bytes to 1 MiB. Default 64 KiB. */
  readonly chunkBytes?: number
  /** Maximum data size of one snapshot, in bytes. Default 1 TiB. */
  readonly snapshotBytesMax?: number
  /** Maximum number of snapshots that are written concurrently. Further writes wait. Default 4. */
  readonly writersMax?: number
  /** Maximum number of snapshots that are received concurrently. Further ones are rejected. Default 16. */
  readonly receptionsMax?: number
  /** Maximum number of concurrent file reads. Further reads wait. Default 16. */
  readonly readsMax?: number
  /** Generates a unique 16-byte id for a new snapshot's data. */
  readonly contentId?: () => Uint8Array
  readonly onEvent?: (event: SnapshotStoreEvent) => void
}

const UUID_BYTES = 16
const WAITING_WRITERS_MAX = 100_000
const COPY_BYTES = 256 * 1024

/**
 * Opens a snapshot directory. A corrupt file does not prevent opening, but looking up the latest snapshot of its group
 * may then throw.
 * @throws file system errors
 */
export async function openSnapshotStore(options: SnapshotStoreOptions): Promise<SnapshotStore> {
  const { files = nodeFiles, readsMax = 16, receptionsMax = 16, onEvent = () => undefined } = options
  const directory = new SnapshotDirectory({ directory: options.directory, files, readsMax, onEvent })
  const partials = await directory.scan()
  const receptions = new Receptions({ directory, receptionsMax, onEvent, partials })
  return new SnapshotStore(options, directory, receptions)
}

interface Writing {
  readonly controller: AbortController
  readonly done: Promise<void>
}

/**
 * Stores the snapshots of all groups of a process in one directory. Only complete snapshots are visible, because a file
 * gets its final name once it is durable. All reads are verified against checksums.
 */
export class SnapshotStore {
  readonly #directory: SnapshotDirectory
  readonly #receptions: Receptions
  readonly #writers: Gate
  readonly #writing = new Map<RaftGroupId, Writing>()
  readonly #chunkBytes: number
  readonly #contentId: () => Uint8Array
  /** Maximum data size of one snapshot, in bytes. */
  readonly snapshotBytesMax: number
  #isClosed = false

  /** Do not call this directly: use `openSnapshotStore`, which scans the directory first. */
  constructor(options: SnapshotStoreOptions, directory: SnapshotDirectory, receptions: Receptions) {
    const { chunkBytes = 64 * 1024, snapshotBytesMax = 1024 ** 4, writersMax = 4 } = options
    if (!(chunkBytes >= CHUNK_BYTES_MIN && chunkBytes <= CHUNK_BYTES_MAX))
      throw new RangeError(
        `chunkBytes must be from ${CHUNK_BYTES_MIN} to ${CHUNK_BYTES_MAX}, not ${chunkBytes}`,
      )
    this.#directory = directory
    this.#receptions = receptions
    this.#writers = new Gate({ roomMax: writersMax, waitingMax: WAITING_WRITERS_MAX })
    this.#chunkBytes = chunkBytes
    this.#contentId = options.contentId ?? (() => secureRandomBytes(CONTENT_ID_BYTES))
    this.snapshotBytesMax = snapshotBytesMax
  }

  /**
   * Returns the metadata of the latest snapshot of the group with this id and UUID.
   * @throws SnapshotCorruptError if that snapshot is known to be corrupt. Treating the group as empty, or using an
   * older snapshot, could lose log entries that have been truncated since.
   */
  latest(group: RaftGroupId, uuid: Uint8Array): SnapshotMeta | undefined {
    return this.#directory.catalogue.latest(group, uuid)?.meta
  }

  /**
   * Writes a snapshot from chunks of any length, and resolves once it is durable. If the snapshot already exists and is
   * not known to be corrupt, the chunks are not read. A failed write leaves no file.
   * @throws SnapshotWriteError, SnapshotTooLargeError, or any error from `chunks`
   * @throws SnapshotBusyError if a snapshot of the group is already being written
   * @throws SnapshotAbandonedError if the signal is aborted or the group is removed
   */
  async write(
    group: RaftGroupId,
    uuid: Uint8Array,
    meta: SnapshotMeta,
    chunks: AsyncIterable<Uint8Array>,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<void> {
    const header = this.#header(group, uuid, meta, this.#contentId())
    const known = this.#directory.catalogue.find(group, uuid, meta)
    if (known !== undefined && known.damage === undefined) return
    if (this.#writing.has(group))
      throw new SnapshotBusyError(`a snapshot of Raft group ${group} is already being written`)
    const controller = new AbortController()
    const signals = [controller.signal, ...(options.signal === undefined ? [] : [options.signal])]
    const done = this.#writers.run(() => this.#write(header, chunks, AbortSignal.any(signals)))
    this.#writing.set(group, { controller, done })
    try {
      await done
    } finally {
      this.#writing.delete(group)
    }
  }

  /** Copies a snapshot from another source into the store. Has no effect if the store already has it. */
  async adopt(group: RaftGroupId, uuid: Uint8Array, source: SnapshotSource): Promise<void> {
    await this.write(group, uuid, source.meta, chunksOf(source, COPY_BYTES))
  }

  /**
   * Opens a stored snapshot for reading, given the metadata that `latest` returned. Its file is not deleted until the
   * returned reader is closed.
   * @throws SnapshotMissingError, or SnapshotCorruptError if the snapshot is known to be corrupt
   */
  open(
    group: RaftGroupId,
    uuid: Uint8Array,
    meta: Pick<SnapshotMeta, 'index' | 'term'>,
  ): Promise<StoredSnapshotSource> {
    return this.#directory.fileChanges.runFor(group, () => {
      this.#checkOpen()
      const snapshot = this.#directory.catalogue.find(group, uuid, meta)
      if (snapshot === undefined)
        throw new SnapshotMissingError(
          `Raft group ${group} has no snapshot at index ${meta.index}, term ${meta.term}`,
        )
      if (snapshot.damage !== undefined) throw snapshot.damage
      return snapshot.open()
    })
  }

  /**
   * Starts or resumes receiving a snapshot from another node. If the store already has this snapshot or a newer one, no
   * data is needed, and `finish` returns the stored one.
   * @throws SnapshotBusyError, SnapshotTooLargeError, SnapshotWriteError
   */
  receive(
    group: RaftGroupId,
    uuid: Uint8Array,
    meta: SnapshotMeta,
    content: SnapshotContent,
  ): Promise<IncomingSnapshot> {
    return this.#directory.fileChanges.runFor(group, async () => {
      const { sizeBytes } = content
      if (!Number.isSafeInteger(sizeBytes) || sizeBytes < 0)
        throw new RangeError(`${sizeBytes} is not a valid snapshot size`)
      if (sizeBytes > this.snapshotBytesMax)
        throw new SnapshotTooLargeError('a snapshot', { sizeBytes, sizeBytesMax: this.snapshotBytesMax })
      return this.#receptions.receive(this.#header(group, uuid, meta, content.id), content)
    })
  }

  /**
   * Deletes all but the latest `keepCount` snapshots of a group, all snapshots that have the same group id but another
   * UUID, and obsolete partially received files. An open snapshot is deleted when it is closed.
   */
  prune(group: RaftGroupId, uuid: Uint8Array, keepCount: number): Promise<void> {
    invariant(Number.isInteger(keepCount) && keepCount >= 1, 'keepCount must be a positive integer')
    return this.#directory.fileChanges.runFor(group, async () => {
      const { catalogue } = this.#directory
      const { whole, damaged, newest } = catalogue.takeObsolete(group, uuid, keepCount)
      for (const snapshot of whole) await snapshot.discard()
      for (const { name } of damaged) await this.#directory.remove(name)
      if (newest !== undefined) await this.#receptions.prune(group, newest.index)
    })
  }

  /**
   * Cancels a group's snapshot writes and incoming transfers, and deletes all snapshots with its group id, whatever
   * their UUID.
   */
  removeGroup(group: RaftGroupId): Promise<void> {
    this.#writing.get(group)?.controller.abort(new SnapshotAbandonedError(`Raft group ${group} was removed`))
    return this.#directory.fileChanges.runFor(group, async () => {
      await this.#receptions.removeGroup(group)
      const { whole, damaged } = this.#directory.catalogue.takeGroup(group)
      for (const snapshot of whole) await snapshot.discard()
      for (const { name } of damaged) await this.#directory.remove(name)
      await this.#directory.syncRemovals()
    })
  }

  /**
   * Cancels snapshot writes, and suspends incoming transfers so that they can resume after the next start. Idempotent.
   */
  async close(): Promise<void> {
    this.#isClosed = true
    const writing = [...this.#writing.values()]
    for (const { controller } of writing)
      controller.abort(new SnapshotClosedError('the snapshot store is closed'))
    await Promise.allSettled(writing.map(({ done }) => done))
    await this.#directory.fileChanges.idle()
    await this.#receptions.suspendAll()
    await this.#directory.fileChanges.idle()
  }

  async #write(
    header: SnapshotHeader,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    const { group, meta } = header
    const name = { group, index: meta.index, term: meta.term, kind: 'tmp' } as const
    let draft: Draft | undefined
    let info: SnapshotFileInfo
    try {
      throwIfAborted(signal)
      draft = await this.#directory.begin('tmp', header, this.snapshotBytesMax)
      for await (const chunk of untilAborted(chunks, signal)) await draft.append(chunk)
      info = await draft.finish(undefined)
      await draft.close()
    } catch (error) {
      await draft?.close().catch(() => undefined)
      await this.#directory.remove(name)
      throw error
    }
    await this.#directory.fileChanges.runFor(group, async () => {
      if (signal.aborted) await this.#directory.remove(name)
      throwIfAborted(signal)
      await this.#directory.commit('tmp', info)
    })
  }

  #header(group: RaftGroupId, uuid: Uint8Array, meta: SnapshotMeta, contentId: Uint8Array): SnapshotHeader {
    this.#checkOpen()
    invariant(uuid.length === UUID_BYTES, 'a Raft group UUID must be 16 bytes')
    invariant(contentId.length === CONTENT_ID_BYTES, 'a snapshot content id must be 16 bytes')
    invariant(
      Number.isSafeInteger(meta.index) && meta.index >= 0,
      'the snapshot index must be a non-negative integer',
    )
    invariant(
      Number.isSafeInteger(meta.term) && meta.term >= 0,
      'the snapshot term must be a non-negative integer',
    )
    const sizeBytes = meta.configuration.length
    if (sizeBytes > CONFIGURATION_BYTES_MAX)
      throw new SnapshotTooLargeError('a Raft configuration', {
        sizeBytes,
        sizeBytesMax: CONFIGURATION_BYTES_MAX,
      })
    return { group, uuid, meta, contentId, chunkBytes: this.#chunkBytes }
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new SnapshotClosedError('the snapshot store is closed')
  }
}

function throwIfAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new SnapshotAbandonedError('the snapshot was cancelled', { cause: signal.reason })
}
