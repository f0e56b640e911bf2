import { mkdirSync } from 'node:fs'
import { type FileHandle, open, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { BackupFile } from './manifest.js'

const CHUNK_BYTES = 1024 * 1024
const ZEROS = Buffer.alloc(CHUNK_BYTES)
/** Locks, temporary files, the WAL's disk reserve, and segments that are not in use yet. */
const LEFT_OUT = /^\.|\.lock|\.tmp$|^wal-reserve$/
/** Files with passwords are left out of a backup. A restored broker recreates them. */
const WITH_PASSWORD = /\.password$|^cluster\.json$/
const SEGMENT = /\.seg$/
/** The log appends to its newest segment, and also writes a marker at the end of the previous segment. */
const SEGMENTS_IN_USE = 2

/** A broker's file, held open so that it stays readable if the broker deletes it. */
export interface OpenFile {
  /** Path relative to the broker's directory. */
  readonly path: string
  readonly handle: FileHandle
  readonly isInUse: boolean
}

/** Opens the files that a paused broker needs for a restart: its identity and its write-ahead log. */
export async function openBrokerFiles(directory: string): Promise<readonly OpenFile[]> {
  const own = await namesIn(directory)
  const log = await namesIn(join(directory, 'log'))
  const segments = log.filter((name) => SEGMENT.test(name)).sort()
  const sealed = new Set(segments.slice(0, -SEGMENTS_IN_USE))
  const files: OpenFile[] = []
  for (const path of [...own, ...log.map((name) => `log/${name}`)])
    files.push({
      path,
      handle: await open(join(directory, path)),
      isInUse: !sealed.has(path.slice('log/'.length)),
    })
  return files
}

async function namesIn(directory: string): Promise<readonly string[]> {
  const entries = await readdir(directory, { withFileTypes: true })
  return entries
    .filter((entry) => entry.isFile())
    .map(({ name }) => name)
    .filter((name) => !LEFT_OUT.test(name) && !WITH_PASSWORD.test(name))
}

/**
 * Copies a file without its trailing zeros, which in a log segment are preallocated space.
 * @returns the size of the original file, including the zeros
 */
export async function copyWithoutZeros(from: FileHandle, to: string): Promise<number> {
  mkdirSync(dirname(to), { recursive: true, mode: 0o700 })
  const target = await open(to, 'wx', 0o600)
  try {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES)
    let at = 0
    let end = 0
    for (;;) {
      const { bytesRead } = await from.read(buffer, 0, CHUNK_BYTES, at)
      if (bytesRead === 0) break
      const chunk = buffer.subarray(0, bytesRead)
      const length = lengthWithoutZeros(chunk)
      if (length > 0) {
        await writeAll(target, chunk.subarray(0, length), at)
        end = at + length
      }
      at += bytesRead
    }
    // Skipped all-zero chunks become holes, which the file system reads as zeros.
    await target.truncate(end)
    return at
  } finally {
    await target.close()
  }
}

/** Copies a file out of a backup, appends the trailing zeros that the backup omitted, and fsyncs the copy. */
export async function restoreFile(
  from: string,
  to: string,
  { bytes, full_bytes: full = bytes }: BackupFile,
): Promise<void> {
  mkdirSync(dirname(to), { recursive: true, mode: 0o700 })
  const source = await open(from)
  try {
    const target = await open(to, 'wx', 0o600)
    try {
      const buffer = Buffer.allocUnsafe(CHUNK_BYTES)
      for (let at = 0; at < full;) {
        const { bytesRead } = await source.read(buffer, 0, CHUNK_BYTES, at)
        const chunk = bytesRead > 0 ? buffer.subarray(0, bytesRead) : ZEROS.subarray(0, full - at)
        await writeAll(target, chunk, at)
        at += chunk.length
      }
      await target.sync()
    } finally {
      await target.close()
    }
  } finally {
    await source.close()
  }
}

function lengthWithoutZeros(chunk: Buffer): number {
  if (chunk.equals(ZEROS.subarray(0, chunk.length))) return 0
  let length = chunk.length
  while (chunk[length - 1] === 0) length--
  return length
}

async function writeAll(file: FileHandle, bytes: Buffer, position: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, written, bytes.length - written, position + written)
    written += bytesWritten
  }
}

export async function syncFile(path: string): Promise<void> {
  const file = await open(path, 'r+')
  try {
    await file.sync()
  } finally {
    await file.close()
  }
}
