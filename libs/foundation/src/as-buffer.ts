// The global `Buffer` is a getter.
import { Buffer } from 'node:buffer'

/** Creates a view in half the time of `Buffer.from` or `subarray`. */
export const BufferView = Reflect.get(Buffer, Symbol.species) as new (
  memory: ArrayBufferLike,
  start: number,
  length: number,
) => Buffer

/** Returns a Buffer view of the bytes without copying. A Buffer is returned unchanged. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer
    ? (bytes as Buffer)
    : new BufferView(bytes.buffer, bytes.byteOffset, bytes.length)
}
