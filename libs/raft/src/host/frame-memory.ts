import { unwrittenBytes } from '@sluice/foundation'

/** For a frame up to this size, a new ArrayBuffer or DataView would cost more than encoding or decoding it. */
const SMALL_BYTES_MAX = 4096
const POOL_BYTES = 64 * 1024

/** Uninitialised memory for one frame, from `start` on. */
interface FrameMemory {
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly start: number
}

const scratch = ownMemory(SMALL_BYTES_MAX)
let pool: FrameMemory | undefined
let poolUsedBytes = 0

export function ownMemory(sizeBytes: number): FrameMemory {
  const bytes = unwrittenBytes(sizeBytes)
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, sizeBytes), start: 0 }
}

/** Small frames share an ArrayBuffer. No part of it is returned twice. */
export function pooledMemory(sizeBytes: number): FrameMemory {
  if (sizeBytes > SMALL_BYTES_MAX) return ownMemory(sizeBytes)
  if (pool === undefined || poolUsedBytes + sizeBytes > POOL_BYTES) {
    pool = ownMemory(POOL_BYTES)
    poolUsedBytes = 0
  }
  const start = poolUsedBytes
  poolUsedBytes += sizeBytes
  return { bytes: pool.bytes, view: pool.view, start }
}

/** Returns a view for reading a frame. It is valid until the next call, and may be longer than the frame. */
export function temporaryView(frame: Uint8Array): DataView {
  if (frame.length > SMALL_BYTES_MAX) return new DataView(frame.buffer, frame.byteOffset, frame.length)
  scratch.bytes.set(frame)
  return scratch.view
}
