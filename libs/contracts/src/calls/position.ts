import { BinaryReader, BinaryWriter } from './binary.js'
import type { OffsetsResponse } from './offsets.js'

/** The position of a consumer in a partition. */
export interface PositionResponse extends OffsetsResponse {
  /** Number of messages that are undelivered, or were requeued because their response reached no client. */
  readonly unread: number
  /** False while the partition's leader rejects all publishing, for example because its disk is full. */
  readonly takesMessages: boolean
}

export function encodePositionResponse(response: PositionResponse): Uint8Array {
  return new BinaryWriter(40)
    .natural(response.logStart)
    .natural(response.end)
    .natural(response.cursor)
    .natural(response.unread)
    .natural(response.takesMessages ? 1 : 0).bytes
}

export function decodePositionResponse(bytes: Uint8Array): PositionResponse {
  const reader = new BinaryReader(bytes)
  const response = {
    logStart: reader.natural(),
    end: reader.natural(),
    cursor: reader.natural(),
    unread: reader.natural(),
    takesMessages: reader.natural() === 1,
  }
  reader.end()
  return response
}
