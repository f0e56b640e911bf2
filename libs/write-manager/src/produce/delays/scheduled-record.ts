import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import {
  dedupKeyHash,
  type RecordData,
  type ScheduledMessage,
  scheduledName,
  scheduleRecord,
  TICKET_BASE_BYTES,
} from '@sluice/domain'
import type { TopicInfo } from '@sluice/metadata'
import { bytesOf } from '../message-record.js'
import type { PublishContext } from '../part.js'
import { permanentPartition } from '../partition-chooser.js'
import { delayStartOf } from './delay-start.js'

/** Converts a delayed message or a cancellation to a record of its topic's schedule log. */
export function delayedRecordOf(message: MessageInput, context: PublishContext): RecordData {
  const { request, topic, now, ticketBase } = context
  const { scheduleId, cancels } = message.delay!
  const keyHash = message.dedupKey === undefined ? undefined : dedupKeyHash(message.dedupKey)
  const id = keyHash ?? scheduleId
  const name = id === undefined ? undefined : scheduledName(keyHash === undefined ? 'delayed' : 'keyed', id)
  if (cancels === true) return scheduleRecord({ kind: 'cancel', name: name! }, now)
  const startedAt = delayStartOf(message.delay!, context)
  const scheduled = scheduledMessageOf(message, topic, {
    dueAt: dueTimeOf(message.delay!, startedAt),
    name,
    keyHash,
  })
  const { clockOffsetMs } = request
  const details = {
    ...scheduled.details,
    clockOffsetMs: message.timestamp === undefined ? undefined : clockOffsetMs,
    ticketBase: ticketBase === 0 ? undefined : ticketBase,
  }
  return scheduleRecord({ kind: 'add', message: { ...scheduled, details } }, startedAt)
}

/** Returns the bytes that the ticket base adds to a message's record. */
export function ticketBaseBytesOf({ delay }: MessageInput, { ticketBase }: PublishContext): number {
  return delay === undefined || delay.cancels === true || ticketBase === 0 ? 0 : TICKET_BASE_BYTES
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
  const { value, headers, timestamp, dedupKey, dedupGroup, isKeyKept, ticket, options } = message
  const key = message.key === undefined ? null : bytesOf(message.key)
  const partition = permanentPartition(topic, message.partition, key, keyHash)?.number
  const isTombstone = value === null || undefined
  return {
    dueAt,
    name,
    key,
    value: bytesOf(value ?? ''),
    details: {
      partition,
      headers,
      timestamp,
      isTombstone,
      dedupKey,
      dedupGroup,
      isKeyKept,
      ticket,
      ...message.expiry,
      options,
    },
  }
}
