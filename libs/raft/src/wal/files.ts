import { constants, writeSync } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, rename, statfs, unlink } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { type DirectoryLock, lockDirectory } from './lock.js'

/** An open file of the log. */
export interface WalFile {
  /** Resolves with the number of bytes written. Fewer than given is no error yet: use `writeWhole`. */
  write(bytes: Uint8Array, position: number): Promise<number>
  /**
   * Like `write`; what was written is durable when it resolves. One step in place of two, which halves the switches
   * between threads. A file without it is written and synced.
   */
  writeThrough?(bytes: Uint8Array, position: number): Promise<number>
  /** Like `write`, on the calling thread: for a few bytes, which cost less to write than to hand to another thread. */
  writeAtOnce?(bytes: Uint8Array, position: number): number
  /** Fills `bytes` from `position` on; resolves with the number of bytes read, 0 at the end of the file. */
  read(bytes: Uint8Array, position: number): Promise<number>
  /** Makes everything written before durable, the file's size included. */
  sync(): Promise<void>
  /** Bytes. */
  size(): Promise<number>
  close(): Promise<void>
}

/** What is asked of a file system; the seam where tests put faults. */
export interface WalFiles {
  makeDirectory(directory: string): Promise<void>
  /** File names, in any order. */
  list(directory: string): Promise<string[]>
  /** `create` makes the file or empties it. */
  open(path: string, mode: 'create' | 'existing'): Promise<WalFile>
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(directory: string): Promise<void>
  /**
   * Keeps other processes out until released.
   * @throws WalLockedError when one is in
   */
  lock(directory: string): Promise<DirectoryLock>
}

/** Besides files, the room for them. */
export interface WalDisk extends WalFiles {
  /** What may still be written to the directory's disk, bytes. Infinite if the file system does not report its size. */
  freeBytes(directory: string): Promise<number>
}

/**
 * Writes all of `bytes`. A disk that is nearly full takes a part and reports no error; only the write of the rest
 * tells the reason, such as ENOSPC.
 * @throws what the file system reports, or an error when the file takes nothing and gives no reason
 */
export async function writeWhole(
  file: Pick<WalFile, 'write'>,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const count = await file.write(written === 0 ? bytes : bytes.subarray(written), position + written)
    if (count === 0) throw new Error(`the disk took ${written} of ${bytes.length} bytes at ${position}`)
    written += count
  }
}

/**
 * Like `writeWhole`; the bytes are durable when it resolves.
 * @throws as `writeWhole`, and what a failed sync reports
 */
export async function writeDurably(file: WalFile, bytes: Uint8Array, position: number): Promise<void> {
  if (file.writeThrough === undefined) {
    await writeWhole(file, bytes, position)
    await file.sync()
  } else {
    await writeWhole({ write: (part, at) => file.writeThrough!(part, at) }, bytes, position)
  }
}

class NodeFile implements WalFile {
  readonly #handle: FileHandle

  constructor(handle: FileHandle) {
    this.#handle = handle
  }

  async write(bytes: Uint8Array, position: number): Promise<number> {
    return (await this.#handle.write(bytes, 0, bytes.length, position)).bytesWritten
  }

  writeAtOnce(bytes: Uint8Array, position: number): number {
    return writeSync(this.#handle.fd, bytes, 0, bytes.length, position)
  }

  async read(bytes: Uint8Array, position: number): Promise<number> {
    return (await this.#handle.read(bytes, 0, bytes.length, position)).bytesRead
  }

  sync(): Promise<void> {
    return this.#handle.datasync()
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size
  }

  close(): Promise<void> {
    return this.#handle.close()
  }
}

/** A file of Linux, where a write to a descriptor opened with O_DSYNC is a write and an `fdatasync` of its bytes. */
class LinuxFile extends NodeFile {
  /** The file by its descriptor, since it may have been renamed. */
  readonly #path: string
  #through: FileHandle | undefined
  #opening: Promise<void> | undefined

  constructor(handle: FileHandle) {
    super(handle)
    this.#path = `/proc/self/fd/${handle.fd}`
  }

  async writeThrough(bytes: Uint8Array, position: number): Promise<number> {
    await (this.#opening ??= this.#open())
    if (this.#through !== undefined)
      return (await this.#through.write(bytes, 0, bytes.length, position)).bytesWritten
    const written = await this.write(bytes, position)
    await this.sync()
    return written
  }

  override async close(): Promise<void> {
    await this.#opening
    await this.#through?.close()
    await super.close()
  }

  /** Without `/proc`, as in a bare chroot, the file is written and synced in two steps. */
  async #open(): Promise<void> {
    this.#through = await open(this.#path, constants.O_WRONLY | constants.O_DSYNC).catch(() => undefined)
  }
}

const CREATE = constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC

async function syncDirectory(directory: string): Promise<void> {
  const handle = await open(directory, constants.O_RDONLY)
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** The real file system. */
export const nodeFiles: WalDisk = {
  async makeDirectory(directory) {
    const first = await mkdir(directory, { recursive: true, mode: 0o700 })
    if (first === undefined) return
    // A directory that its parent forgets takes everything in it along.
    const top = resolve(first)
    for (let made = resolve(directory); made.length >= top.length; made = dirname(made))
      await syncDirectory(dirname(made))
  },
  list: (directory) => readdir(directory),
  async open(path, mode) {
    const handle = await open(path, mode === 'create' ? CREATE : constants.O_RDWR, 0o600)
    return process.platform === 'linux' ? new LinuxFile(handle) : new NodeFile(handle)
  },
  rename,
  remove: unlink,
  syncDirectory,
  async freeBytes(directory) {
    const { bavail, blocks, bsize } = await statfs(directory)
    return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize
  },
  lock: lockDirectory,
}
