import { dueTimeOf, formatJobId, type MessageInput } from '@sluice/contracts'
import { delayedTicket } from '@sluice/domain'
import { topicRulesOf } from '@sluice/metadata'
import { delayStartOf, jumpMsAt } from './delays/delay-start.js'
import type { PlacedPart, PublishContext, StoredPart } from './part.js'

interface Position {
  readonly partition: string
  readonly offset: number
  /** The message's timestamp, in milliseconds since the epoch. */
  readonly timestamp: number
}

/** The due time of a delayed message, which gets its position only then. */
interface Delayed {
  readonly deliver_at: number
  readonly schedule_id: string | undefined
  readonly job_id?: string
}

/** `duplicate` is set if an earlier request stored the message, and `retried` if that was an attempt of this one. */
export type Published = (Position | Delayed | Pick<Position, 'partition'>) & {
  readonly duplicate?: true
  readonly retried?: true
  readonly pending?: true
}

/** Describes the message at position `i` of a part. */
export function publishedOf(
  context: PublishContext,
  part: PlacedPart,
  stored: StoredPart,
  i: number,
): Published {
  const message = context.request.messages[part.indexes[i]!]!
  const record = part.records[i]!
  const { baseOffset, earlierAt, logAppendTime, added } = stored
  const partition = stored.partition.name
  const offset = baseOffset + i
  if (added !== undefined) {
    const target = message.delay === undefined ? { partition } : delayedOf(message.delay, record.timestamp)
    return added.has(record) ? target : { ...target, duplicate: true }
  }
  if (message.delay !== undefined || stored.partition === context.scheduleLog)
    return scheduledOf(context, message, stored, { partition, offset, timestamp: record.timestamp })
  if (earlierAt === undefined) return { partition, offset, timestamp: logAppendTime ?? record.timestamp }
  const known = topicRulesOf(context.topic).hasLogAppendTime ? logAppendTime : message.timestamp
  return { partition, offset, timestamp: known ?? earlierAt, ...duplicateOf(stored) }
}

/** Describes a message that is delayed, or is the duplicate of one that waits in the schedule log. */
function scheduledOf(
  { request, scheduleLog, ticketBase, clock }: PublishContext,
  { delay, dedupKey }: MessageInput,
  stored: StoredPart,
  position: Position,
): Published {
  const { earlierAt } = stored
  const duplicate = earlierAt !== undefined && duplicateOf(stored)
  if (dedupKey === undefined) {
    const startedAt =
      earlierAt === undefined
        ? position.timestamp
        : delayStartOf(delay!, { now: earlierAt, jumpMs: jumpMsAt(clock, earlierAt) })
    const delayed = delayedOf(delay!, startedAt)
    if (request.source !== undefined || stored.partition !== scheduleLog) return { ...delayed, ...duplicate }
    const ticket = delayedTicket(position.offset, delayed.deliver_at, ticketBase)
    return {
      ...delayed,
      job_id: formatJobId({ kind: 'key', key: delay!.scheduleId ?? '', ticket }, request.topic),
      ...duplicate,
    }
  }
  const dueAt = earlierAt ?? dueTimeOf(delay!, position.timestamp)
  // The original is in the topic. `withJobId` replaces its position.
  if (stored.partition !== scheduleLog)
    return { deliver_at: dueAt, ...position, timestamp: dueAt, ...duplicate }
  const id = formatJobId(
    { kind: 'key', key: dedupKey, ticket: delayedTicket(position.offset, dueAt, ticketBase) },
    request.topic,
  )
  return { deliver_at: dueAt, schedule_id: undefined, job_id: id, ...duplicate }
}

function delayedOf(delay: NonNullable<MessageInput['delay']>, now: number): Delayed {
  return { deliver_at: dueTimeOf(delay, now), schedule_id: delay.scheduleId }
}

function duplicateOf({ isOwnAttempt }: StoredPart): Pick<Published, 'duplicate' | 'retried'> {
  return { duplicate: true, ...(isOwnAttempt && { retried: true }) }
}

/** Returns whether a message's position is all that the response says about it. */
export function isNewInTopic(message: Published): message is Position & { readonly duplicate?: never } {
  return 'offset' in message && !('deliver_at' in message) && message.duplicate === undefined
}

/** A delayed message reports no position, even if it is a duplicate of a message in the topic. */
export function withJobId(message: Published): Published {
  if (!('deliver_at' in message && 'offset' in message)) return message
  const { deliver_at, partition, offset, timestamp } = message as Position & Delayed
  return {
    deliver_at,
    schedule_id: undefined,
    job_id: `${partition}:${offset}:${timestamp}`,
    duplicate: true,
  }
}

/** Merges the entries of messages that differ only in their consecutive offsets, or not at all. */
export function runsOf(messages: readonly Published[]): readonly object[] {
  const runs: (Published & { count: number })[] = []
  for (const message of messages) {
    const last = runs.at(-1)
    if (
      last !== undefined &&
      last.duplicate === message.duplicate &&
      last.retried === message.retried &&
      continues(last, message)
    )
      last.count++
    else runs.push({ count: 1, ...message })
  }
  return runs
}

function continues(run: Published & { readonly count: number }, message: Published): boolean {
  if ('offset' in run && 'offset' in message)
    return (
      run.partition === message.partition &&
      run.offset + run.count === message.offset &&
      run.timestamp === message.timestamp
    )
  return (
    'deliver_at' in run &&
    'deliver_at' in message &&
    run.deliver_at === message.deliver_at &&
    run.job_id === message.job_id &&
    run.schedule_id === message.schedule_id
  )
}
