import { messageFilter } from '../consume/message-filter.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { SluiceError } from '../sluice-error.js'
import { rejectUnknownOptions } from '../unknown-options.js'
import { abortSignal, checker, hintsFor, mustBe, ofType, oneOf } from '../value-checks.js'
import type {
  BulkCancelOptions,
  BulkJobsOptions,
  BulkRetryOptions,
  CancelledJobs,
  RetriedJobs,
} from './bulk-options.js'
import type { JobRequests } from './job-requests.js'

const boolean = oneOf(true, false)
const CHECKS = {
  group: ofType('string'),
  all: boolean,
  key: undefined,
  filter: undefined,
  states: mustBe('an array of job states', Array.isArray),
  dryRun: boolean,
  onProgress: ofType('function'),
  cursor: ofType('string'),
  signal: abortSignal,
}
const HINTS = hintsFor({ '"states"': ['state'], '"filter"': ['headers'], '"cursor"': ['after'] })
export const checkRetryOptions = checker('retryJobs()', CHECKS, HINTS, rejectUnknownOptions)
export const checkCancelOptions = checker(
  'cancelJobs()',
  { ...CHECKS, delayed: boolean, forAllGroups: boolean },
  HINTS,
  rejectUnknownOptions,
)

export function cancelJobs(
  requests: JobRequests,
  options: BulkCancelOptions,
  limits: () => RequestOptions,
): Promise<CancelledJobs> {
  const { delayed, forAllGroups, signal } = options
  const fields = { ...selectionOf(options), delayed, for_all_groups: forAllGroups }
  return runSteps<CancelledJobs>(options, {
    start: { cancelled: 0, cancelling: 0 },
    send: (after) => requests.cancelMany({ ...fields, after }, { ...limits(), signal }),
    add(sums, reply) {
      const skipped = (sums.skipped ?? 0) + ((reply['skipped'] ?? 0) as number)
      const otherGroups = unionOf(sums.otherGroups, reply['other_groups'])
      return {
        cancelled: sums.cancelled + (reply['cancelled'] as number),
        cancelling: sums.cancelling + (reply['cancelling'] as number),
        ...(otherGroups.length > 0 && { otherGroups }),
        ...(skipped > 0 && { skipped, sharedWith: unionOf(sums.sharedWith, reply['shared_with']) }),
      }
    },
  })
}

export function retryJobs(
  requests: JobRequests,
  options: BulkRetryOptions,
  limits: () => RequestOptions,
): Promise<RetriedJobs> {
  const fields = selectionOf(options)
  const isIdempotent = [fields.all, fields.filter, fields.states, fields.dry_run].some(Boolean)
  return runSteps<RetriedJobs>(options, {
    start: { retried: 0, skipped: 0 },
    send: (after) =>
      requests.retryMany({ ...fields, after }, { ...limits(), signal: options.signal }, { isIdempotent }),
    add: ({ retried, skipped }, reply) => ({
      retried: retried + (reply['retried'] as number),
      skipped: skipped + (reply['skipped'] as number),
    }),
  })
}

/** A `key`, `filter` or `states` that is present but undefined is an error, because omitting it would select more jobs. */
function selectionOf(
  options: BulkCancelOptions | BulkRetryOptions,
): Record<'all' | 'key' | 'filter' | 'states' | 'dry_run', unknown> {
  const { all, key, filter, states, dryRun } = options
  if ('key' in options) ofType('string')(key, 'key')
  if ('filter' in options) messageFilter(filter, 'filter')
  if ('states' in options) CHECKS.states(states, 'states')
  if ((all === true) === (key !== undefined || filter !== undefined))
    throw new TypeError('Select the jobs either with all: true, or with a key, a filter or both.')
  return { all: all || undefined, key, filter, states, dry_run: dryRun || undefined }
}

interface Steps<Counts> {
  readonly start: Counts
  readonly send: (after: string | undefined) => Promise<Reply>
  readonly add: (sums: Counts, reply: Reply) => Counts
}

async function runSteps<Counts>(
  options: BulkJobsOptions<string, Counts>,
  { start, send, add }: Steps<Counts>,
): Promise<Counts> {
  let { cursor } = options
  let sums = start
  do {
    options.signal?.throwIfAborted()
    const reply = await send(cursor).catch(explainOldCluster)
    sums = add(sums, reply)
    cursor = reply['next'] as string | undefined
    await options.onProgress?.({ ...sums, cursor })
  } while (cursor !== undefined)
  return sums
}

function explainOldCluster(cause: unknown): never {
  if (!(cause instanceof SluiceError) || !cause.message.startsWith('unknown field')) throw cause
  const text = 'A bulk operation with options other than a key needs Sluice 0.7.0. Upgrade the cluster.'
  throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}

function unionOf(names: readonly string[] | undefined, more: unknown): readonly string[] {
  return [...new Set([...(names ?? []), ...((more ?? []) as readonly string[])])].sort()
}
