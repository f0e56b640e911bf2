import { hasOnlyEmptyPrefixes, messageFilter } from '../consume/message-filter.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { rejectUnknownOptions } from '../unknown-options.js'
import { abortSignal, checker, hintsFor, integer, mustBe, ofType, oneOf } from '../value-checks.js'
import type {
  BulkCancelOptions,
  BulkDiscardOptions,
  BulkJobsOptions,
  BulkRetryOptions,
  CancelledJobs,
  DiscardedJobs,
  JobSelection,
  RetriedJobs,
} from './bulk-options.js'
import { runSteps } from './bulk-steps.js'
import { sendSelection } from './compat/all-with-filter.js'
import { checkAge } from './job-list.js'
import { discardUnsupported, type JobRequests } from './job-requests.js'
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
export const checkRetryOptions = checker('retryJobs()', CHECKS, HINTS, rejectUnknownOptions)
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
  rejectUnknownOptions,
)
export const checkPromoteJobsOptions = checker('promoteJobs()', CHECKS, HINTS, rejectUnknownOptions)
export const checkCancelOptions = checker(
  'cancelJobs()',
  { ...CHECKS, delayed: boolean, forAllGroups: boolean },
  HINTS,
  rejectUnknownOptions,
)

export function cancelJobs(
  topics: readonly JobRequests[],
  options: BulkCancelOptions,
  limits: () => RequestOptions,
): Promise<CancelledJobs> {
  const { delayed, forAllGroups, signal } = options
  const fields = { ...fieldsOf(options), delayed, for_all_groups: forAllGroups }
  return runSteps<CancelledJobs>(topics, options, {
    start: { cancelled: 0, cancelling: 0 },
    send: (topic, step) =>
      sendSelection({ ...fields, ...step }, (body) => topic.cancelMany(body, { ...limits(), signal })).catch(
        explainOldCluster,
      ),
    // Any request may have cancelled jobs, even with counts of 0, because the counts omit the jobs of an attempt whose
    // response was lost.
    isChange: () => true,
    add(sums, reply) {
      const skipped = (sums.skipped ?? 0) + countOf(reply, 'skipped')
      const otherGroups = unionOf(sums.otherGroups, reply['other_groups'])
      return {
        cancelled: sums.cancelled + countOf(reply, 'cancelled'),
        cancelling: sums.cancelling + countOf(reply, 'cancelling'),
        ...(otherGroups.length > 0 && { otherGroups }),
        ...(skipped > 0 && { skipped, sharedWith: unionOf(sums.sharedWith, reply['shared_with']) }),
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
      sendSelection({ key, ...others, ...step }, (body) =>
        topic.retryMany(body, { ...limits(), signal: options.signal }, { isIdempotent }),
      ).catch(explainOldCluster),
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
    send: (topic, step) =>
      sendSelection({ ...fields, ...step }, (body) =>
        topic.discardMany(body, { ...limits(), signal: options.signal }),
      ).catch((cause: unknown) => explainOldDiscard(cause, options)),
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

export function fieldsOf(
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

/**
 * Rethrows the error of a bulk discard, as `UNSUPPORTED_VERSION` if an older cluster has rejected a newer option.
 * Before 0.10.0, that includes `completed` in `states`.
 */
function explainOldDiscard(cause: unknown, { states }: BulkDiscardOptions): never {
  if (!isCode(cause, 'INVALID_REQUEST')) return explainOldCluster(cause)
  const { message, response } = cause as SluiceError
  if (/^unknown field "(keep|finished_by|order|return_jobs)"/.test(message))
    throw discardUnsupported('A bulk discard with keep, finishedBy, order or returnJobs', cause)
  const areKnown = states?.every((state) => ['completed', 'failed'].includes(state)) === true
  if (
    areKnown &&
    states.includes('completed') &&
    new Set(states).size === states.length &&
    String(response['field']).startsWith('states')
  )
    throw discardUnsupported('Discarding completed jobs', cause)
  return explainOldCluster(cause)
}

function explainOldCluster(cause: unknown): never {
  if (!(cause instanceof SluiceError) || !cause.message.startsWith('unknown field')) throw cause
  const earlier = /^unknown field "(dedup_key|text|search|limit)"/.test(cause.message)
    ? 'A bulk operation with dedupKey, text, search or limit needs Sluice 0.8.0. Upgrade the cluster.'
    : 'A bulk operation with options other than a key needs Sluice 0.7.0. Upgrade the cluster.'
  const text = cause.message.startsWith('unknown field "older_than_ms"')
    ? 'A bulk operation with olderThanMs needs Sluice 0.9.0. Upgrade the cluster.'
    : earlier
  throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}

export function countOf(reply: Reply, field: string): number {
  return (reply[field] ?? 0) as number
}

function unionOf(names: readonly string[] | undefined, more: unknown): readonly string[] {
  return [...new Set([...(names ?? []), ...((more ?? []) as readonly string[])])].sort()
}
