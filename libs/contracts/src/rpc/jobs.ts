import { partitionRpc } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'
import { type JobFieldType, REPORTED_JOB_FIELDS, type ReportedJobField } from '../job-fields.js'

const JOB = {
  offset: json.natural,
  /** If it is given, a message with another timestamp is `unknown`. */
  timestamp: json.optional(json.number),
}

/** Identifies one caller's discard of one job, for DISCARD_CALLS. */
const callId = json.optional(json.natural)

const jobRequest = json.object({ ...JOB, consumerId: json.natural })
export type JobRequest = json.Of<typeof jobRequest>

const cancelJobRequest = json.object({
  ...JOB,
  consumerId: json.natural,
  /** Also records the cancellation if the consumer's filter rejects the message, for a successor with a wider filter. */
  ignoresFilter: json.optional(json.boolean),
  /** Also cancels a job that the consumer has skipped, so that a seek does not run it. */
  includesSkipped: json.optional(json.boolean),
  /** Leaves an active job unchanged. */
  sparesActive: json.optional(json.boolean),
  /** Leaves a job unchanged that is waiting, or whose backoff has ended. */
  sparesReady: json.optional(json.boolean),
  /** Leaves a job unchanged that backs off. */
  sparesDelayed: json.optional(json.boolean),
  /** Ends the lease of a running job. */
  endsLease: json.optional(json.boolean),
})

const retryJobRequest = json.object({
  ...JOB,
  consumerId: json.natural,
  /** Also redelivers a failed job, with fresh attempts. Its dead letter stays. */
  redrives: json.optional(json.boolean),
  /** Like `redrives`, but only for a job that `isUnmoved`. */
  redrivesUnmoved: json.optional(json.boolean),
  /** Counts the retry for RETRY_TALLY. */
  tallyId: json.optional(json.natural),
})
export type RetryJobRequest = json.Of<typeof retryJobRequest>

const jobStatusRequest = json.object({
  /** Absent if the group does not exist yet, so that every stored message is waiting. */
  consumerId: json.optional(json.natural),
  jobs: json.array(json.object({ ...JOB, version: json.optional(json.string) })),
  waitMs: json.natural,
  /** Asks only for `timestamp` and `isLost`. */
  findsOriginals: json.optional(json.boolean),
})
export type JobStatusRequest = json.Of<typeof jobStatusRequest>

const SHAPES = {
  text: json.optional(json.string),
  count: json.optional(json.natural),
  integer: json.optional(json.number),
  time: json.optional(json.number),
  json: json.optional(json.string),
} satisfies Record<JobFieldType, unknown>

const reportedFields = Object.fromEntries(
  REPORTED_JOB_FIELDS.map(({ key, type }) => [key, SHAPES[type]]),
) as {
  [Row in ReportedJobField as Row['key']]: (typeof SHAPES)[Row['type']]
}

/** A job's status as a broker reports it. It has no `timestamp` in the state `unknown`, and a `key` only while the message is stored. */
const jobReport = json.object({
  offset: json.natural,
  state: json.oneOf(
    'waiting',
    'active',
    'retrying',
    'cancelling',
    'completed',
    'failed',
    'cancelled',
    'unknown',
  ),
  /** Includes a running attempt. 0 after an ordinary ack, which stores nothing. */
  attempts: json.natural,
  ...reportedFields,
  /** The result of `receiptIdOf`, while the message is stored. */
  receiptId: json.optional(json.string),
  /** The times to show, while the partition's append time is ahead of the cluster time. */
  clusterTimes: json.optional(
    json.object({
      retryAt: json.optional(json.number),
      startedAt: json.optional(json.number),
      finishedAt: json.optional(json.number),
    }),
  ),
  /** Never in a list: the message is stored, and the consumer's filter rejects it. */
  isRejected: json.optional(json.boolean),
  /** The job is `unknown`, although its message is stored and matches the consumer's filter. */
  isSkipped: json.optional(json.boolean),
  /** The job is `unknown` because the consumer has discarded it. */
  isDiscarded: json.optional(json.boolean),
  /** Only from JOB_STATUS: the job has recently completed, and was discarded with its ack. */
  completion: json.optional(json.object({ attempts: json.natural, ...reportedFields })),
  /** The job has failed, but its dead letter may not be stored yet. */
  isUnmoved: json.optional(json.boolean),
  /** Only with `findsOriginals`: an operator has skipped the message, and the leader now ignores its keys. */
  isLost: json.optional(json.boolean),
  /** A hash of the status, which is the same on every leader. */
  version: json.string,
})
export type JobReport = json.Of<typeof jobReport>

/** `index` is the job's position in the request. */
const changedJob = json.object({ index: json.natural, job: jobReport })
export type ChangedJob = json.Of<typeof changedJob>

const retriedJob = json.object({ job: jobReport, isRetried: json.boolean })
export type RetriedJob = json.Of<typeof retriedJob>

const listJobsRequest = json.object({
  consumerId: json.natural,
  /** `active` includes `cancelling`. */
  state: json.oneOf('active', 'retrying', 'failed'),
  from: json.natural,
  limit: json.positive,
})

const scanJobsRequest = json.object({
  consumerId: json.natural,
  /** `active` includes `cancelling`. */
  states: json.array(json.oneOf('waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled')),
  key: json.optional(json.string),
  filter: json.optional(json.string),
  dedupKey: json.optional(json.string),
  text: json.optional(json.string),
  /** Examines only these offsets, which ascend. */
  offsets: json.optional(json.array(json.natural)),
  /** Returns only the jobs for which `rankTimeOf` has no time. */
  isUnranked: json.optional(json.boolean),
  search: json.optional(json.string),
  /** Returns only the jobs that finished by this cluster time, or are unfinished and were published by it. */
  cutoffAt: json.optional(json.natural),
  /** Compares `cutoffAt` with the publish time of finished jobs too. */
  isAgeFromPublish: json.optional(json.boolean),
  /** Compares `cutoffAt` with an upper bound for the finish time of a job with an ordinary ack. */
  agesAcks: json.optional(json.boolean),
  /** Divides the limit on work, for a request that scans many partitions. */
  workDivisor: json.optional(json.positive),
  /** Also returns the jobs that cannot be compared with the search, because their message was deleted. */
  includesDeleted: json.optional(json.boolean),
  /** Returns only the jobs that entered the schedule log before this offset. */
  delayedBefore: json.optional(json.natural),
  /** Lets the leader omit all strings but `key`, and leave `version` empty. */
  isBrief: json.optional(json.boolean),
  /** Lists the jobs before `from`, the last one first. */
  isReversed: json.optional(json.boolean),
  from: json.natural,
  limit: json.positive,
})
export type ScanJobsRequest = json.Of<typeof scanJobsRequest>

const finishRank = json.pair(json.number, json.natural)

const rankJobsRequest = json.object({
  consumerId: json.natural,
  states: json.array(json.oneOf('completed', 'failed', 'cancelled')),
  /** The requests of one list share it, so that the leader can resume its work. */
  listId: json.natural,
  /** The ranks begin after this one, which is later than they are unless `isReversed`. */
  before: finishRank,
  /** Returns the earliest ranks first. */
  isReversed: json.optional(json.boolean),
  /** Lets the leader omit the jobs that finished after this cluster time. */
  cutoffAt: json.optional(json.natural),
  limit: json.positive,
  workDivisor: json.positive,
})
export type RankJobsRequest = json.Of<typeof rankJobsRequest>

/** Every rank after `before` and up to `next`, in order. That range is empty while the leader has more to read. */
const rankedJobs = json.object({ ranks: json.array(finishRank), next: json.optional(finishRank) })
export type RankedJobs = json.Of<typeof rankedJobs>

const deliveryRank = json.object({ dueAt: json.natural, priority: json.number, offset: json.number })
const priorityRange = json.object({ min: json.number, max: json.number })

const rankWaitingJobsRequest = json.object({
  consumerId: json.natural,
  states: json.array(json.oneOf('waiting', 'retrying')),
  priority: json.optional(priorityRange),
  /** The cluster time of the list's first request. A backoff that ends later keeps its rank, so that no job changes its place. */
  startedAt: json.natural,
  after: deliveryRank,
  isReversed: json.boolean,
  limit: json.positive,
})
export type RankWaitingJobsRequest = json.Of<typeof rankWaitingJobsRequest>

const rankedWaitingJobs = json.object({ ranks: json.array(deliveryRank), hasMore: json.boolean })
export type RankedWaitingJobs = json.Of<typeof rankedWaitingJobs>

const countFields = { count: json.natural, accuracy: json.oneOf('exact', 'at_least', 'estimate') }
const jobCount = json.object(countFields)
export type JobCount = json.Of<typeof jobCount>

/** No broker uses `isSparse`, but 0.10.0 requires it. Remove it in the release after 0.11.0. */
const countJobsRequest = json.object({ consumerId: json.natural, isSparse: json.optional(json.boolean) })
export type CountJobsRequest = json.Of<typeof countJobsRequest>

const jobCounts = json.object({
  waiting: jobCount,
  active: jobCount,
  /** `due` counts those whose backoff has ended. */
  retrying: json.object({ ...countFields, due: json.natural }),
  completed: jobCount,
  failed: jobCount,
  cancelled: jobCount,
})
export type JobCounts = json.Of<typeof jobCounts>

const countPrioritiesRequest = json.object({ consumerId: json.natural, ranges: json.array(priorityRange) })
export type CountPrioritiesRequest = json.Of<typeof countPrioritiesRequest>

const cancelKeyRequest = json.object({ consumerId: json.natural, key: json.string, from: json.natural })
export type CancelKeyRequest = json.Of<typeof cancelKeyRequest>

export const cancelledJobs = json.object({
  cancelled: json.natural,
  cancelling: json.natural,
  /** The `from` of the next request, unless this one has reached the end of the partition. */
  next: json.optional(json.natural),
})
export type CancelledJobs = json.Of<typeof cancelledJobs>

const jobPage = json.object({
  /** In offset order. The broker limits its work, so a page that is not the last can be short or empty. */
  jobs: json.array(jobReport),
  /** The `from` of the next page, if there is one. */
  next: json.optional(json.natural),
  /** The timestamp of the message with which the next page's scan begins, if it is stored. */
  nextTimestamp: json.optional(json.number),
  /** The work of the scan, as a multiple of the undivided limit. */
  work: json.optional(json.number),
})
export type JobPage = json.Of<typeof jobPage>

const resolveFailuresRequest = json.object({
  consumerId: json.natural,
  /**
   * `redrive` redelivers the jobs with fresh attempts, `unblock` frees their key or partition, and `check` changes nothing.
   * `drop` makes them `unknown`, once their dead letters have been removed. `discard`
   * unblocks them and ends their failures first, and `claim` prevents that permanently, because a copy may be published.
   */
  action: json.oneOf('redrive', 'unblock', 'check', 'drop', 'discard', 'claim'),
  /** Allows the result `replayed`. */
  reportsReplays: json.optional(json.boolean),
  /** Always true, because only 0.10.0 reads this. Remove it in the release after 0.11.0. */
  reportsEndings: json.optional(json.boolean),
  /** The job of each dead letter, the time of the attempt that it records or 0, and the job's timestamp if that is known. */
  letters: json.array(
    json.object({
      offset: json.natural,
      attemptAt: json.natural,
      timestamp: json.optional(json.natural),
      callId,
    }),
  ),
  /** Counts the changed jobs for RETRY_TALLY. With `check`, a job that another call is known to have discarded is `stale`. */
  tallyId: json.optional(json.natural),
})
export type ResolveFailuresRequest = json.Of<typeof resolveFailuresRequest>

/**
 * A dead letter is `replayed` if its job waits because of a seek, and `stale` if the job has otherwise been reopened since.
 * It is `discarded` after an earlier discard, and `dropped` if its failure has ended because it was missing. A discard returns
 * `claimed` once a redrive has begun to republish the dead letter. A redrive fails if the original was `deleted`, or the
 * consumer's lease table is `full`.
 */
const resolvedFailure = json.oneOf(
  'done',
  'replayed',
  'stale',
  'deleted',
  'full',
  'discarded',
  'dropped',
  'claimed',
)
export type ResolvedFailure = json.Of<typeof resolvedFailure>

const foundLetter = json.object({
  raftGroupId: json.natural,
  offset: json.natural,
  attemptAt: json.natural,
  error: json.optional(json.string),
  stack: json.optional(json.string),
})
export type FoundLetter = json.Of<typeof foundLetter>

const findLettersRequest = json.object({
  consumerId: json.natural,
  offsets: json.array(json.natural),
  /** Also reads the dead letters, for their `error` and `stack`. */
  includesErrors: json.boolean,
})
export type FindLettersRequest = json.Of<typeof findLettersRequest>

const discardCompletedRequest = json.object({
  consumerId: json.natural,
  /**
   * In ascending order. `finishedAt` is the job's finish time in a brief list, or 0 if it had none. If the job has run again since, it
   * stays.
   */
  jobs: json.array(json.object({ ...JOB, finishedAt: json.optional(json.natural), callId })),
  /** The id under which the leader counts the discarded jobs, and the cluster time at which the caller has drawn it. */
  tally: json.optional(json.object({ id: json.natural, at: json.natural })),
  /** A job stays if it may have had an ordinary ack after this cluster time. */
  cutoffAt: json.optional(json.natural),
  includesHeaders: json.optional(json.boolean),
})
export type DiscardCompletedRequest = json.Of<typeof discardCompletedRequest>

const completedDiscard = json.object({
  /**
   * A job is `done` if this request has discarded it, or any request with the same tally. It is `unknown` if the consumer has no
   * record of it, so that a predecessor may have one.
   */
  result: json.oneOf('done', 'unchanged', 'unknown'),
  /** Like `dedupKey`, it is known only while the message is stored. */
  receiptId: json.optional(json.string),
  dedupKey: json.optional(json.string),
  /** Only with `includesHeaders`, and if they are small. */
  headers: json.optional(json.record(json.string)),
})
export type CompletedDiscard = json.Of<typeof completedDiscard>

const discardCallRequest = json.object({ consumerIds: json.array(json.natural), offset: json.natural })
export type DiscardCallRequest = json.Of<typeof discardCallRequest>

/** `count` covers only the leader's `term`. */
const retryTally = json.object({ count: json.natural, term: json.natural })
export type RetryTally = json.Of<typeof retryTally>

const takeoverRequest = json.object({
  consumerId: json.natural,
  order: json.oneOf('any', 'key', 'partition', 'time', 'fair'),
  keyRateLimit: json.optional(json.number),
  predecessorId: json.natural,
  /** The predecessor's limit. */
  deliveriesMax: json.natural,
})
export type TakeoverRequest = json.Of<typeof takeoverRequest>

/** `running`: nothing was copied, because the predecessor has running jobs. */
const takeoverProgress = json.oneOf('running', 'copying', 'done')
export type TakeoverProgress = json.Of<typeof takeoverProgress>

const leftJobsRequest = json.object({
  consumerId: json.natural,
  from: json.natural,
  to: json.optional(json.natural),
  /** For each successor, the filter with which its jobs were first taken over, and its own. */
  shares: json.array(
    json.object({
      filter: json.optional(json.string),
      successorId: json.natural,
      successorFilter: json.optional(json.string),
    }),
  ),
})
export type LeftJobsRequest = json.Of<typeof leftJobsRequest>

/** `next` is the `from` of the next request, unless this one has reached the end of the partition. */
const leftJobs = json.object({
  waiting: json.natural,
  failed: json.natural,
  next: json.optional(json.natural),
})
export type LeftJobs = json.Of<typeof leftJobs>

export const JOB_RPCS = {
  /**
   * Returns the jobs whose version differs from the given one, or none after `waitMs`. It omits some of them if the
   * response would be too large or too slow.
   */
  JOB_STATUS: partitionRpc({
    method: 191,
    retry: 'query',
    request: jobStatusRequest,
    response: json.array(changedJob),
    waitMs: ({ waitMs }) => waitMs,
  }),
  /** Leaves a job in a final state unchanged. */
  CANCEL_JOB: partitionRpc({
    method: 192,
    retry: 'idempotent',
    request: cancelJobRequest,
    response: jobReport,
  }),
  /** Ends a backoff. */
  RETRY_JOB: partitionRpc({
    method: 193,
    retry: 'idempotent',
    request: retryJobRequest,
    response: retriedJob,
  }),
  RESOLVE_FAILURES: partitionRpc({
    method: 340,
    retry: 'idempotent',
    request: resolveFailuresRequest,
    response: json.array(resolvedFailure),
  }),
  /** Returns the dead letters of failed jobs. If one is gone, its job becomes `unknown`. */
  FIND_LETTERS: partitionRpc({
    method: 600,
    retry: 'query',
    request: findLettersRequest,
    response: json.array(json.nullable(foundLetter)),
  }),
  /** Counts the jobs that were retried with a `tallyId`. */
  RETRY_TALLY: partitionRpc({ method: 601, retry: 'query', request: json.natural, response: retryTally }),
  /** Discards those of the jobs that have completed. */
  DISCARD_COMPLETED: partitionRpc({
    method: 660,
    retry: 'idempotent',
    request: discardCompletedRequest,
    response: json.array(completedDiscard),
  }),
  /** Returns the `callId` of a job's discard in each consumer for which the leader remembers one. It needs feature level 12. */
  DISCARD_CALLS: partitionRpc({
    method: 661,
    retry: 'query',
    request: discardCallRequest,
    response: json.array(json.natural),
  }),
  /** Only 0.10.0 sends this. Remove it in the release after 0.11.0. */
  LIST_JOBS: partitionRpc({ method: 194, retry: 'query', request: listJobsRequest, response: jobPage }),
  /** Only 0.10.0 sends this. Remove it in the release after 0.11.0. */
  SCAN_JOBS: partitionRpc({ method: 350, retry: 'query', request: scanJobsRequest, response: jobPage }),
  SEARCH_JOBS: partitionRpc({ method: 470, retry: 'query', request: scanJobsRequest, response: jobPage }),
  /** Returns the finish times and offsets of the jobs that finished last, or first. */
  RANK_JOBS: partitionRpc({ method: 471, retry: 'query', request: rankJobsRequest, response: rankedJobs }),
  /** Returns the ranks of the jobs that run next, or last. */
  RANK_WAITING_JOBS: partitionRpc({
    method: 472,
    retry: 'query',
    request: rankWaitingJobsRequest,
    response: rankedWaitingJobs,
  }),
  COUNT_JOBS: partitionRpc({ method: 351, retry: 'query', request: countJobsRequest, response: jobCounts }),
  /** Counts the jobs that could start now, for each range of priorities. */
  COUNT_PRIORITIES: partitionRpc({
    method: 473,
    retry: 'query',
    request: countPrioritiesRequest,
    response: json.array(jobCount),
  }),
  /** Only 0.10.0 sends this. Remove it in the release after 0.11.0. */
  CANCEL_KEY_JOBS: partitionRpc({
    method: 352,
    retry: 'idempotent',
    request: cancelKeyRequest,
    response: cancelledJobs,
  }),
  /** Copies the next unfinished jobs of a paused consumer to a new one. Repeat it until it is `done`. */
  TAKE_OVER_JOBS: partitionRpc({
    method: 330,
    retry: 'idempotent',
    request: takeoverRequest,
    response: takeoverProgress,
  }),
  /** Counts the jobs that the filters of a consumer's successors have left behind. */
  COUNT_LEFT_JOBS: partitionRpc({
    method: 339,
    retry: 'query',
    request: leftJobsRequest,
    response: leftJobs,
  }),
}
