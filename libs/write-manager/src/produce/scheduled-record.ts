import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import {
  BrokerError,
  type RecordData,
  type ScheduledMessage,
  scheduledName,
  scheduleRecord,
} from '@sluice/domain'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'
import { bytesOf } from './message-record.js'
import { partitionIndexOfKey } from './murmur2.js'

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
  const name = scheduleId === undefined ? undefined : scheduledName('delayed', scheduleId)
  if (cancels === true) return scheduleRecord({ kind: 'cancel', name: name! }, now)
  const scheduled = scheduledMessageOf(message, topic, { dueAt: dueTimeOf(message.delay!, now), name })
  const details =
    message.timestamp === undefined ? scheduled.details : { ...scheduled.details, clockOffsetMs }
  return scheduleRecord({ kind: 'add', message: { ...scheduled, details } }, now)
}

/** Converts a client's message to one that waits until `dueAt`. @throws BrokerError INVALID_REQUEST */
export function scheduledMessageOf(
  message: MessageInput,
  topic: TopicInfo,
  { dueAt, name }: Pick<ScheduledMessage, 'dueAt' | 'name'>,
): ScheduledMessage {
  const { value, headers, timestamp } = message
  const key = message.key === undefined ? null : bytesOf(message.key)
  const partition = permanentPartitionOf(topic, message.partition, key)?.number
  const isTombstone = value === null || undefined
  return {
    dueAt,
    name,
    key,
    value: bytesOf(value ?? ''),
    details: { partition, headers, timestamp, isTombstone },
  }
}

/**
 * Returns the partition for a message that is stored or resent much later, or `undefined` if any will do. It must be one
 * of the topic's original partitions, because only those are never closed.
 * @throws BrokerError INVALID_REQUEST
 */
export function permanentPartitionOf(
  topic: TopicInfo,
  number: number | undefined,
  key: Uint8Array | null,
): PartitionInfo | undefined {
  if (number === undefined)
    return key === null ? undefined : topic.partitions[partitionIndexOfKey(key, topic.keyPartitions)]
  if (number <= topic.keyPartitions) return topic.partitions[number - 1]
  throw new BrokerError(
    'INVALID_REQUEST',
    `a message with a delay or a source can go only to the ${topic.keyPartitions} partitions that topic ${topic.name} was created with, not to partition ${number}`,
    { field: 'partition' },
  )
}
