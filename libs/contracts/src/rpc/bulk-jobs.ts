import { partitionRpc } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'
import { cancelledJobs } from './jobs.js'

const SELECTION = {
  key: json.optional(json.string),
  filter: json.optional(json.string),
  dedupKey: json.optional(json.string),
  text: json.optional(json.string),
  search: json.optional(json.string),
  isDryRun: json.boolean,
}

/** The due time and the sequence of each job. */
const delayedKeys = json.array(json.pair(json.number, json.number))

const cancelRangeRequest = json.object({
  ...SELECTION,
  consumerId: json.natural,
  states: json.array(json.oneOf('waiting', 'active', 'retrying')),
  from: json.natural,
  to: json.natural,
  delayedBefore: json.optional(json.natural),
  /** Examines only these offsets, which ascend. */
  offsets: json.optional(json.array(json.natural)),
  /** Selects only the jobs that were published by this time. */
  cutoffAt: json.optional(json.natural),
})
export type CancelRangeRequest = json.Of<typeof cancelRangeRequest>

/** The filter of each group, or `null` if it has none. */
const groupFilters = json.array(json.nullable(json.string))

const consumerIds = json.array(json.natural)
/** The consumer ids of the owners, and of each of the `others`, together with those of the groups that they have replaced. */
const lineages = json.object({ own: consumerIds, others: json.array(consumerIds) })

const cancelForGroupCall = json.object({
  /** The due time and the sequence of the job. */
  key: json.pair(json.number, json.number),
  others: groupFilters,
  lineages,
  consumerIds,
})
export type CancelForGroupCall = json.Of<typeof cancelForGroupCall>

const DELAYED_PAGE = {
  ...SELECTION,
  /** The due time and the sequence at which the page starts. */
  from: json.pair(json.number, json.number),
  /** Messages from this sequence on are newer than the operation. */
  sequenceEnd: json.natural,
  /** The log has been searched for moved jobs up to this offset. */
  checkedTo: json.natural,
  owners: groupFilters,
  /** Selects at most this many, and returns their `keys`. */
  countMax: json.optional(json.positive),
  /** Examines only these jobs, and does not advance. */
  keys: json.optional(delayedKeys),
}

const cancelSelectedCall = json.object({
  ...DELAYED_PAGE,
  others: groupFilters,
  /** Also cancels the messages that one of the `others` would receive. */
  isForAllGroups: json.boolean,
  lineages: json.optional(lineages),
  /** Cancels those messages for these consumers alone, instead of skipping them. */
  consumerIds: json.optional(consumerIds),
})
export type CancelSelectedCall = json.Of<typeof cancelSelectedCall>

const cancelledSelection = json.object({
  cancelled: json.natural,
  skipped: json.natural,
  /** The indexes of the `others` that match a selected message. */
  sharing: json.array(json.natural),
  checkedTo: json.natural,
  keys: json.optional(delayedKeys),
  /** Without it, every message that the call did not find is in the topic. */
  next: json.optional(json.pair(json.number, json.number)),
})
export type CancelledSelection = json.Of<typeof cancelledSelection>

const promoteSelectedCall = json.object({
  ...DELAYED_PAGE,
  /** The `own` of `lineages`. A job that one of them has cancelled is not promoted. */
  lineage: consumerIds,
  /** All calls of one operation share it. */
  tallyId: json.natural,
})
export type PromoteSelectedCall = json.Of<typeof promoteSelectedCall>

const promotedSelection = json.object({
  promoted: json.natural,
  /** The jobs that this leader has promoted with the `tallyId`, also in calls whose response was lost. */
  tally: json.natural,
  checkedTo: json.natural,
  keys: json.optional(delayedKeys),
  next: json.optional(json.pair(json.number, json.number)),
})
export type PromotedSelection = json.Of<typeof promotedSelection>

const endBackoffsRequest = json.object({
  consumerId: json.natural,
  offsets: json.array(json.natural),
  /** Counts the jobs for RETRY_TALLY. */
  tallyId: json.optional(json.natural),
})
export type EndBackoffsRequest = json.Of<typeof endBackoffsRequest>

export const BULK_JOB_RPCS = {
  /** Returns the offset after every message whose publish has been acknowledged. */
  JOBS_END: partitionRpc({ method: 480, retry: 'query', request: json.object({}), response: json.natural }),
  /** Cancels the next selected jobs of a partition. */
  CANCEL_JOB_RANGE: partitionRpc({
    method: 481,
    retry: 'idempotent',
    request: cancelRangeRequest,
    response: cancelledJobs,
  }),
  /** Cancels the next selected messages of a schedule log. */
  CANCEL_SELECTED: partitionRpc({
    method: 482,
    retry: 'idempotent',
    request: cancelSelectedCall,
    response: cancelledSelection,
  }),
  /** Names the slowest Kafka group of each of a topic's partitions, once. Any broker can respond. */
  KAFKA_READERS: partitionRpc({
    method: 483,
    retry: 'query',
    request: json.string,
    response: json.array(json.string),
  }),
  /** Cancels a delayed job for some consumers, and returns false if it was not waiting. */
  CANCEL_FOR_GROUP: partitionRpc({
    method: 485,
    retry: 'idempotent',
    request: cancelForGroupCall,
    response: json.boolean,
  }),
  /** Makes the next selected messages of a schedule log due. */
  PROMOTE_SELECTED: partitionRpc({
    method: 486,
    retry: 'idempotent',
    request: promoteSelectedCall,
    response: promotedSelection,
  }),
  /** Returns the offsets of the jobs that were in a backoff. Unlike after RETRY_JOB, their deadlines still apply. */
  END_BACKOFFS: partitionRpc({
    method: 487,
    retry: 'idempotent',
    request: endBackoffsRequest,
    response: json.array(json.natural),
  }),
  /** Like `JOBS_END`, for a schedule log. Every job that it releases afterwards carries its sequence. */
  DELAYED_END: partitionRpc({
    method: 484,
    retry: 'query',
    request: json.object({}),
    response: json.natural,
  }),
}
