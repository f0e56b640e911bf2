import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import {
  BrokerError,
  dedupKeyHash,
  type RecordData,
  type ScheduledMessage,
  scheduledName,
  scheduleRecord,
} from '@sluice/domain'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'
import { bytesOf } from './message-record.js'
import { partitionIndexOfKey } from './murmur2.js'
import { indexOfId } from './partition-chooser.js'

/** Converts a delayed message or a cancellation to a record of its topic's schedule log. */
export function delayedRecordOf(
  message: MessageInput,
  {
    topic,
    now,
    clockOffsetMs,
  }: { readonly topic: TopicInfo; readonly now: number; readonly clockOffsetMs: number | undefined },
): RecordData {
  const { scheduleId, cancels } = message.delay!
  const keyHash = message.dedupKey === undefined ? undefined : dedupKeyHash(message.dedupKey)
  const id = keyHash ?? scheduleId
  const name = id === undefined ? undefined : scheduledName(keyHash === undefined ? 'delayed' : 'keyed', id)
  if (cancels === true) return scheduleRecord({ kind: 'cancel', name: name! }, now)
  const scheduled = scheduledMessageOf(message, topic, {
    dueAt: dueTimeOf(message.delay!, now),
    name,
    keyHash,
  })
  const details =
    message.timestamp === undefined ? scheduled.details : { ...scheduled.details, clockOffsetMs }
  return scheduleRecord({ kind: 'add', message: { ...scheduled, details } }, now)
}

/** Converts a client's message to one that waits until `dueAt`. @throws BrokerError INVALID_REQUEST */
export function scheduledMessageOf(
  message: MessageInput,
  topic: TopicInfo,
  {
    dueAt,
    name,
    keyHash,
  }: Pick<ScheduledMessage, 'dueAt' | 'name'> & { readonly keyHash: string | undefined },
): ScheduledMessage {
  const { value, headers, timestamp, dedupKey, dedupGroup, ticket } = message
  const key = message.key === undefined ? null : bytesOf(message.key)
  const partition = permanentPartitionOf(topic, message.partition, key, keyHash)?.number
  const isTombstone = value === null || undefined
  return {
    dueAt,
    name,
    key,
    value: bytesOf(value ?? ''),
    details: { partition, headers, timestamp, isTombstone, dedupKey, dedupGroup, ticket },
  }
}

/**
 * Returns the partition for a message that is stored or resent much later, or `undefined` if any will do. It must be one
 * of the topic's original partitions, because only those are never closed.
 * @param keyHash the hash of the message's dedup key
 * @throws BrokerError INVALID_REQUEST
 */
export function permanentPartitionOf(
  topic: TopicInfo,
  number: number | undefined,
  key: Uint8Array | null,
  keyHash: string | undefined,
): PartitionInfo | undefined {
  if (number === undefined && key === null && keyHash !== undefined)
    return topic.partitions[indexOfId(keyHash, topic.keyPartitions)]
  if (number === undefined)
    return key === null ? undefined : topic.partitions[partitionIndexOfKey(key, topic.keyPartitions)]
  if (number <= topic.keyPartitions) return topic.partitions[number - 1]
  throw new BrokerError(
    'INVALID_REQUEST',
    `a message with a delay or a source can go only to the ${topic.keyPartitions} partitions that topic ${topic.name} was created with, not to partition ${number}`,
    { field: 'partition' },
  )
}
