import { dueTimeOf, formatJobId, type ProduceRequest } from '@sluice/contracts'
import { delayedTicket, topicOfScheduleLog } from '@sluice/domain'
import type { TopicRules } from '@sluice/metadata'
import type { PlacedPart } from './message-partitioner.js'
import type { StoredPart } from './stored-part.js'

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

export function publishedOf(
  request: ProduceRequest,
  { records, places }: PlacedPart,
  { partition, stored, added, isOwnAttempt }: StoredPart,
  { hasLogAppendTime }: TopicRules,
): readonly Published[] {
  const { baseOffset, earlierAt, logAppendTime } = stored
  const repeated = { duplicate: true, ...(isOwnAttempt && { retried: isOwnAttempt }) } as const
  return records.map((record, i) => {
    const offset = baseOffset + i
    const { delay, timestamp, dedupKey } = request.messages[places[i]!]!
    if (added !== undefined) {
      const target =
        delay === undefined
          ? { partition: partition.name }
          : { deliver_at: dueTimeOf(delay, record.timestamp), schedule_id: delay.scheduleId }
      return added.has(record) ? target : { ...target, duplicate: true }
    }
    if (dedupKey !== undefined && topicOfScheduleLog(partition.topic) !== undefined) {
      const dueAt = earlierAt ?? dueTimeOf(delay!, record.timestamp)
      const id = formatJobId(
        { kind: 'key', key: dedupKey, ticket: delayedTicket(offset, dueAt) },
        request.topic,
      )
      return {
        deliver_at: dueAt,
        schedule_id: undefined,
        job_id: id,
        ...(earlierAt !== undefined && repeated),
      }
    }
    if (delay !== undefined) {
      // The original is in the topic. `withJobId` replaces its position.
      if (dedupKey !== undefined)
        return {
          deliver_at: earlierAt!,
          partition: partition.name,
          offset,
          timestamp: earlierAt!,
          ...repeated,
        }
      const delayed = {
        deliver_at: dueTimeOf(delay, earlierAt ?? record.timestamp),
        schedule_id: delay.scheduleId,
      }
      return earlierAt === undefined ? delayed : { ...delayed, duplicate: true }
    }
    if (earlierAt === undefined)
      return { partition: partition.name, offset, timestamp: logAppendTime ?? record.timestamp }
    const known = hasLogAppendTime ? logAppendTime : timestamp
    return { partition: partition.name, offset, timestamp: known ?? earlierAt, ...repeated }
  })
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
    else runs.push({ ...message, count: 1 })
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
