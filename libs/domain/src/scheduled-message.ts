import { FilterMatcher } from './filter-matcher.js'
import type { CancelledFor } from './group-cancellations.js'
import type { Expiry } from './job-deadline.js'
import type { JobOptions } from './job-options.js'
import type { FilterJson } from './message-filter.js'
import type { Recurrence } from './recurrence.js'

/** The end of the name of a topic's schedule log. No user's topic can have it, because names cannot contain a colon. */
const LOG_SUFFIX = ':scheduled'

/** The start of the source id under which a schedule log releases its messages. Clients cannot use it, because it has a colon. */
export const SCHEDULER_SOURCE = 'scheduled:'

export const DELAY_MS_MAX = 366 * 86_400_000

export interface ScheduledMessage {
  /** When the message is appended to its topic, in milliseconds since the epoch. */
  readonly dueAt: number
  /** The result of `scheduledName`. A later message with the same name replaces this one. */
  readonly name: string | undefined
  readonly key: Uint8Array | null
  readonly value: Uint8Array
  readonly details: ScheduledDetails
}

/** The optional properties of a scheduled message, which are stored as JSON. */
export interface ScheduledDetails extends Expiry {
  /** The number of the partition that receives the message. If absent, the partitions take turns. */
  readonly partition?: number | undefined
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** The timestamp that the producer set. If absent, the message gets the time of its release. */
  readonly timestamp?: number | undefined
  readonly clockOffsetMs?: number | undefined
  /** Set if the message is released with a null value. Its `value` is empty while it waits. */
  readonly isTombstone?: true | undefined
  readonly options?: JobOptions | undefined
  readonly dedupKey?: string | undefined
  /** Set once the job has given up its dedup key, because it cannot start before its deadline, or `dedupGroup` has cancelled it. */
  readonly isKeyFreed?: true | undefined
  /** The ticket that the message's source chose. */
  readonly ticket?: string | undefined
  /** The base of the job's ticket. */
  readonly ticketBase?: number | undefined
  /** The job's ticket, once it has been moved or cancelled. */
  readonly firstTicket?: string | undefined
  /** The sequence with which the job was published, once it has been moved. */
  readonly firstSequence?: number | undefined
  /** Set if this is only the record of a cancelled job, whose value had `sizeBytes`. */
  readonly cancelled?:
    | { readonly at: number; readonly sizeBytes: number; readonly scheduleId?: string | undefined }
    | undefined
  /** The groups that have cancelled the job, which still waits for the others. */
  readonly cancelledFor?: CancelledFor | undefined
  /** The group that must finish the message before its dedup key is free, or before its schedule ticks again. */
  readonly dedupGroup?: string | undefined
  /** The dedup key lasts until the job is removed. */
  readonly isKeyKept?: true | undefined
  /** Set if the message is the next occurrence of a recurring schedule. */
  readonly recurrence?: Recurrence | undefined
  readonly progress?: ScheduleProgress | undefined
  /** The credential that last set a recurring schedule. Only an access key has the optional fields. */
  readonly setBy?:
    | { readonly name: string; readonly keyId?: string; readonly hourlyTicks?: number }
    | undefined
}

/** The state of a recurring schedule that outlasts a change of its definition. */
export interface ScheduleProgress {
  /** Tells the schedule from a deleted one with the same id. */
  readonly createdAt?: number | undefined
  /** The ticks of an interval are whole multiples of it away from this time. */
  readonly anchorAt?: number | undefined
  /** The number of ticks that were sent to the topic, which may have skipped them. */
  readonly tickCount?: number | undefined
  /** Every tick up to this time has been sent or dropped. */
  readonly tickedTo?: number | undefined
  readonly isPaused?: true | undefined
  readonly lastRun?: LastRun | undefined
}

/** The position of the newest message that a schedule has published. */
export interface LastRun {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
}

/** Returns the size of a scheduled message in the index, which is what limits a page of messages. */
export function scheduledBytes({ key, value, details }: ScheduledMessage): number {
  return (key?.length ?? 0) + value.length + Buffer.byteLength(JSON.stringify(details))
}

/** A page that is at least this large may have been cut short by the broker's size limit. */
const LARGE_PAGE_BYTES = 512 * 1024

/** Returns the last message of a page, unless the page is certainly the last one. */
export function lastOfFullPage<Message extends ScheduledMessage>(
  messages: readonly Message[],
  countMax: number,
): Message | undefined {
  const sizeBytes = messages.reduce((sum, message) => sum + scheduledBytes(message), 0)
  return messages.length === countMax || sizeBytes >= LARGE_PAGE_BYTES ? messages.at(-1) : undefined
}

/** Returns a test for the delayed messages, as opposed to schedules, that have this key and match this filter, if given. */
export function delayedMatcher(
  key: string | undefined,
  filter?: FilterJson,
): (message: ScheduledMessage) => boolean {
  const bytes = key === undefined ? undefined : Buffer.from(key)
  const matcher = filter && new FilterMatcher(filter)
  return (message) =>
    message.details.recurrence === undefined &&
    (bytes === undefined || (message.key !== null && bytes.equals(message.key))) &&
    matcher?.matches({ key: message.key, headers: message.details.headers }) !== false
}

/** Each kind has its own ids. The id of a `keyed` message is the hash of its dedup key, and that of a `moved` one is its ticket. */
export type ScheduledKind = 'delayed' | 'keyed' | 'moved' | 'recurring'

/** Lists of schedules rely on `r` sorting last. */
const PREFIXES = { delayed: 'd', keyed: 'k', moved: 'm', recurring: 'r' }

/** Returns the name under which a delayed message or a schedule is replaced and cancelled. */
export function scheduledName(kind: ScheduledKind, id: string): string {
  return PREFIXES[kind] + id
}

export function keyHashOfName(name: string): string | undefined {
  return name.startsWith(PREFIXES.keyed) ? scheduleIdOf(name) : undefined
}

/** Returns the id that the user gave to a delayed message or a schedule, if any. */
export function userIdOfName(name = ''): string | undefined {
  return name.startsWith(PREFIXES.delayed) || name.startsWith(PREFIXES.recurring)
    ? scheduleIdOf(name)
    : undefined
}

export function scheduleIdOf(name: string): string {
  return name.slice(1)
}

export function scheduleLogOf(topic: string): string {
  return topic + LOG_SUFFIX
}

/** Returns the topic that a schedule log belongs to, or `undefined` if the name is that of an ordinary topic. */
export function topicOfScheduleLog(name: string): string | undefined {
  return name.endsWith(LOG_SUFFIX) ? name.slice(0, -LOG_SUFFIX.length) : undefined
}
