/** Smaller buffers are left to the garbage collector. */
const FREED_BYTES_MIN = 2 * 1024 * 1024

/**
 * Frees a large buffer without waiting for the garbage collector, which lets a hundred megabytes of them pile up. Neither
 * the buffer nor a view of it may be used afterwards. A view of only a part of its memory is left alone.
 */
export function freeBuffer({ buffer, length }: Uint8Array): void {
  if (length < FREED_BYTES_MIN || length !== buffer.byteLength) return
  try {
    ;(buffer as ArrayBuffer).transfer(0)
  } catch {
    // Memory that a native library owns cannot be transferred, and is left to the garbage collector.
  }
}
