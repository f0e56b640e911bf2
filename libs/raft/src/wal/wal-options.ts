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
   * This group's oldest entries prevent the deletion of the oldest segment, which is far behind. Truncating the group's
   * log releases it. Reported once per group and segment, for at most 100 groups at a time.
   */
  | { readonly kind: 'group-holds-segment'; readonly group: RaftGroupId; readonly segmentSeq: number }
  /** A group's entries in an old segment could not be read, and were not copied forward. */
  | {
      readonly kind: 'copy-failed'
      readonly group: RaftGroupId
      readonly segmentSeq: number
      readonly error: Error
    }

export interface WalOptions {
  /** The log's directory, which is created if necessary. It must not be shared with another node. */
  readonly directory: string
  /** The node's 16-byte UUID. A log that belongs to another node is rejected. */
  readonly nodeUuid: Uint8Array
  /**
   * The size that segment files grow to, from 1 KiB to 1 GiB. A segment with a larger batch exceeds it. Besides the
   * segments in use, the log keeps the next segment and a reserve of the same size for a full disk. Default 64 MiB.
   */
  readonly segmentBytes?: number
  /**
   * Size of a new log's first segment, bytes, at least 256. Each later one is twice as large. `segmentBytes` limits
   * them all. Default 1 MiB.
   */
  readonly firstSegmentBytes?: number
  /**
   * Maximum size of cached entries across all groups, in bytes. Entries that are not durable yet may exceed it. Default
   * 256 MiB.
   */
  readonly cacheBytesMax?: number
  /**
   * Idle time after which the log writes a seal (an empty batch), in milliseconds. Infinity disables it. Default 50.
   */
  readonly sealAfterMs?: number
  /**
   * A group is reported when its oldest entries are this many segments behind the newest. At twice this distance, those
   * entries are copied into the newest segment if they are few. At least 1. Default 8.
   */
  readonly slowGroupSegments?: number
  /**
   * Called once if a write or an fsync fails. Nothing is acknowledged afterwards, and the process must exit. The error
   * is a WalDiskFullError if the disk is full.
   */
  readonly onFatal: (error: Error) => void
  readonly onEvent?: (event: WalEvent) => void
  /** Called with the time that each write took to become durable, in milliseconds. */
  readonly onWritten?: (tookMs: number) => void
  /**
   * Returns false while the disk space of the log's reserve is needed for something else. Called when space was freed,
   * and by `adjustReserve`. Default: always true.
   */
  readonly mayReserve?: () => boolean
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
  /** Total size of the segment files, without the next one and the reserve. */
  readonly diskBytes: number
  readonly syncs: number
  readonly batches: number
  /** Bytes written since the log was opened, including headers and padding. */
  readonly bytes: number
  /** Size of the cached entries, in bytes. */
  readonly cacheBytes: number
  /** Sequence number of the latest batch. Batches are numbered from 1 over the life of the log. */
  readonly lastLsn: number
  readonly durableLsn: number
  /** True if the reserve file exists, which is deleted to free space when the disk is full. */
  readonly hasReserve: boolean
}
