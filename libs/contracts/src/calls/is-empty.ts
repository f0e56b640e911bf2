import { BinaryReader, BinaryWriter } from './binary.js'

/** Asks whether FETCH or LEASE would give the consumer nothing now. Nothing is taken. */
export interface IsEmptyRequest {
  readonly consumerId: number
  /** The consumer acknowledges each message. */
  readonly isLeased: boolean
  /** Else messages that were deleted before the consumer read them are something to tell it. */
  readonly skipDeleted: boolean
}

export interface IsEmptyCall extends IsEmptyRequest {
  readonly groupId: number
}

export interface IsEmptyAnswer {
  /** True is as certain as an empty answer of FETCH or LEASE. False promises nothing. */
  readonly isEmpty: boolean
  /** Of the partition. Where it is empty, the consumer's next new message will have this offset. */
  readonly end: number
}

export function encodeIsEmptyCall(call: IsEmptyCall): Uint8Array {
  return new BinaryWriter(10)
    .u32(call.groupId)
    .u32(call.consumerId)
    .u8(call.isLeased ? 1 : 0)
    .u8(call.skipDeleted ? 1 : 0).bytes
}

export function decodeIsEmptyCall(bytes: Uint8Array): IsEmptyCall {
  const reader = new BinaryReader(bytes)
  const call = {
    groupId: reader.u32(),
    consumerId: reader.u32(),
    isLeased: reader.u8() === 1,
    skipDeleted: reader.u8() === 1,
  }
  reader.end()
  return call
}

export function encodeIsEmptyAnswer({ isEmpty, end }: IsEmptyAnswer): Uint8Array {
  return new BinaryWriter(9).u8(isEmpty ? 1 : 0).natural(end).bytes
}

export function decodeIsEmptyAnswer(bytes: Uint8Array): IsEmptyAnswer {
  const reader = new BinaryReader(bytes)
  const answer = { isEmpty: reader.u8() === 1, end: reader.natural() }
  reader.end()
  return answer
}
