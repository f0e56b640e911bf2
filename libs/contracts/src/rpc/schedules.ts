import { MISSED_TICKS, SCHEDULE_STATES, type ScheduledKey, type ScheduledMessage } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'
import { jsonResponse, partitionRpc } from '../calls/define-rpc.js'
import { type Codec, rest } from '../calls/field.js'
import * as json from '../calls/json-shape.js'

/** `requestId` is the same in every attempt. `offset` restricts the call to one of the messages with a dedup key. */
const cancelCall = json.object({
  name: json.string,
  requestId: json.string,
  offset: json.optional(json.number),
})
export type CancelScheduledCall = json.Of<typeof cancelCall>

const cancelDelayedCall = json.object({
  /** The due time and the sequence at which the page starts. */
  from: json.pair(json.number, json.number),
  /**
   * The message key. Without it, the call concerns only the message at `from`.
   * Only 0.10.0 sends this. Remove it in the release after 0.11.0.
   */
  key: json.optional(json.string),
  /** The JSON of a group's filter. Only `CANCEL_FILTERED` may have it. */
  filter: json.optional(json.string),
  /** Only counts the messages. */
  isDryRun: json.boolean,
})
export type CancelDelayedCall = json.Of<typeof cancelDelayedCall>

/** Without `next`, every message that the call did not find is in the topic. */
const cancelledDelayed = json.object({
  count: json.natural,
  /** The headers of each message, if the call has a key. */
  headers: json.optional(json.array(json.record(json.string))),
  next: json.optional(json.pair(json.number, json.number)),
})
export type CancelledDelayed = json.Of<typeof cancelledDelayed>

/** `dueAt` is the time of the next tick. */
const scheduleSet = json.object({
  dueAt: json.number,
  isChanged: json.boolean,
  state: json.optional(json.oneOf(...SCHEDULE_STATES)),
})
export type ScheduleSet = json.Of<typeof scheduleSet>

const pauseCall = json.object({ name: json.string, requestId: json.string, isPaused: json.boolean })
export type PauseScheduleCall = json.Of<typeof pauseCall>

const recordRunCall = json.object({
  name: json.string,
  /** The call does not apply to a later schedule with the same name. */
  createdAt: json.optional(json.number),
  run: json.object({ partition: json.number, offset: json.number, timestamp: json.number }),
})
export type RecordRunCall = json.Of<typeof recordRunCall>

/** Finds a job that has been moved from the key in the same request. */
const movedJob = json.optional(json.object({ ticket: json.string, label: json.string }))

/**
 * Waits briefly for the round in flight, and treats its messages as waiting if it continues. Every message that the page
 * omits as published is then in the topic.
 */
const includesUnsent = json.optional(json.boolean)

/** Selects all messages by due time, the recurring ones by id, or the one with a name. */
const query = json.union(
  json.object({
    kind: json.oneOf('waiting'),
    from: json.pair(json.number, json.number),
    countMax: json.number,
    /** Includes the records of cancelled jobs, which begin at `CANCELLED_FROM`. */
    isCancelled: json.optional(json.boolean),
    /** A group's consumer ids. The records then include the jobs that are cancelled for that group alone. */
    lineage: json.optional(json.array(json.natural)),
    /** Asks for `rewoundTo` instead of the records themselves. It needs `isCancelled`. */
    rewinds: json.optional(json.boolean),
    /** Selects only the job at `from`. */
    lookup: json.optional(json.object({ job: movedJob, omitsValue: json.boolean })),
    includesUnsent,
  }),
  json.object({
    kind: json.oneOf('recurring'),
    after: json.string,
    countMax: json.number,
    keyId: json.optional(json.string),
    lineage: json.optional(json.array(json.natural)),
    includesUnsent,
  }),
  json.object({ kind: json.oneOf('named'), name: json.string }),
)
export type ScheduledQuery = json.Of<typeof query>

export interface ScheduledPage {
  /** The number of delayed messages and schedules in the whole log. */
  readonly waitingCount: number
  readonly cancelledCount?: number | undefined
  /** The part of `waitingCount` that is cancelled for the query's `lineage`. */
  readonly groupCancelledCount?: number | undefined
  /** True if `includesUnsent` has added messages, some of which may already be in the topic. */
  readonly hasUnsent?: boolean | undefined
  /** The key of the record that is `countMax` places before the query's `from`, if still others precede it. */
  readonly rewoundTo?: ScheduledKey | undefined
  readonly messages: readonly (ScheduledMessage & { readonly sequence: number })[]
}

const base64Message = json.object({
  dueAt: json.number,
  sequence: json.number,
  name: json.optional(json.string),
  key: json.nullable(json.string),
  value: json.string,
  details: json.object({
    partition: json.optional(json.number),
    headers: json.optional(json.record(json.string)),
    timestamp: json.optional(json.number),
    recurrence: json.optional(
      json.object({ cron: json.string, timeZone: json.string, missed: json.oneOf(...MISSED_TICKS) }),
    ),
  }),
})
const base64Page = jsonResponse(
  json.object({
    waitingCount: json.number,
    cancelledCount: json.optional(json.number),
    groupCancelledCount: json.optional(json.number),
    hasUnsent: json.optional(json.boolean),
    rewoundTo: json.optional(json.pair(json.number, json.number)),
    messages: json.array(base64Message),
  }),
)

const page: Codec<ScheduledPage> = {
  encode: ({ messages, ...counts }) =>
    base64Page.encode({
      ...counts,
      messages: messages.map((message) => ({
        ...message,
        key: message.key && asBuffer(message.key).toString('base64'),
        value: asBuffer(message.value).toString('base64'),
      })),
    }),
  decode(payload) {
    const wire = base64Page.decode(payload)
    const messages = wire.messages.map((message) => ({
      ...message,
      name: message.name,
      key: message.key === null ? null : Buffer.from(message.key, 'base64'),
      value: Buffer.from(message.value, 'base64'),
    }))
    return { ...wire, messages }
  },
}

/** RPCs to the leader of a schedule log. */
export const SCHEDULE_RPCS = {
  /** Creates or changes a recurring schedule. The request is a record batch with the entry that adds it. */
  SET_SCHEDULE: partitionRpc({ method: 51, retry: 'idempotent', request: rest, response: scheduleSet }),
  /** Pauses or resumes a schedule. */
  PAUSE_SCHEDULE: partitionRpc({
    method: 460,
    retry: 'idempotent',
    request: pauseCall,
    response: scheduleSet,
  }),
  /** Makes an extra run the last run of its schedule, and returns false if there is a later one. */
  RECORD_RUN: partitionRpc({
    method: 461,
    retry: 'idempotent',
    request: recordRunCall,
    response: json.boolean,
  }),
  /** Cancels a delayed message or a schedule, and returns whether it was waiting. */
  CANCEL_SCHEDULED: partitionRpc({
    method: 52,
    retry: 'idempotent',
    request: cancelCall,
    response: json.boolean,
  }),
  /** Cancels the matching delayed messages of one page, and no schedule. */
  CANCEL_DELAYED: partitionRpc({
    method: 353,
    retry: 'idempotent',
    request: cancelDelayedCall,
    response: cancelledDelayed,
  }),
  /** Only 0.10.0 sends this. Remove it in the release after 0.11.0. */
  CANCEL_FILTERED: partitionRpc({
    method: 354,
    retry: 'idempotent',
    request: cancelDelayedCall,
    response: cancelledDelayed,
  }),
  /** Returns where each job waits, or null. `key` is where it was first logged. */
  FIND_DELAYED: partitionRpc({
    method: 440,
    retry: 'query',
    request: json.array(
      json.object({
        ticket: json.string,
        label: json.string,
        key: json.optional(json.pair(json.number, json.number)),
      }),
    ),
    response: json.array(
      json.nullable(
        json.object({
          dueAt: json.number,
          sequence: json.number,
          ticket: json.string,
          label: json.string,
          cancelledFor: json.optional(json.record(json.number)),
        }),
      ),
    ),
  }),
  /** Returns the job's new sequence, unless no job was waiting at `key`. */
  MOVE_DELAYED: partitionRpc({
    method: 441,
    retry: 'idempotent',
    request: json.object({
      key: json.pair(json.number, json.number),
      dueAt: json.number,
      requestId: json.string,
      job: movedJob,
    }),
    response: json.object({ sequence: json.optional(json.number) }),
  }),
  LIST_SCHEDULED: partitionRpc({ method: 53, retry: 'query', request: query, response: page }),
}
