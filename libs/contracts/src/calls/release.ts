import { BinaryReader, BinaryWriter } from './binary.js'

/**
 * Requeues messages that were delivered to a request but did not reach its client, unless a later attempt of the
 * request holds them.
 */
export interface ReleaseRequest {
  readonly consumerId: number
  readonly requestId: string
  /** The first offset to requeue. The messages before it reached the client. */
  readonly from: number
  readonly attempt: number
  /** Also requeues the messages that an earlier attempt of the request holds. */
  readonly orEarlier: boolean
}

export interface ReleaseCall extends ReleaseRequest {
  readonly groupId: number
}

export function encodeReleaseCall(call: ReleaseCall): Uint8Array {
  return new BinaryWriter(41)
    .u32(call.groupId)
    .u32(call.consumerId)
    .requestId(call.requestId)
    .natural(call.from)
    .natural(call.attempt)
    .u8(call.orEarlier ? 1 : 0).bytes
}

export function decodeReleaseCall(bytes: Uint8Array): ReleaseCall {
  const reader = new BinaryReader(bytes)
  const call = {
    groupId: reader.u32(),
    consumerId: reader.u32(),
    requestId: reader.requestId(),
    from: reader.natural(),
    attempt: reader.natural(),
    orEarlier: reader.u8() === 1,
  }
  reader.end()
  return call
}
