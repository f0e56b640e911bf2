import { closeSync, constants, fstatSync, openSync, readFileSync, writeSync } from 'node:fs'

/**
 * The journal records the byte ranges that were written but not fsynced, which a power failure can lose but a kill
 * cannot. Each file has one slot, overwritten in place. The page cache preserves the journal when the process is killed.
 *
 *     slot : inode f64 | from f64 | to f64        from = to: everything is synced
 */
const SLOT_BYTES = 24
const SLOTS_MAX = 1024

export interface UnsyncedRange {
  readonly inode: number
  readonly from: number
  readonly to: number
}

export function unsyncedRanges(journalFile: string): readonly UnsyncedRange[] {
  const bytes = readFileSync(journalFile)
  const ranges: UnsyncedRange[] = []
  for (let at = 0; at + SLOT_BYTES <= bytes.length; at += SLOT_BYTES) {
    const from = bytes.readDoubleLE(at + 8)
    const to = bytes.readDoubleLE(at + 16)
    if (to > from) ranges.push({ inode: bytes.readDoubleLE(at), from, to })
  }
  return ranges
}

/** One object for as long as the file is open, such as a `FileHandle`. */
export interface Descriptor {
  readonly fd: number
}

interface OpenFile {
  readonly slot: number
  readonly inode: number
  /** True if the file was opened with O_DSYNC, so that each write is durable when it returns. */
  readonly isWrittenThrough: boolean
  from: number
  to: number
}

export class SyncJournal {
  readonly #descriptor: number
  readonly #files = new WeakMap<Descriptor, OpenFile>()
  readonly #slot = Buffer.alloc(SLOT_BYTES)
  #slotCount = 0

  constructor(journalFile: string) {
    this.#descriptor = openSync(journalFile, 'w')
  }

  /** Records a write. Call it before writing, so that a partial write is covered too. */
  written(handle: Descriptor, from: number, to: number): void {
    const file = this.#fileOf(handle)
    if (file.from === file.to) file.from = from
    else file.from = Math.min(file.from, from)
    file.to = Math.max(file.to, to)
    this.#note(file)
  }

  /** @returns a function to call when the fsync completes; writes made in the meantime stay unsynced */
  syncing(handle: Descriptor): () => void {
    const file = this.#fileOf(handle)
    const { to } = file
    return () => {
      if (file.to === to) file.from = file.to
      else file.from = Math.max(file.from, to)
      this.#note(file)
    }
  }

  isWrittenThrough(handle: Descriptor): boolean {
    return this.#fileOf(handle).isWrittenThrough
  }

  close(): void {
    closeSync(this.#descriptor)
  }

  #fileOf(handle: Descriptor): OpenFile {
    const known = this.#files.get(handle)
    if (known !== undefined) return known
    const file = {
      slot: this.#slotCount++ % SLOTS_MAX,
      inode: fstatSync(handle.fd).ino,
      isWrittenThrough: (flagsOf(handle.fd) & constants.O_DSYNC) !== 0,
      from: 0,
      to: 0,
    }
    this.#files.set(handle, file)
    return file
  }

  #note({ slot, inode, from, to }: OpenFile): void {
    this.#slot.writeDoubleLE(inode, 0)
    this.#slot.writeDoubleLE(from, 8)
    this.#slot.writeDoubleLE(to, 16)
    writeSync(this.#descriptor, this.#slot, 0, SLOT_BYTES, slot * SLOT_BYTES)
  }
}

function flagsOf(descriptor: number): number {
  const flags = /^flags:\s*([0-7]+)$/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8'))?.[1]
  return Number.parseInt(flags ?? '0', 8)
}
