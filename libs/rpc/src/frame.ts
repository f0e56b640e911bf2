import {
  type ByteParts,
  ByteWriter,
  partsOf,
  sizeOfParts,
  uint32At,
  unwrittenBytes,
} from '@sluice/foundation'
import { protocolName } from './protocol.js'
import { RpcError } from './rpc-error.js'

/*
 * Frame, little endian:
 *
 *   length u32 (bytes after it) | kind u8 | version u8 | method u16 | id u32 | payload
 *
 * The version is the connection's protocol version.
 */
export const FrameKind = { REQUEST: 1, RESPONSE: 2, ERROR: 3, MESSAGE: 4, PING: 5, PONG: 6 } as const
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind]

/** The method of the one-way message with which a caller abandons the request of the same id. */
export const ABANDON_METHOD = 0xffff

const LENGTH_BYTES = 4
const HEADER_BYTES = 8
const KIND_MAX = FrameKind.PONG

export interface Frame<Payload extends ByteParts = Uint8Array> {
  readonly kind: FrameKind
  readonly method: number
  /** Matches a response or an abandonment to its request. A pong echoes its ping's. It is 0 in other frames. */
  readonly id: number
  /** In a received frame, it is a view of memory that is never reused, so it may be kept. */
  readonly payload: Payload
}

export const EMPTY = new Uint8Array(0)

/** Returns the size on the wire of a frame with this payload. */
export function frameSizeBytes(payload: ByteParts): number {
  return LENGTH_BYTES + HEADER_BYTES + sizeOfParts(payload)
}

/** Returns the largest payload that a receiver with this frame size limit accepts. */
export function payloadBytesMax(frameBytesMax: number): number {
  return frameBytesMax - HEADER_BYTES
}

/** Parts of at least this size are sent without copying. Smaller ones are cheaper to copy into one buffer. */
const COPIED_BELOW_BYTES = 8 * 1024

/**
 * Encodes frames into as few chunks as possible without copying large payloads.
 * @param sizeBytes the frames' total size, if it is known
 */
export function packFrames(
  frames: readonly Frame<ByteParts>[],
  version: number,
  sizeBytes = 0,
): readonly Uint8Array[] {
  const writer = ByteWriter.open(COPIED_BELOW_BYTES)
  if (sizeBytes > COPIED_BELOW_BYTES) writer.reserve(copiedBytesOf(frames))
  for (let i = 0; i < frames.length; i++) {
    const { kind, method, id, payload } = frames[i]!
    writer
      .u32(HEADER_BYTES + sizeOfParts(payload))
      .u32(kind | (version << 8) | (method << 16))
      .u32(id)
    const parts = partsOf(payload)
    for (let k = 0; k < parts.length; k++) writer.raw(parts[k]!)
  }
  return writer.finishParts()
}

function copiedBytesOf(frames: readonly Frame<ByteParts>[]): number {
  let copiedBytes = frames.length * (LENGTH_BYTES + HEADER_BYTES)
  for (const { payload } of frames)
    for (const { length } of partsOf(payload)) if (length < COPIED_BELOW_BYTES) copiedBytes += length
  return copiedBytes
}

/** Splits a byte stream into frames, regardless of chunk boundaries. It buffers at most one incomplete frame. */
export class FrameParser {
  /** The method of the frame that has only partly arrived, once its header has. Only the parser sets it. */
  partialMethod: number | undefined
  readonly #frameBytesMax: number
  readonly #version: number
  readonly #onFrame: (frame: Frame) => void
  /** Buffer for a frame that has only partly arrived. It is grown once, to the frame's size. */
  #partial: Uint8Array = EMPTY
  #filled = 0

  /** @param version the negotiated protocol version */
  constructor(frameBytesMax: number, version: number, onFrame: (frame: Frame) => void) {
    this.#frameBytesMax = frameBytesMax
    this.#version = version
    this.#onFrame = onFrame
  }

  /** @throws RpcError PROTOCOL, after which the stream is unusable */
  push(chunk: Uint8Array): void {
    const { length } = chunk
    let at = 0
    while (this.#filled > 0 && at < length) at = this.#continue(chunk, at)
    while (length - at >= LENGTH_BYTES) {
      const end = at + LENGTH_BYTES + this.#checkedLength(uint32At(chunk, at))
      if (end > length) break
      this.#hand(chunk, at, end)
      at = end
    }
    if (at < length) this.#keep(chunk, at)
  }

  /** The missing part of a frame that has partly arrived. Bytes can be written there instead of being pushed. */
  get room(): Uint8Array | undefined {
    return this.#filled < this.#partial.length ? this.#partial.subarray(this.#filled) : undefined
  }

  /**
   * Accepts the bytes that were written to the start of `room`.
   * @throws RpcError PROTOCOL
   */
  advance(count: number): void {
    const bytes = this.#partial
    this.#filled += count
    if (this.#filled < bytes.length) {
      this.#notePartial()
      return
    }
    if (bytes.length === LENGTH_BYTES) {
      this.#keep(bytes, 0)
      return
    }
    this.#partial = EMPTY
    this.#filled = 0
    this.partialMethod = undefined
    this.#hand(bytes, 0, bytes.length)
  }

  #keep(chunk: Uint8Array, at: number): void {
    const rest = chunk.length - at
    let size = LENGTH_BYTES
    if (rest >= LENGTH_BYTES) size += this.#checkedLength(uint32At(chunk, at))
    this.#partial = unwrittenBytes(size)
    this.#partial.set(chunk.subarray(at))
    this.#filled = rest
    this.#notePartial()
  }

  #notePartial(): void {
    const bytes = this.#partial
    if (this.#filled >= LENGTH_BYTES + HEADER_BYTES) this.partialMethod = bytes[6]! | (bytes[7]! << 8)
  }

  /** Appends bytes of the chunk to the partly received frame, and returns the new position in the chunk. */
  #continue(chunk: Uint8Array, at: number): number {
    const taken = Math.min(this.#partial.length - this.#filled, chunk.length - at)
    this.#partial.set(chunk.subarray(at, at + taken), this.#filled)
    this.advance(taken)
    return at + taken
  }

  #checkedLength(length: number): number {
    if (length < HEADER_BYTES || length > this.#frameBytesMax)
      throw new RpcError(
        'PROTOCOL',
        `invalid frame size of ${length} bytes: the limit is ${this.#frameBytesMax}`,
        {
          outcome: 'unknown',
        },
      )
    return length
  }

  #checkVersion(byte: number): void {
    if (byte === this.#version) return
    throw new RpcError(
      'UNSUPPORTED_VERSION',
      `received a frame of version ${byte} on a ${protocolName(this.#version)} connection`,
      { outcome: 'unknown' },
    )
  }

  #hand(bytes: Uint8Array, start: number, end: number): void {
    this.#checkVersion(bytes[start + 5]!)
    const kind = bytes[start + 4]!
    if (kind < 1 || kind > KIND_MAX)
      throw new RpcError('PROTOCOL', `unknown frame kind ${kind}`, { outcome: 'unknown' })
    const payloadAt = start + LENGTH_BYTES + HEADER_BYTES
    this.#onFrame({
      kind: kind as FrameKind,
      method: bytes[start + 6]! | (bytes[start + 7]! << 8),
      id: uint32At(bytes, start + 8),
      // Not a Buffer, whose `subarray` takes twice as long.
      payload: new Uint8Array(bytes.buffer, bytes.byteOffset + payloadAt, end - payloadAt),
    })
  }
}
