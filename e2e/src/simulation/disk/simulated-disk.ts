import { resolve } from 'node:path'
import type { Random } from '@sluice/foundation'
import type { Directory, Inode } from './directory.js'
import { FileTree } from './file-tree.js'
import { SparseFile } from './sparse-file.js'

/** The latency of an operation on the page cache, relative to that of an fsync. */
const CACHED_SHARE = 0.05
const HUNG_POLL_MS = 100

/** One machine's disk and page cache. A killed process loses nothing that it wrote; only `losePower` does. */
export class SimulatedDisk {
  readonly mountPoint: string
  readonly tree: FileTree
  /** The open descriptors. A deleted file occupies space until its last one is closed. */
  readonly descriptors = new Map<number, Inode>()
  /** A write that would exceed it is short, and the next one fails with ENOSPC. */
  capacityBytes = 100 * 2 ** 30
  /** The mean duration of an fsync. At 0, operations use no timers. */
  latencyMs = 1
  /** While true, fsyncs and O_DSYNC writes fail with EIO. */
  failSyncs = false
  /** While true, fsyncs and O_DSYNC writes do not complete. */
  isHung = false
  readonly #random: Random

  constructor(mountPoint: string, random: Random) {
    this.mountPoint = mountPoint
    this.tree = new FileTree(mountPoint)
    this.#random = random
  }

  get usedBytes(): number {
    let usedBytes = 0
    for (const inode of new Set([...this.tree.inodes(), ...this.descriptors.values()]))
      if (inode instanceof SparseFile) usedBytes += inode.sizeBytes
    return usedBytes
  }

  get freeBytes(): number {
    return Math.max(0, Math.floor(this.capacityBytes) - this.usedBytes)
  }

  /** Loses a random part of what is not synced. Kill the disk's processes too: their descriptors become invalid. */
  losePower(): void {
    this.descriptors.clear()
    this.tree.losePower(this.#random)
  }

  /** Takes a crash-consistent snapshot, as a hypervisor does. */
  snapshot(): Directory {
    return this.tree.snapshot(this.#random)
  }

  /** Reverts everything, or one entry of the mount point. Kill the disk's processes first. */
  restore(snapshot: Directory, name?: string): void {
    this.descriptors.clear()
    this.tree.restore(snapshot, this.#random, name)
  }

  /** Durably deletes a path relative to the mount point, or everything. */
  wipe(subpath = ''): void {
    this.tree.wipe(resolve(this.mountPoint, subpath))
  }

  /** Waits for one operation. The duration varies, so concurrent operations finish in any order, as in a thread pool. */
  async wait(operation: 'sync' | 'cached'): Promise<void> {
    // Polls, because a process must not await a promise that another one resolves.
    while (operation === 'sync' && this.isHung) await new Promise((done) => setTimeout(done, HUNG_POLL_MS))
    if (this.latencyMs === 0) return
    const meanMs = operation === 'sync' ? this.latencyMs : this.latencyMs * CACHED_SHARE
    await new Promise((done) => setTimeout(done, meanMs * (0.5 + this.#random.next())))
  }
}
