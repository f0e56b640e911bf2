import { invariant, InvariantError, systemClock } from '@sluice/foundation'
import type { LogIndex, RaftGroupId } from '../core/types.js'
import type { LogStore, LogWrite } from '../storage/log-store.js'
import { BatchReader } from './batch-reader.js'
import { CopyForward } from './copy-forward.js'
import { DiskReserve } from './disk-reserve.js'
import { DurableMark } from './durable-mark.js'
import { EntryCache } from './entry-cache.js'
import { WalClosedError, WalCorruptError, WalDiskFullError } from './errors.js'
import { toFailure } from './failure.js'
import { nodeFiles } from './files.js'
import { isCrc32 } from './format.js'
import { checkedDefinition, UUID_BYTES } from './group-definition.js'
import { GroupLog } from './group-log.js'
import type { DirectoryLock } from './lock.js'
import { addWrite, measureWrite } from './log-write.js'
import { Purger } from './purge.js'
import { baseBytes, RECORD_HEADER_BYTES } from './record.js'
import { type RecoveredLog, recoverLog } from './recovery.js'
import { SegmentSizes } from './segment-sizes.js'
import { SegmentStore } from './segment-store.js'
import type { WalOptions, WalReport, WalStats } from './wal-options.js'
import { LogWriter } from './writer.js'

const MIB = 1024 * 1024
const SEGMENT_BYTES = 64 * MIB
const FIRST_SEGMENT_BYTES = MIB
const FIRST_SEGMENT_BYTES_MIN = 256
const SEGMENT_BYTES_MIN = 1024
const SEGMENT_BYTES_MAX = 1024 * MIB
const CACHE_BYTES_MAX = 256 * MIB
const SEAL_AFTER_MS = 50
/** An `append` call with more bytes than this is split into several batches. An individual write is never split. */
const CALL_BYTES_MAX = 32 * MIB
const SLOW_GROUP_SEGMENTS = 8
const COMPACT_BYTES = RECORD_HEADER_BYTES + 16

/**
 * Opens the write-ahead log in a directory, and locks the directory against other processes.
 *
 * @throws WalCorruptError if data that may have been acknowledged is corrupt or missing. A torn write is repaired.
 * @throws WalForeignError if the log belongs to another node
 * @throws WalLockedError if the log is already open
 * @throws WalFailedError if the disk fails. `onFatal` is also called once writing has started.
 * @throws WalDiskFullError if the disk is full
 */
export async function openWal(options: WalOptions): Promise<Wal> {
  const {
    directory,
    nodeUuid,
    files = nodeFiles,
    segmentBytes = SEGMENT_BYTES,
    firstSegmentBytes = FIRST_SEGMENT_BYTES,
    clock = systemClock,
  } = options
  invariant(nodeUuid.length === UUID_BYTES, 'a node UUID must be 16 bytes')
  invariant(
    segmentBytes >= SEGMENT_BYTES_MIN && segmentBytes <= SEGMENT_BYTES_MAX,
    'segmentBytes must be from 1 KiB to 1 GiB',
  )
  invariant(firstSegmentBytes >= FIRST_SEGMENT_BYTES_MIN, 'firstSegmentBytes must be at least 256')
  invariant(options.crc32 === undefined || isCrc32(options.crc32), 'crc32 must match crc32 of node:zlib')
  const firstBytes = Math.min(firstSegmentBytes, segmentBytes)
  const isWanted = options.mayReserve ?? ((): boolean => true)
  const sizes = new SegmentSizes({ directory, files, firstBytes, maxBytes: segmentBytes })
  // Prepare the reserve after the spare, because the next segment has priority for disk space.
  const onSparePrepared = (): void => reserve.prepare()
  const store = new SegmentStore({ directory, nodeUuid, sizes, files, clock, onSparePrepared })
  const reserve = new DiskReserve({
    directory,
    files,
    clock,
    throttle: () => store.throttle,
    sizeBytes: () => store.spareBytes,
    isWanted,
  })
  try {
    await files.makeDirectory(directory)
    const lock = await files.lock(directory)
    const mark = new DurableMark({ directory, files, nodeUuid })
    try {
      const cache = new EntryCache(options.cacheBytesMax ?? CACHE_BYTES_MAX)
      const reader = new BatchReader(store)
      const recovered = await recoverLog({ directory, nodeUuid, files, store, cache, reader })
      rejectLostEnd(directory, recovered, await mark.read())
      if (recovered.emptyFile !== undefined) await files.remove(recovered.emptyFile)
      if (recovered.tornTail !== undefined)
        options.onEvent?.({ kind: 'torn-tail-cut', ...recovered.tornTail })
      await sizes.measureFreeSpace()
      await lock.verify()
      const wal = new Wal(options, {
        store,
        sizes,
        cache,
        reader,
        reserve,
        lock,
        mark,
        recovered,
        segmentBytes,
      })
      await wal.start()
      return wal
    } catch (error) {
      await store.close()
      await mark.close()
      await lock.release()
      throw error
    }
  } catch (error) {
    const failure = toFailure(error)
    if (failure instanceof WalDiskFullError) await reserve.free()
    throw failure
  }
}

/** @throws WalCorruptError if the log ends before the durable mark */
function rejectLostEnd(
  directory: string,
  { position, tornTail, emptyFile }: RecoveredLog,
  durableLsn: number,
): void {
  const lastLsn = position?.lastLsn ?? 0
  // The END batch could have been lost too, so the mark must confirm where the log ends.
  if (emptyFile !== undefined && durableLsn !== lastLsn)
    throw new WalCorruptError({
      file: emptyFile,
      offset: 0,
      reason: 'the segment is empty, and may have had entries',
    })
  if (durableLsn <= lastLsn) return
  throw new WalCorruptError({
    file: tornTail?.file ?? directory,
    offset: tornTail?.offset ?? position?.offset ?? 0,
    reason: `batches ${lastLsn + 1} to ${durableLsn} were durable, but are missing`,
  })
}

/** The write-ahead log that all Raft groups of a process share. Use `openWal` to open one. */
export class Wal implements LogStore {
  /** Statistics of the write-ahead log's recovery at startup. */
  readonly report: WalReport
  readonly #groups: Map<RaftGroupId, GroupLog>
  readonly #store: SegmentStore
  readonly #cache: EntryCache
  readonly #reader: BatchReader
  readonly #lock: DirectoryLock
  readonly #mark: DurableMark
  readonly #writer: LogWriter
  readonly #purger: Purger
  readonly #copyForward: CopyForward
  readonly #reserve: DiskReserve
  #closing: Promise<void> | undefined

  constructor(
    options: WalOptions,
    parts: {
      readonly store: SegmentStore
      readonly sizes: SegmentSizes
      readonly cache: EntryCache
      readonly reader: BatchReader
      readonly reserve: DiskReserve
      readonly lock: DirectoryLock
      readonly mark: DurableMark
      readonly recovered: RecoveredLog
      readonly segmentBytes: number
    },
  ) {
    const { store, sizes, cache, reader, reserve, lock, mark, recovered, segmentBytes } = parts
    const { onEvent = () => undefined, slowGroupSegments = SLOW_GROUP_SEGMENTS } = options
    invariant(slowGroupSegments >= 1, 'slowGroupSegments must be at least 1')
    this.#store = store
    this.#cache = cache
    this.#reader = reader
    this.#reserve = reserve
    this.#lock = lock
    this.#mark = mark
    this.#groups = recovered.groups
    this.report = {
      segments: store.count,
      batches: recovered.batches,
      tornBytesCut: recovered.tornTail?.sizeBytes ?? 0,
    }
    this.#purger = new Purger({
      store,
      groups: () => this.#groups.values(),
      currentSegmentSeq: () => this.#writer.segmentSeq,
      lastLsn: () => this.#writer.lastLsn,
      onRemoved: (segmentSeq) => {
        reserve.prepare()
        onEvent({ kind: 'segment-removed', segmentSeq })
      },
      onFailure: (error) => {
        this.#writer.fail(error)
      },
    })
    this.#writer = new LogWriter(
      {
        store,
        sizes,
        segmentBytes,
        clock: options.clock ?? systemClock,
        crc32: options.crc32,
        sealAfterMs: options.sealAfterMs ?? SEAL_AFTER_MS,
        summaries: () => [...this.#groups.values()].filter((log) => log.isDefined).map((log) => log.summary),
        onDurable: (lsn) => {
          mark.durable(lsn)
          this.#cache.durable(lsn)
          this.#purger.durable(lsn)
          this.#copyForward.durable()
        },
        onWriting: options.onWriting,
        onWritten: options.onWritten,
        freeReserve: () => {
          store.endThrottle()
          return reserve.free()
        },
        onFatal: options.onFatal,
      },
      recovered.position,
    )
    this.#copyForward = new CopyForward({
      store,
      writer: this.#writer,
      groups: this.#groups,
      slowGroupSegments,
      onEvent,
      onCopied: () => {
        this.#purger.wantNow()
      },
    })
  }

  /** Starts the write-ahead log's writer. Only `openWal` calls it. */
  async start(): Promise<void> {
    await this.#writer.start()
  }

  groups(): RaftGroupId[] {
    return [...this.#groups.keys()]
  }

  group(id: RaftGroupId): GroupLog | undefined {
    return this.#groups.get(id)
  }

  /**
   * Creates an empty log for a group. The group becomes durable with its first write.
   * @param uuid 16 bytes that distinguish the group from any other that ever had the same id
   * @param name at most 1024 bytes of UTF-8
   */
  createGroup(id: RaftGroupId, uuid: Uint8Array, name: string): GroupLog {
    invariant(!this.#groups.has(id), `Raft group ${id} already exists`)
    const parts = { cache: this.#cache, reader: this.#reader }
    const log = new GroupLog(checkedDefinition({ id, uuid, name }), parts)
    this.#groups.set(id, log)
    return log
  }

  /**
   * Submits writes, which are visible in the groups' logs immediately. `done` is called when they are durable, in
   * submission order, and never after a failure. It must not throw. Writes without `done` are flushed with the next
   * write that has one, or when the log is idle.
   *
   * The writes of one call are atomic across a crash. In a call of more than 32 MiB, only each single write is atomic.
   *
   * @throws WalWriteTooLargeError if one write exceeds 256 MiB. The call then has no effect.
   * @throws WalClosedError, or the error that `onFatal` was called with
   */
  append(writes: readonly LogWrite[], done?: () => void): void {
    this.#rejectWhenUnusable()
    let callBytes = 0
    for (const write of writes) callBytes += measureWrite(this.#known(write.group), write)
    const isSplit = callBytes > CALL_BYTES_MAX
    try {
      let batch = isSplit ? undefined : this.#writer.reserve(callBytes)
      for (const write of writes) {
        const log = this.#known(write.group)
        if (isSplit) batch = this.#writer.reserve(measureWrite(log, write))
        addWrite(batch!, log, write)
        if (write.snapshot !== undefined) this.#purger.want()
      }
    } catch (error) {
      // Part of the call may be in the batch already, so the log must not be used any more.
      this.#writer.fail(error)
      throw error
    }
    if (done === undefined) this.#writer.commitLater()
    else this.#writer.commit(done)
  }

  /**
   * Truncates the prefix of a group's log up to `index`, which must not be beyond the last entry. An index that is
   * already truncated is ignored.
   */
  compact(id: RaftGroupId, index: LogIndex): void {
    this.#rejectWhenUnusable()
    const log = this.#known(id)
    if (index <= log.compactedIndex) return
    const term = log.term(index)
    invariant(term !== undefined, `cannot truncate the log up to entry ${index}, which it does not have`)
    const base = log.baseAt(index)
    const batch = this.#writer.reserve(COMPACT_BYTES + baseBytes(base))
    batch.addCompact(id, index, term)
    if (base !== undefined && base !== log.baseConfiguration) batch.addBase(id, base)
    log.compactTo(index, term)
    this.#purger.want()
    this.#writer.commitLater()
  }

  /** Deletes a group's log. Its id may only be reused with a different UUID. */
  removeGroup(id: RaftGroupId): void {
    this.#rejectWhenUnusable()
    const log = this.#known(id)
    if (log.isDefined) this.#writer.reserve(RECORD_HEADER_BYTES).addDelete(id)
    this.#groups.delete(id)
    log.release()
    this.#purger.want()
    this.#writer.commitLater()
  }

  /** Creates or deletes the reserve file, in the background, according to the option `mayReserve`. */
  adjustReserve(): void {
    this.#store.endThrottle()
    this.#reserve.prepare()
  }

  /** The number of the last durable batch. It continues across restarts. */
  get durableLsn(): number {
    return this.#writer.durableLsn
  }

  /** How long the in-flight write or fsync has been waiting for the disk, in milliseconds. 0 if there is none. */
  get stalledMs(): number {
    return this.#writer.stalledMs
  }

  /**
   * Returns the size of the segments that cannot be deleted until a group's log is truncated. It does not include the
   * newest segment, which is always needed.
   */
  pinnedBytes(id: RaftGroupId): number {
    const first = this.#known(id).firstSegmentSeq
    return first === undefined ? 0 : this.#store.bytesBetween(first, this.#writer.segmentSeq)
  }

  stats(): WalStats {
    return {
      segments: this.#store.count,
      diskBytes: this.#store.totalBytes,
      ...this.#writer.stats,
      hasReserve: this.#reserve.isThere,
      cacheBytes: this.#cache.bytes,
      lastLsn: this.#writer.lastLsn,
      durableLsn: this.#writer.durableLsn,
    }
  }

  /** Stops accepting writes, makes the submitted ones durable, and unlocks the directory. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await this.#copyForward.close()
    await this.#writer.close()
    await this.#purger.close()
    await this.#mark.close()
    try {
      await this.#store.close()
      await this.#reserve.close()
    } finally {
      await this.#lock.release()
    }
  }

  #rejectWhenUnusable(): void {
    if (this.#writer.failure !== undefined) throw this.#writer.failure
    if (this.#closing !== undefined) throw new WalClosedError()
  }

  #known(id: RaftGroupId): GroupLog {
    const log = this.#groups.get(id)
    if (log === undefined) throw new InvariantError(`the write-ahead log has no Raft group ${id}`)
    return log
  }
}
