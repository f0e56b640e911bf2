import type { ClusterRequests } from '../requests/cluster-requests.js'
import { segmentOf } from '../requests/path-segment.js'
import { SluiceError } from '../sluice-error.js'
import type { EncodedMessage } from './outgoing-message.js'

/** The route of delayed messages, which wait in a partition of their own. */
export const SCHEDULE_LOG = 0

/**
 * The destination of a message: a partition number; `any` if the client may choose; `unknown` if only the cluster can tell.
 */
export type Route = number | 'any' | 'unknown'

export interface TopicLayout {
  readonly partitionCount: number
  /** Keys are hashed over the first partitions, whose number never changes. */
  readonly keyPartitionCount: number
}

const MURMUR = { seed: 0x9747b28c, multiplier: 0x5bd1e995 }

/** Returns `undefined` if one attempt fails. */
export async function fetchLayout(
  requests: ClusterRequests,
  topic: string,
): Promise<TopicLayout | undefined> {
  try {
    const path = `topics/${segmentOf(topic, 'topic')}`
    const { partitions, key_partitions: count } = await requests.request('GET', path, undefined, {
      deadline: 0,
    })
    if (!Array.isArray(partitions) || typeof count !== 'number') return undefined
    return { partitionCount: partitions.length, keyPartitionCount: count }
  } catch (error) {
    if (error instanceof SluiceError) return undefined
    throw error
  }
}

export function routeOf(message: EncodedMessage, layout: TopicLayout): Route {
  const fields = fieldsOf(message)
  const { partition, key, key_base64: binaryKey } = fields
  if ((fields['delay_ms'] ?? fields['deliver_at']) !== undefined)
    return fields['dedup_key'] === undefined ? SCHEDULE_LOG : 'unknown'
  if (typeof partition === 'number') return partition
  if (typeof key === 'string') return partitionOfKey(Buffer.from(key), layout)
  if (typeof binaryKey === 'string') return partitionOfKey(Buffer.from(binaryKey, 'base64'), layout)
  return hasId(message) || partition !== undefined || key !== undefined ? 'unknown' : 'any'
}

/** True if the message has an `id` or a `dedupKey`. */
export function hasId(message: EncodedMessage): boolean {
  const fields = fieldsOf(message)
  return (fields['message_id'] ?? fields['dedup_key']) !== undefined
}

/** Returns a copy of a message with the route `any` that goes to this partition. */
export function pinned<Message extends EncodedMessage>(message: Message, partition: number): Message {
  return { ...message, fields: `${message.fields},"partition":${partition}` }
}

/** Routes are rarely needed, so messages do not carry them. */
function fieldsOf({ fields }: EncodedMessage): Record<string, unknown> {
  return JSON.parse(`{${fields.slice(1)}}`) as Record<string, unknown>
}

/** Uses Kafka's murmur2 hash, as the write managers do. */
function partitionOfKey(key: Buffer, { keyPartitionCount }: TopicLayout): number {
  const { seed, multiplier } = MURMUR
  const tailAt = key.length & ~3
  let hash = seed ^ key.length
  for (let at = 0; at < tailAt; at += 4) {
    const word = Math.imul(key.readInt32LE(at), multiplier)
    hash = Math.imul(hash, multiplier) ^ Math.imul(word ^ (word >>> 24), multiplier)
  }
  if (tailAt < key.length) hash = Math.imul(hash ^ key.readUIntLE(tailAt, key.length - tailAt), multiplier)
  hash = Math.imul(hash ^ (hash >>> 13), multiplier)
  return (((hash ^ (hash >>> 15)) & 0x7fff_ffff) % keyPartitionCount) + 1
}
