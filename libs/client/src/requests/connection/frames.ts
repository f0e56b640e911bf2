import { Buffer, isAscii, isUtf8 } from 'node:buffer'
import type { BinaryBody, Reply } from '../request.js'
import { parseReply } from '../response.js'

/** The paths of the operations that the connection carries. A frame names one by its position in this list, from 1. */
const OPERATIONS = [
  'producer/produce',
  'consumer/consume',
  'consumer/ack',
  'consumer/nack',
  'consumer/release',
  'consumer/extend',
]

const REQUEST = 1
const CANCEL = 2
const RESPONSE = 3
const USE_HTTP = 4
/** The size of the fields that every frame starts with: its size, type and request id. */
const HEAD_BYTES = 9
const REQUEST_HEAD_BYTES = HEAD_BYTES + 18
const RESPONSE_HEAD_BYTES = HEAD_BYTES + 6

export interface RequestFrame {
  readonly id: number
  readonly path: string
  readonly isRetry: boolean
  /** The idempotency key, as 32 hex digits. */
  readonly key: string
  readonly body: BinaryBody
}

export type ServerFrame = { readonly id: number } & (
  | {
      readonly kind: 'response'
      readonly status: number
      readonly retryAfterMs: number
      readonly body: Buffer
    }
  | { readonly kind: 'use-http'; readonly isInDoubt: boolean }
)

export function hasOperation(path: string): boolean {
  return OPERATIONS.includes(path)
}

export function encodeRequest({ id, path, isRetry, key, body }: RequestFrame): Buffer {
  const { json, values, valuesBytes } = body
  const jsonEnd = REQUEST_HEAD_BYTES + Buffer.byteLength(json)
  const frame = withHead(jsonEnd + (values.length === 0 ? 0 : 1 + valuesBytes), REQUEST, id)
  frame[HEAD_BYTES] = OPERATIONS.indexOf(path) + 1
  frame[HEAD_BYTES + 1] = isRetry ? 1 : 0
  frame.write(key, HEAD_BYTES + 2, 'hex')
  frame.write(json, REQUEST_HEAD_BYTES)
  if (values.length === 0) return frame
  frame[jsonEnd] = 0
  let at = jsonEnd + 1
  for (const value of values) {
    if (typeof value === 'string') at += frame.write(value, at)
    else {
      frame.set(value, at)
      at += value.length
    }
  }
  return frame
}

export function encodeCancel(id: number): Buffer {
  return withHead(HEAD_BYTES, CANCEL, id)
}

function withHead(size: number, type: number, id: number): Buffer {
  const frame = Buffer.allocUnsafe(size)
  frame.writeUInt32LE(size, 0)
  frame[4] = type
  frame.writeUInt32LE(id, 5)
  return frame
}

/** Splits a load balancer's WebSocket message into its frames. Returns `undefined` if any of them is malformed. */
export function decodeServerFrames(message: Buffer): readonly ServerFrame[] | undefined {
  const frames: ServerFrame[] = []
  const { length } = message
  for (let at = 0; at < length;) {
    const size = length - at < HEAD_BYTES ? 0 : message.readUInt32LE(at)
    if (size <= HEAD_BYTES || size > length - at) return undefined
    const type = message[at + 4]
    const id = message.readUInt32LE(at + 5)
    if (type === USE_HTTP) frames.push({ kind: 'use-http', id, isInDoubt: message[at + HEAD_BYTES] !== 0 })
    else if (type === RESPONSE && size >= RESPONSE_HEAD_BYTES) {
      const status = message.readUInt16LE(at + HEAD_BYTES)
      const retryAfterMs = message.readUInt32LE(at + HEAD_BYTES + 2) * 1000
      const body = message.subarray(at + RESPONSE_HEAD_BYTES, at + size)
      frames.push({ kind: 'response', id, status, retryAfterMs, body })
    } else return undefined
    at += size
  }
  return frames
}

/**
 * Parses a binary response body, and puts each message's value into its `message` field: a string if the value is
 * UTF-8, and otherwise a copy of its bytes. Returns `undefined` if the body is malformed.
 */
export function decodeBody(body: Buffer): Reply | undefined {
  const end = body.indexOf(0)
  const reply = parseReply(body.toString('utf8', 0, end === -1 ? body.length : end))
  if (end === -1 || reply === undefined) return reply
  const { messages } = reply
  if (!Array.isArray(messages)) return undefined
  const isAllAscii = isAscii(body.subarray(end))
  let at = end + 1
  for (const fields of messages as ({ message?: unknown } | null)[]) {
    const length = fields?.message
    if (typeof length !== 'number' || !Number.isInteger(length) || length < 0 || length > body.length - at)
      return undefined
    fields!.message = isAllAscii
      ? body.toString('latin1', at, at + length)
      : valueOf(body.subarray(at, at + length))
    at += length
  }
  return at === body.length ? reply : undefined
}

function valueOf(bytes: Buffer): string | Buffer {
  return isUtf8(bytes) ? bytes.toString('utf8') : Buffer.from(bytes)
}
