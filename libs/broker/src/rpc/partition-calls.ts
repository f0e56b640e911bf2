import {
  decodeProduceCall,
  decodeResolveKeysCall,
  decodeTrimCall,
  encodeJson,
  encodeProduceResponse,
  encodeResolveKeysResponse,
} from '@sluice/contracts'
import type { Durability } from '@sluice/domain'
import { type CallParts, replicaOf } from './call-parts.js'

export async function produce(parts: CallParts, payload: Uint8Array, acks: Durability): Promise<Uint8Array> {
  const { groupId, batch } = decodeProduceCall(payload)
  return encodeProduceResponse(await replicaOf(parts, groupId).appends.produce(batch, acks))
}

export async function resolveKeys(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, ids } = decodeResolveKeysCall(payload)
  return encodeResolveKeysResponse(await replicaOf(parts, groupId).appends.resolveKeys(ids))
}

export async function findDedupKeys(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, ids } = decodeResolveKeysCall(payload)
  return encodeResolveKeysResponse(await replicaOf(parts, groupId).appends.findDedupKeys(ids))
}

export async function trim(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, logStart } = decodeTrimCall(payload)
  await replicaOf(parts, groupId).trim(logStart)
  return encodeJson({})
}
