import { type Clock, delay, Task, type WorkKind } from '@sluice/foundation'
import { type WalFile, writeWhole } from './files.js'

const CHUNK_BYTES = 1024 * 1024
/** Linux sizes a page cache folio by the write that creates it, and each later fsync scans all blocks of the folio. */
const WRITE_BYTES = 256 * 1024
/** A new log's files are filled without a pause. */
const UNTHROTTLED_BYTES = 2 * CHUNK_BYTES
/** Only the share applies. An append may wait for the file, so filling never waits for a slice. */
const ZERO_FILL: WorkKind = { name: 'zero fill', percent: 3, pauseMsMax: 500 }

export interface ZeroFillOptions {
  readonly clock: Clock
  /** Checked between writes. Filling stops when it returns true. */
  readonly isUnwanted: () => boolean
  /** Filling pauses between chunks until this signal aborts. Without it, filling runs at full speed. */
  readonly throttle: AbortSignal | undefined
}

/**
 * Durably fills a new file with zeros. It fsyncs in small steps, because one fsync of a whole segment would delay the
 * log's own fsyncs on the same disk.
 *
 * @returns true if the file has its full size
 */
export async function fillWithZeros(
  file: WalFile,
  sizeBytes: number,
  { clock, isUnwanted, throttle }: ZeroFillOptions,
): Promise<boolean> {
  const zeros = new Uint8Array(Math.min(WRITE_BYTES, sizeBytes))
  let pauseMs = 0
  for (let start = 0; start < sizeBytes; start += CHUNK_BYTES) {
    if (throttle !== undefined && start >= UNTHROTTLED_BYTES)
      await delay(pauseMs, throttle).catch(() => undefined)
    const task = new Task(ZERO_FILL, { clock })
    const end = Math.min(start + CHUNK_BYTES, sizeBytes)
    for (let at = start; at < end; at += zeros.length) {
      if (isUnwanted()) return false
      await writeWhole(file, zeros.subarray(0, end - at), at)
    }
    await file.sync()
    pauseMs = task.pauseMs
  }
  return !isUnwanted()
}
