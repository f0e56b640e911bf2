import {
  decodeJson,
  decodePartitionJson,
  decodeProduceCall,
  decodeResolveKeysCall,
  decodeTrimCall,
  encodeJson,
  encodeProduceResponse,
  encodeResolveKeysResponse,
} from '@sluice/contracts'
import { type Durability, topicOfScheduleLog } from '@sluice/domain'
import { type CallParts, replicaOf } from './call-parts.js'

export async function produce(parts: CallParts, payload: Uint8Array, acks: Durability): Promise<Uint8Array> {
  const { groupId, batch } = decodeProduceCall(payload)
  const replica = replicaOf(parts, groupId)
  if (topicOfScheduleLog(replica.info.topic) === undefined)
    return encodeProduceResponse(await replica.appends.produce(batch, acks))
  const scheduler = parts.schedulers.of(replica)
  // The request's buffer may be reused while the batch waits.
  const copy = Buffer.from(batch)
  await scheduler.admit()
  const result = await replica.appends.produce(copy, acks)
  scheduler.wake()
  return encodeProduceResponse(result)
}

export async function sources(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const replica = replicaOf(parts, decodePartitionJson(payload).groupId)
  await replica.barrier()
  return encodeJson(replica.projection().sources)
}

export async function removeSource(parts: CallParts, payload: Uint8Array): Promise<Uint8Array> {
  const { groupId, json } = decodePartitionJson(payload)
  await replicaOf(parts, groupId).appends.removeSource(String(json))
  return encodeJson({})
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

/** Responds with the leader and the term of each requested Raft group, or with zeros if this broker has no replica. */
export function leaders({ replicas }: CallParts, payload: Uint8Array): Uint8Array {
  return encodeJson(
    (decodeJson(payload) as readonly number[]).map((groupId) => {
      const { leader = 0, term = 0 } = replicas.get(groupId)?.group.state ?? {}
      return { leader, term }
    }),
  )
}
