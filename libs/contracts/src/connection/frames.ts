import { BrokerError } from '@sluice/domain'
import { ByteWriter, hexAt } from '@sluice/foundation'

/**
 * The protocol of the persistent WebSocket connection between a client and a load balancer. `docs/internals/connection.md`
 * describes it, and `libs/client` implements the client's side.
 */
export const CONNECTION = {
  path: '/connection',
  /** The WebSocket subprotocol. */
  protocol: 'sluice.v1',
  /** The response header with which a load balancer offers the connection. Its value is the subprotocol. */
  offerHeader: 'sluice-connection',
  /** The handshake's response header with the maximum size of a client's WebSocket message. */
  bytesMaxHeader: 'sluice-message-bytes-max',
  /** The handshake's response header that says that long polls do not count against the connection's requests. */
  pollsHeader: 'sluice-uncounted-polls',
  /** The paths of the operations. A request frame names its operation by its position in this list, from 1. */
  operations: [
    '/producer/produce',
    '/consumer/consume',
    '/consumer/ack',
    '/consumer/nack',
    '/consumer/release',
    '/consumer/extend',
  ],
} as const

export interface RequestFrame {
  readonly kind: 'request'
  /** The number by which the client matches the response to this request. */
  readonly id: number
  readonly path: (typeof CONNECTION.operations)[number]
  /** True if the client may have sent a request with this idempotency key before, over any transport. */
  readonly isRetry: boolean
  /** The idempotency key, as 32 hex digits. */
  readonly key: string
  /** A binary body, which may be a view of the received buffer. */
  readonly body: Buffer
}

export type ClientFrame = RequestFrame | { readonly kind: 'cancel'; readonly id: number }

export type ServerFrame = { readonly id: number } & (
  | {
      readonly kind: 'response'
      /** The HTTP status of the same response. */
      readonly status: number
      readonly retryAfterSeconds: number
      readonly body: Uint8Array
    }
  /**
   * The request must be sent again over HTTP, and the connection should no longer be used. `isInDoubt` says whether the
   * request may already have taken effect.
   */
  | { readonly kind: 'use-http'; readonly isInDoubt: boolean }
)

const REQUEST = 1
const CANCEL = 2
const RESPONSE = 3
const USE_HTTP = 4
const RETRY = 1
/** The first byte of a WebSocket message, and the marks of its longer length fields. */
const FINAL_BINARY = 0x82
const LENGTH_16 = 126
const LENGTH_64 = 127
/** The size of the fields that every frame starts with: its size, type and request id. */
const HEAD_BYTES = 9
const REQUEST_HEAD_BYTES = HEAD_BYTES + 18
/** A smaller body is cheaper to copy than to write separately. */
const SHARED_BYTES_MIN = 64 * 1024
const RESPONSE_HEAD_BYTES = HEAD_BYTES + 6
/** The size up to which a WebSocket message may stay in memory for the sake of any one of its frames. */
const SMALL_MESSAGE_BYTES = 64 * 1024

/** @throws BrokerError INVALID_REQUEST if any frame is malformed, or there are more than `framesMax` */
export function decodeClientFrames(message: Buffer, framesMax: number): readonly ClientFrame[] {
  const frames: ClientFrame[] = []
  for (let at = 0; at < message.length;) {
    const size = message.length - at < HEAD_BYTES ? 0 : message.readUInt32LE(at)
    if (size < HEAD_BYTES || size > message.length - at)
      throw malformed('its size does not match the message')
    if (frames.length === framesMax) throw malformed(`a message may have at most ${framesMax} frames`)
    const frame = size === message.length ? message : message.subarray(at, at + size)
    // A view would keep the whole message in memory for as long as this request waits, outside any budget.
    const isCopied = message.length > SMALL_MESSAGE_BYTES && size < message.length / 2
    frames.push(decodeFrame(isCopied ? Buffer.from(frame) : frame))
    at += size
  }
  return frames
}

function decodeFrame(frame: Buffer): ClientFrame {
  const type = frame[4]!
  const id = frame.readUInt32LE(5)
  if (type === CANCEL && frame.length === HEAD_BYTES) return { kind: 'cancel', id }
  if (type !== REQUEST || frame.length < REQUEST_HEAD_BYTES)
    throw malformed(`no frame of type ${type} has ${frame.length} bytes`)
  const operation = frame[9]!
  const flags = frame[10]!
  const path = CONNECTION.operations[operation - 1]
  if (path === undefined) throw malformed(`operation ${operation} is unknown`)
  if (flags > RETRY) throw malformed(`the flags ${flags} are unknown`)
  const key = hexAt(frame, 11, REQUEST_HEAD_BYTES)
  return {
    kind: 'request',
    id,
    path,
    isRetry: flags === RETRY,
    key,
    body: frame.subarray(REQUEST_HEAD_BYTES),
  }
}

export function serverFrameBytes(frame: ServerFrame): number {
  return frame.kind === 'response' ? RESPONSE_HEAD_BYTES + frame.body.length : HEAD_BYTES + 1
}

/** Returns the consecutive parts of one WebSocket message's payload. A large body is a part, and not copied. */
export function encodeServerFrames(frames: readonly ServerFrame[]): readonly Uint8Array[] {
  return writeServerFrames(ByteWriter.open(SHARED_BYTES_MIN), frames)
}

/** Like `encodeServerFrames`, with the header of a whole binary message (RFC 6455 §5.2), so that one write sends both. */
export function encodeServerMessage(frames: readonly ServerFrame[]): readonly Uint8Array[] {
  const length = frames.reduce((sum, frame) => sum + serverFrameBytes(frame), 0)
  const writer = ByteWriter.open(SHARED_BYTES_MIN).u8(FINAL_BINARY)
  // Unlike the frames' fields, the length is big endian.
  if (length < LENGTH_16) writer.u8(length)
  else {
    if (length < 2 ** 16) writer.u8(LENGTH_16)
    else
      writer
        .u8(LENGTH_64)
        .u32(0)
        .u8(length >>> 24)
        .u8(length >>> 16)
    writer.u8(length >>> 8).u8(length)
  }
  return writeServerFrames(writer, frames)
}

function writeServerFrames(writer: ByteWriter, frames: readonly ServerFrame[]): readonly Uint8Array[] {
  writer.reserve(frames.reduce((sum, frame) => sum + serverFrameBytes(frame) - sharedBytesOf(frame), 0))
  for (const frame of frames) {
    writer.u32(serverFrameBytes(frame))
    if (frame.kind === 'use-http') writer.u8(USE_HTTP).u32(frame.id).u8(Number(frame.isInDoubt))
    else writer.u8(RESPONSE).u32(frame.id).u16(frame.status).u32(frame.retryAfterSeconds).raw(frame.body)
  }
  return writer.finishParts()
}

function sharedBytesOf(frame: ServerFrame): number {
  return frame.kind === 'response' && frame.body.length >= SHARED_BYTES_MIN ? frame.body.length : 0
}

function malformed(why: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `a frame is malformed: ${why}`)
}
