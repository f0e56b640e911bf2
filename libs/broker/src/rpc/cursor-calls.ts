import {
  decodeAwaitCall,
  decodeFetchCall,
  decodeOffsetsCall,
  decodeReadCall,
  decodeReleaseCall,
  decodeSeekCall,
  decodeTimeOffsetCall,
  encodeFetchResponse,
  encodeJson,
  encodeOffsetsResponse,
  encodePosition,
  encodePositionResponse,
  WAIT_MS_MAX,
} from '@sluice/contracts'
import type { PartitionFetches } from '../delivery/consumer-fetches.js'
import { bounded, type CallParts, reading, replicaOf } from './call-parts.js'

export function fetch(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const request = bounded(decodeFetchCall(payload), 'fetch')
  return reading(async () => {
    const replica = replicaOf(parts, request.groupId)
    const response = await parts.fetches.of(replica).fetch(request)
    replica.wasRead(response.to - response.from)
    return encodeFetchResponse(response)
  })
}

export function read(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const request = bounded(decodeReadCall(payload), 'read')
  return reading(async () => {
    const replica = replicaOf(parts, request.groupId)
    const response = await parts.fetches.of(replica).read(request)
    replica.wasRead(response.to - response.from)
    return encodeFetchResponse(response)
  })
}

export async function offsets(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, consumerId } = decodeOffsetsCall(payload)
  return encodeOffsetsResponse(await fetchesOf(parts, groupId).offsets(consumerId))
}

export async function position(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, consumerId } = decodeOffsetsCall(payload)
  return encodePositionResponse(await fetchesOf(parts, groupId).offsets(consumerId))
}

export async function seek(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const request = decodeSeekCall(payload)
  return encodePosition(await reading(() => fetchesOf(parts, request.groupId).seek(request)))
}

export async function timeOffset(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, ms } = decodeTimeOffsetCall(payload)
  return encodePosition(await reading(() => fetchesOf(parts, groupId).timeOffset(ms)))
}

export async function release(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, ...request } = decodeReleaseCall(payload)
  await fetchesOf(parts, groupId).release(request)
  return encodeJson({})
}

export async function awaitEnd(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, offset, waitMs } = decodeAwaitCall(payload)
  return encodePosition(await replicaOf(parts, groupId).awaitEnd(offset, Math.min(waitMs, WAIT_MS_MAX)))
}

export function fetchesOf(parts: CallParts, groupId: number): PartitionFetches {
  return parts.fetches.of(replicaOf(parts, groupId))
}
