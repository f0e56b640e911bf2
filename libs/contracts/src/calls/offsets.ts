import { BinaryReader, BinaryWriter } from './binary.js'

/** Requests the start and end offsets of a partition, and a consumer's cursor in it. POSITION uses the same request. */
export interface OffsetsCall {
  readonly groupId: number
  /** 0 if no cursor is needed. */
  readonly consumerId: number
}

export interface OffsetsAnswer {
  readonly logStart: number
  readonly end: number
  readonly cursor: number
}

export function encodeOffsetsCall(call: OffsetsCall): Uint8Array {
  return new BinaryWriter(8).u32(call.groupId).u32(call.consumerId).bytes
}

export function decodeOffsetsCall(bytes: Uint8Array): OffsetsCall {
  const reader = new BinaryReader(bytes)
  const call = { groupId: reader.u32(), consumerId: reader.u32() }
  reader.end()
  return call
}

export function encodeOffsetsAnswer(answer: OffsetsAnswer): Uint8Array {
  return new BinaryWriter(24).natural(answer.logStart).natural(answer.end).natural(answer.cursor).bytes
}

export function decodeOffsetsAnswer(bytes: Uint8Array): OffsetsAnswer {
  const reader = new BinaryReader(bytes)
  const answer = { logStart: reader.natural(), end: reader.natural(), cursor: reader.natural() }
  reader.end()
  return answer
}
