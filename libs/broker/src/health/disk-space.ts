import { statfs } from 'node:fs/promises'
import type { SliceSpace } from '@sluice/persistence'
import { diskBudget, freeBytesToSpare, spareBytes } from '../disk-budget.js'

export interface DiskDirectories {
  readonly dataDirectory: string
  /** A directory on the database's disk. PostgreSQL cannot report its free space, so the operator has to name one. */
  readonly databaseDirectory: string | undefined
}

export interface DiskSpace {
  readonly user: 'broker' | 'database'
  readonly freeBytes: number
  /** 0 if the file system does not report its size. */
  readonly totalBytes: number
}

export async function fullestDisk({ dataDirectory, databaseDirectory }: DiskDirectories): Promise<DiskSpace> {
  const own = await measureDisk('broker', dataDirectory)
  if (databaseDirectory === undefined) return own
  // An unreadable database disk must not hide that the log's disk is filling up.
  const database = await measureDisk('database', databaseDirectory).catch(() => own)
  return usableBytes(database) < usableBytes(own) ? database : own
}

/** Returns a disk's free space, or infinity if the file system does not report its size. */
export function usableBytes({ freeBytes, totalBytes }: DiskSpace): number {
  return totalBytes === 0 ? Number.POSITIVE_INFINITY : freeBytes
}

/** Measures the database's disk, which is taken to be the data directory's unless the operator has named another. */
async function databaseDisk(config: DiskDirectories): Promise<DiskSpace | undefined> {
  const directory = config.databaseDirectory ?? config.dataDirectory
  const disk = await measureDisk('database', directory).catch(() => undefined)
  return disk?.totalBytes === 0 ? undefined : disk
}

type BudgetConfig = DiskDirectories & { readonly segmentBytes: number }

/** Returns how much must be freed before a repair may write to the database's disk. */
export async function missingBytes(config: BudgetConfig, neededBytes: number): Promise<number> {
  const disk = await databaseDisk(config)
  if (disk === undefined) return 0
  return Math.max(0, freeBytesToSpare(diskBudget(disk, config.segmentBytes), neededBytes) - disk.freeBytes)
}

export async function sliceSpace(config: BudgetConfig): Promise<SliceSpace | undefined> {
  const disk = await databaseDisk(config)
  if (disk === undefined) return undefined
  const budget = diskBudget(disk, config.segmentBytes)
  return {
    totalBytes: disk.totalBytes,
    spareBytes: spareBytes(budget, disk.freeBytes),
    headroomBytes: disk.freeBytes - budget.resumeBytes,
    isLow: disk.freeBytes < budget.resumeBytes,
  }
}

export async function measureDisk(user: DiskSpace['user'], directory: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize } = await statfs(directory)
  return { user, freeBytes: bavail * bsize, totalBytes: blocks * bsize }
}
