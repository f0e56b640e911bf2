import { constants, write, writeSync } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, rename, statfs, unlink } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { withFreeDescriptor } from '@sluice/foundation'
import { type DirectoryLock, lockDirectory } from './lock.js'

export interface WalFile {
  /**
   * Writes bytes at a file offset, and resolves with the number of bytes written. A short write is not an error, so
   * most callers need `writeWhole`.
   */
  write(bytes: Uint8Array, position: number): Promise<number>
  /**
   * Writes bytes at a file offset, and resolves with the number of bytes written once they are durable. This needs half
   * the thread switches of a write followed by an fsync. Without this method, the log calls `write` and then `sync`.
   */
  writeThrough?(bytes: Uint8Array, position: number): Promise<number>
  /**
   * Writes bytes at a file offset synchronously, and returns the number of bytes written. For a few bytes, that is
   * cheaper than using the thread pool.
   */
  writeAtOnce?(bytes: Uint8Array, position: number): number
  /** Reads into `bytes` at `position`. Resolves with the number of bytes read, which is 0 at the end of the file. */
  read(bytes: Uint8Array, position: number): Promise<number>
  /** Makes all earlier writes durable, including the file size. */
  sync(): Promise<void>
  /** Returns the file size in bytes. */
  size(): Promise<number>
  close(): Promise<void>
}

/** The file system operations that the write-ahead log uses. Tests inject faults here. */
export interface WalFiles {
  makeDirectory(directory: string): Promise<void>
  /** Returns the file names, in any order. */
  list(directory: string): Promise<string[]>
  /** Opens a file. The mode `create` creates the file, or empties an existing one. */
  open(path: string, mode: 'create' | 'existing'): Promise<WalFile>
  rename(from: string, to: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes file creations, renames and deletions in the directory durable. */
  syncDirectory(directory: string): Promise<void>
  /**
   * Locks the directory against other processes.
   * @throws WalLockedError if another process holds the lock
   */
  lock(directory: string): Promise<DirectoryLock>
}

export interface WalDisk extends WalFiles {
  /** Returns the free bytes on the directory's disk, or Infinity if the file system does not report its size. */
  freeBytes(directory: string): Promise<number>
}

/**
 * Writes all of `bytes`. A nearly full disk accepts a short write without an error, and only reports the reason, such
 * as ENOSPC, on the next write.
 * @throws the file system's error, or an Error if a write makes no progress
 */
export async function writeWhole(
  file: Pick<WalFile, 'write'>,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const count = await file.write(written === 0 ? bytes : bytes.subarray(written), position + written)
    if (count === 0)
      throw new Error(`the disk accepted only ${written} of ${bytes.length} bytes at offset ${position}`)
    written += count
  }
}

/**
 * Writes all of `bytes` at a file offset, and resolves once they are durable.
 * @throws the errors of `writeWhole`, or the error of a failed fsync
 */
export async function writeDurably(file: WalFile, bytes: Uint8Array, position: number): Promise<void> {
  if (file.writeThrough === undefined) {
    await writeWhole(file, bytes, position)
    await file.sync()
  } else {
    const count = await file.writeThrough(bytes, position)
    if (count === bytes.length) return
    await writeWhole(
      { write: (part, at) => file.writeThrough!(part, at) },
      bytes.subarray(count),
      position + count,
    )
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

/** A file on Linux, where a write to a descriptor opened with O_DSYNC includes an `fdatasync` of its bytes. */
class LinuxFile extends NodeFile {
  /** The file's path under `/proc/self/fd`, which stays valid if the file is renamed. */
  readonly #path: string
  #through: FileHandle | undefined
  #opening: Promise<void> | undefined
  /** The log writes one batch at a time. Its descriptor must stay open until the write ends. */
  #writing: Promise<number> | undefined

  constructor(handle: FileHandle) {
    super(handle)
    this.#path = `/proc/self/fd/${handle.fd}`
  }

  /** Uses the callback API, because `FileHandle.write` allocates several native buffers for each call. */
  writeThrough(bytes: Uint8Array, position: number): Promise<number> {
    const through = this.#through
    if (through === undefined) return this.#openAndWrite(bytes, position)
    this.#writing = new Promise((done, fail) => {
      write(through.fd, bytes, 0, bytes.length, position, (error, count) =>
        error === null ? done(count) : fail(error),
      )
    })
    return this.#writing
  }

  async #openAndWrite(bytes: Uint8Array, position: number): Promise<number> {
    await (this.#opening ??= this.#open())
    if (this.#through !== undefined) return this.writeThrough(bytes, position)
    const written = await this.write(bytes, position)
    await this.sync()
    return written
  }

  override async close(): Promise<void> {
    await this.#opening
    await this.#writing?.catch(() => undefined)
    await this.#through?.close()
    await super.close()
  }

  /** Opens the O_DSYNC descriptor. Without `/proc`, as in a bare chroot, writes use a separate fsync instead. */
  async #open(): Promise<void> {
    this.#through = await open(this.#path, constants.O_WRONLY | constants.O_DSYNC).catch(() => undefined)
  }
}

const CREATE = constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC

async function syncDirectory(directory: string): Promise<void> {
  const handle = await withFreeDescriptor(() => open(directory, constants.O_RDONLY))
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** The real file system. It looks up Node's functions at each call, so that a simulation can replace them. */
export const nodeFiles: WalDisk = {
  async makeDirectory(directory) {
    const first = await mkdir(directory, { recursive: true, mode: 0o700 })
    if (first === undefined) return
    // Fsync each new directory's parent. If a directory entry is lost, so is everything in the directory.
    const top = resolve(first)
    for (let made = resolve(directory); made.length >= top.length; made = dirname(made))
      await syncDirectory(dirname(made))
  },
  list: (directory) => withFreeDescriptor(() => readdir(directory)),
  async open(path, mode) {
    const handle = await withFreeDescriptor(() =>
      open(path, mode === 'create' ? CREATE : constants.O_RDWR, 0o600),
    )
    return process.platform === 'linux' ? new LinuxFile(handle) : new NodeFile(handle)
  },
  rename: (from, to) => rename(from, to),
  remove: (path) => unlink(path),
  syncDirectory,
  async freeBytes(directory) {
    const { bavail, blocks, bsize } = await statfs(directory)
    return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize
  },
  lock: lockDirectory,
}
