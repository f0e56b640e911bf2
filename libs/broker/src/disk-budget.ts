import { nearlyFullBytes } from '@sluice/raft'

const MIB = 1024 * 1024
const STOP_BYTES = 256 * MIB
/** A log always has three files of a segment's size, and several brokers may share a disk. */
const SEGMENTS_PER_DISK = 128

/**
 * The writes that continue after publishing has stopped, because they drain a backlog or free space. Each stops when
 * the free space falls below this fraction of `stopBytes`, so that it cannot starve those after it.
 */
const FLOORS = {
  compaction: 5 / 8,
  /** Only a round that is already logged, because a cancellation of its topic's jobs waits for it. */
  releases: 1 / 2,
  'dead-letters': 3 / 8,
  reclamation: 1 / 4,
  /** The entries of a schedule log that cancel or pause. Below the floor of dead letters, they have an allowance. */
  cancellations: 1 / 16,
  'group-log': 1 / 16,
} as const
/** A byte is stored about four times, so the allowance fits between the floors of dead letters and of reclamation. */
const ALLOWANCE = 1 / 32
/** Even below the floor of reclamation, a small rewrite may use this share of the free space. */
const SMALL_REWRITE = 1 / 8

export type EssentialWrite = keyof typeof FLOORS

/** The free space below which publishing stops, and at which it resumes. */
export interface DiskBudget {
  readonly stopBytes: number
  readonly resumeBytes: number
}

export function diskBudget(disk: { readonly totalBytes: number }, segmentBytes: number): DiskBudget {
  const stopBytes = Math.min(
    Math.max(STOP_BYTES, nearlyFullBytes(segmentBytes)),
    Math.floor(disk.totalBytes / 4),
  )
  return { stopBytes, resumeBytes: stopBytes + Math.min(stopBytes, Math.floor(disk.totalBytes / 8)) }
}

/** Returns the free space that a kind of write must leave. */
export function floorBytes({ stopBytes }: DiskBudget, write: EssentialWrite): number {
  return stopBytes * FLOORS[write]
}

/** Returns how much the rewrite of a table may add to the disk. */
export function spareBytes(budget: DiskBudget, freeBytes: number): number {
  return Math.max(freeBytes * SMALL_REWRITE, freeBytes - floorBytes(budget, 'reclamation'))
}

/** The inverse of `spareBytes`. */
export function freeBytesToSpare(budget: DiskBudget, bytes: number): number {
  return Math.min(bytes / SMALL_REWRITE, bytes + floorBytes(budget, 'reclamation'))
}

/** Returns how much cancellations may write below the floor of dead letters. */
export function allowanceBytes({ stopBytes }: DiskBudget): number {
  return stopBytes * ALLOWANCE
}

/** Returns the flush backlog above which a write is rejected. Publishing alone cannot use up the room of those that end work. */
export function backlogBytesMax(unflushedBytesMax: number, write: EssentialWrite | undefined): number {
  const endsWork = write === 'cancellations' || write === 'group-log'
  return unflushedBytesMax * (endsWork ? 2 : write === 'releases' ? 1.5 : 1)
}

export function segmentBytesOn({ totalBytes }: { readonly totalBytes: number }, bytesMax: number): number {
  if (totalBytes === 0) return bytesMax
  return Math.min(bytesMax, Math.ceil(totalBytes / SEGMENTS_PER_DISK / MIB) * MIB)
}
