import type { Clock } from '@sluice/foundation'
import type { RaftGroupId } from '../core/types.js'
import type { WalDisk } from './files.js'

export type WalEvent =
  /** A torn write after the last complete batch was overwritten with zeros. Those bytes were never acknowledged. */
  | {
      readonly kind: 'torn-tail-cut'
      readonly file: string
      readonly offset: number
      readonly sizeBytes: number
    }
  | { readonly kind: 'segment-removed'; readonly segmentSeq: number }
  /**
   * A group's oldest entries prevent the deletion of the oldest segment, which is many segments older than the newest.
   * Truncating the group's log releases the segment. Reported once per group and segment, for at most 100 groups at a
   * time.
   */
  | { readonly kind: 'group-holds-segment'; readonly group: RaftGroupId; readonly segmentSeq: number }
  /** A Raft group's entries in an old segment could not be read, so they were not copied into the newest segment. */
  | {
      readonly kind: 'copy-failed'
      readonly group: RaftGroupId
      readonly segmentSeq: number
      readonly error: Error
    }

export interface WalOptions {
  /** The write-ahead log's directory, which is created if necessary. It must not be shared with another node. */
  readonly directory: string
  /** The node's 16-byte UUID. A log that belongs to another node is rejected. */
  readonly nodeUuid: Uint8Array
  /**
   * The size that segment files grow to, from 1 KiB to 1 GiB. A batch that is larger than this extends its segment.
   * Besides the segments in use, the log keeps two more files of the same size: the preallocated next segment, and a
   * file that it deletes to free space when the disk is full. Default 64 MiB.
   */
  readonly segmentBytes?: number
  /**
   * Size of a new write-ahead log's first segment, in bytes, at least 256. Each later segment is twice as large as the
   * one before, and none is larger than `segmentBytes`. Default 1 MiB.
   */
  readonly firstSegmentBytes?: number
  /**
   * Maximum size of cached log entries across all groups, in bytes. Entries that are not durable yet may exceed it.
   * Default 256 MiB.
   */
  readonly cacheBytesMax?: number
  /**
   * Idle time in milliseconds after which the write-ahead log appends an empty batch (a seal), so that corruption of
   * the batch before it is not mistaken for a torn write. Infinity disables it. Default 50.
   */
  readonly sealAfterMs?: number
  /**
   * A Raft group is reported as slow when its oldest entries are this many segments older than the newest segment. At
   * twice this distance, those entries are copied into the newest segment, unless they exceed 4 MiB for one group or a
   * quarter of a segment for all groups together. At least 1. Default 8.
   */
  readonly slowGroupSegments?: number
  /**
   * Called once if a write or an fsync fails. Nothing is acknowledged afterwards, and the process must exit. The error
   * is a WalDiskFullError if the disk is full.
   */
  readonly onFatal: (error: Error) => void
  readonly onEvent?: (event: WalEvent) => void
  /** Called before each write, of which only one is in flight. An empty write has no records, such as a seal. */
  readonly onWriting?: (write: { readonly isEmpty: boolean }) => void
  /** Called with the time that each write took to become durable, in milliseconds. */
  readonly onWritten?: (tookMs: number) => void
  /**
   * Returns whether the write-ahead log may keep disk space reserved for recovering from a full disk. Return false
   * while something else needs that space. Called after a segment is preallocated or deleted, and by `adjustReserve`.
   * Default: always true.
   */
  readonly mayReserve?: () => boolean
  /** A faster replacement for `crc32` of `node:zlib`, with the same results. It checksums the written batches. */
  readonly crc32?: (bytes: Uint8Array, seed: number) => number
  readonly files?: WalDisk
  readonly clock?: Clock
}

export interface WalReport {
  readonly segments: number
  readonly batches: number
  readonly tornBytesCut: number
}

export interface WalStats {
  readonly segments: number
  /** Total size of the segment files in use, without the preallocated next segment and the reserve file. */
  readonly diskBytes: number
  readonly syncs: number
  readonly batches: number
  /** Bytes written since the log was opened, including headers and padding. */
  readonly bytes: number
  /** Size of the cached entries, in bytes. */
  readonly cacheBytes: number
  /**
   * Log sequence number (LSN) of the latest batch. Batches are numbered from 1 over the life of the write-ahead log.
   */
  readonly lastLsn: number
  readonly durableLsn: number
  /** True if the reserve file exists. The write-ahead log deletes it to free space when the disk is full. */
  readonly hasReserve: boolean
}
