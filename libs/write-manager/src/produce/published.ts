import { dueTimeOf, type ProduceRequest } from '@sluice/contracts'
import { topicOfScheduleLog } from '@sluice/domain'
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
}

/** `duplicate` is set if an earlier request stored the message. */
export type Published = (Position | Delayed | Pick<Position, 'partition'>) & { readonly duplicate?: true }

export function publishedOf(
  request: ProduceRequest,
  { records, places }: PlacedPart,
  { partition, stored, added }: StoredPart,
  { hasLogAppendTime }: TopicRules,
): readonly Published[] {
  const { baseOffset, earlierAt, logAppendTime } = stored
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
    // The original's time is its due time while it waits, and afterwards the time at which it was appended.
    if (
      dedupKey !== undefined &&
      earlierAt !== undefined &&
      (delay ?? topicOfScheduleLog(partition.topic)) !== undefined
    )
      return { deliver_at: earlierAt, schedule_id: undefined, duplicate: true }
    if (delay !== undefined) {
      const delayed = {
        deliver_at: dueTimeOf(delay, earlierAt ?? record.timestamp),
        schedule_id: delay.scheduleId,
      }
      return earlierAt === undefined ? delayed : { ...delayed, duplicate: true }
    }
    if (earlierAt === undefined)
      return { partition: partition.name, offset, timestamp: logAppendTime ?? record.timestamp }
    const known = hasLogAppendTime ? logAppendTime : timestamp
    return { partition: partition.name, offset, timestamp: known ?? earlierAt, duplicate: true }
  })
}

/** Merges the entries of messages that differ only in their consecutive offsets, or not at all. */
export function runsOf(messages: readonly Published[]): readonly object[] {
  const runs: (Published & { count: number })[] = []
  for (const message of messages) {
    const last = runs.at(-1)
    if (last !== undefined && last.duplicate === message.duplicate && continues(last, message)) last.count++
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
    run.schedule_id === message.schedule_id
  )
}
