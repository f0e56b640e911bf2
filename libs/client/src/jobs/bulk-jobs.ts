import { hasOnlyEmptyPrefixes, messageFilter } from '../consume/message-filter.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { hintsFor } from '../unknown-options.js'
import { abortSignal, checker, integer, mustBe, ofType, oneOf } from '../value-checks.js'
import type {
  BulkCancelOptions,
  BulkDiscardOptions,
  BulkJobsOptions,
  BulkPromoteOptions,
  BulkRetryOptions,
  CancelledJobs,
  DiscardedJobs,
  JobSelection,
  PromotedJobs,
  RetriedJobs,
} from './bulk-options.js'
import { runSteps } from './bulk-steps.js'
import { checkAge } from './job-list.js'
import type { JobRequests } from './job-requests.js'
import type { JobFields } from './job-status.js'

type DiscardedJob = NonNullable<DiscardedJobs['jobs']>[number]

const boolean = oneOf(true, false)
const checkKeep = integer(0, 10 ** 15 - 1)
const CRITERIA = {
  key: ofType('string'),
  filter: messageFilter,
  dedupKey: ofType('string'),
  text: ofType('string'),
  search: ofType('string'),
}
const CHECKS = {
  ...CRITERIA,
  group: ofType('string'),
  all: boolean,
  olderThanMs: checkAge,
  limit: integer(1, 10 ** 15 - 1),
  signal: abortSignal,
  states: mustBe('an array of job states', Array.isArray),
  dryRun: boolean,
  onProgress: ofType('function'),
  cursor: ofType('string'),
}
const HINTS = hintsFor({
  '"states"': ['state'],
  '"filter"': ['headers'],
  '"cursor"': ['after'],
  '"limit"': ['count'],
  '"olderThanMs"': ['olderThan', 'age', 'grace'],
})
export const checkRetryOptions = checker('retryJobs()', CHECKS, HINTS)
export const checkDiscardOptions = checker(
  'discardJobs()',
  {
    ...CHECKS,
    keep: checkKeep,
    finishedBy: checkAge,
    order: oneOf('earliest-finished'),
    returnJobs: boolean,
  },
  HINTS,
)
export const checkPromoteJobsOptions = checker('promoteJobs()', { ...CHECKS, forAllGroups: boolean }, HINTS)
export const checkCancelOptions = checker(
  'cancelJobs()',
  { ...CHECKS, delayed: boolean, forAllGroups: boolean },
  HINTS,
)

export function cancelJobs(
  topics: readonly JobRequests[],
  options: BulkCancelOptions,
  limits: () => RequestOptions,
): Promise<CancelledJobs> {
  const { delayed, forAllGroups = false, signal } = options
  const fields = { ...fieldsOf(options), delayed, for_all_groups: forAllGroups }
  return runSteps<CancelledJobs>(topics, options, {
    start: { cancelled: 0, cancelling: 0 },
    send: (topic, step) => topic.cancelMany({ ...fields, ...step }, { ...limits(), signal }),
    // Any request may have cancelled jobs, even with counts of 0, because the counts omit the jobs of an attempt whose
    // response was lost.
    isChange: () => true,
    add(sums, reply) {
      const otherGroups = unionOf(sums.otherGroups, reply['other_groups'])
      return {
        cancelled: sums.cancelled + countOf(reply, 'cancelled'),
        cancelling: sums.cancelling + countOf(reply, 'cancelling'),
        ...(otherGroups.length > 0 && { otherGroups }),
      }
    },
  })
}

export function retryJobs(
  topics: readonly JobRequests[],
  options: BulkRetryOptions,
  limits: () => RequestOptions,
): Promise<RetriedJobs> {
  const { key, ...others } = fieldsOf(options)
  const isIdempotent =
    [...Object.values(others), options.limit].some(Boolean) || options.olderThanMs !== undefined
  return runSteps<RetriedJobs>(topics, options, {
    start: { retried: 0, skipped: 0 },
    send: (topic, step) =>
      topic.retryMany({ key, ...others, ...step }, { ...limits(), signal: options.signal }, { isIdempotent }),
    isChange: (reply) => countOf(reply, 'retried') > 0,
    add: ({ retried, skipped }, reply) => ({
      retried: retried + countOf(reply, 'retried'),
      skipped: skipped + countOf(reply, 'skipped'),
    }),
  })
}

export function discardJobs(
  topics: readonly JobRequests[],
  options: BulkDiscardOptions,
  limits: () => RequestOptions,
): Promise<DiscardedJobs> {
  const { keep, finishedBy, order, returnJobs } = options
  const fields = {
    ...fieldsOf(options),
    keep,
    finished_by: finishedBy,
    order,
    return_jobs: returnJobs === true || undefined,
  }
  const jobs: DiscardedJob[] = []
  const listed = returnJobs === true && { jobs }
  return runSteps<DiscardedJobs>(topics, options, {
    start: { discarded: 0, skipped: 0, ...listed },
    send: (topic, step) => topic.discardMany({ ...fields, ...step }, { ...limits(), signal: options.signal }),
    isChange: (reply) => countOf(reply, 'discarded') > 0,
    add({ discarded, skipped }, reply, { topic, group }) {
      for (const job of (reply['jobs'] ?? []) as readonly (JobFields & Pick<DiscardedJob, 'headers'>)[]) {
        const { job_id: id, receipt_id: receiptId = id, dedup_key: dedupKey, headers } = job
        jobs.push({
          id,
          receiptId,
          topic,
          group,
          ...(dedupKey !== undefined && { dedupKey }),
          ...(headers && { headers }),
        })
      }
      return {
        discarded: discarded + countOf(reply, 'discarded'),
        skipped: skipped + countOf(reply, 'skipped'),
        ...listed,
      }
    },
  })
}

export function promoteJobs(
  topics: readonly JobRequests[],
  options: BulkPromoteOptions,
  limits: () => RequestOptions,
): Promise<PromotedJobs> {
  const fields = fieldsOf(options)
  return runSteps<PromotedJobs>(topics, options, {
    start: { promoted: 0 },
    send: (topic, step) =>
      topic.promoteMany({ ...fields, ...step }, options, { ...limits(), signal: options.signal }),
    isChange: (reply) => countOf(reply, 'promoted') > 0,
    add: ({ promoted }, reply) => ({ promoted: promoted + countOf(reply, 'promoted') }),
  })
}

/**
 * Checks that the options select jobs with `all` or with criteria, but not both. `olderThanMs`, `keep` and `finishedBy`
 * need neither. A criterion that is present but has no value is an error, because ignoring it would select more jobs.
 * @throws TypeError, RangeError
 */
export function checkSelection(
  options: JobSelection & {
    readonly states?: unknown
    readonly keep?: unknown
    readonly finishedBy?: unknown
  },
): void {
  const given = Object.entries(CRITERIA).filter(([name]) => name in options)
  for (const [name, check] of given) check(options[name as keyof typeof CRITERIA], name)
  if ('states' in options) CHECKS.states(options.states, 'states')
  if ((options.limit as unknown) === null) CHECKS.limit(null, 'limit')
  const isOpen = options.filter !== undefined && hasOnlyEmptyPrefixes(options.filter)
  const isNarrowed = given.length > (isOpen ? 1 : 0)
  if ('olderThanMs' in options) checkAge(options.olderThanMs, 'olderThanMs')
  if ('keep' in options) checkKeep(options.keep, 'keep')
  if ('finishedBy' in options) checkAge(options.finishedBy, 'finishedBy')
  // Each of these options alone is a valid selection, with or without `all`.
  if (['olderThanMs', 'keep', 'finishedBy'].some((name) => name in options) && !isNarrowed) return
  if (isOpen && !isNarrowed && options.all !== true)
    throw new TypeError(
      'An empty prefix matches every value. Pass all: true with this filter, or a longer prefix.',
    )
  if ((options.all === true) === isNarrowed)
    throw new TypeError(
      'Select the jobs either with all: true, or with a key, a filter, a dedupKey, a text, a search or olderThanMs.',
    )
}

function fieldsOf(
  options: Omit<BulkJobsOptions<string, never>, 'onProgress'>,
): Readonly<Record<string, unknown>> {
  const { all, key, filter, dedupKey, text, search, olderThanMs, states, dryRun } = options
  return {
    all: all || undefined,
    key,
    filter,
    dedup_key: dedupKey,
    text,
    search,
    older_than_ms: olderThanMs,
    states,
    dry_run: dryRun || undefined,
  }
}

function countOf(reply: Reply, field: string): number {
  return (reply[field] ?? 0) as number
}

function unionOf(names: readonly string[] | undefined, more: unknown): readonly string[] {
  return [...new Set([...(names ?? []), ...((more ?? []) as readonly string[])])].sort()
}
