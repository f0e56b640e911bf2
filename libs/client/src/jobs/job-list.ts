import { messageFilter } from '../consume/message-filter.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import { SluiceError } from '../sluice-error.js'
import { rejectUnknownSelectors } from '../unknown-options.js'
import { abortSignal, checker, hintsFor, integer, ofType, oneOf } from '../value-checks.js'
import type { JobListOptions } from './job-options.js'
import type { JobRequests } from './job-requests.js'
import { type JobStatus, statusOf } from './job-status.js'

const PAGE_JOBS = 100
/** The ids that one iteration remembers. They take about 100 MB. */
const SEEN_MAX = 1_000_000
const CRITERIA = ['filter', 'dedupKey', 'text', 'search'] as const

const SELECTION_CHECKS = {
  state: oneOf('delayed', 'waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled'),
  filter: messageFilter,
  dedupKey: ofType('string'),
  text: ofType('string'),
  search: ofType('string'),
  limit: integer(0, Infinity),
}

const checkOptions = checker(
  'jobs()',
  {
    ...SELECTION_CHECKS,
    group: ofType('string'),
    key: ofType('string'),
    order: oneOf('partition', 'oldest', 'newest', 'finished'),
    signal: abortSignal,
  },
  hintsFor({
    '"filter", as in { filter: { headers: { name: "welcome" } } }': ['headers', 'header', 'name', 'type'],
    '"filter", as in { filter: { key: ["a", "b"] } }': ['keys'],
    '"text"': ['contains', 'query', 'data'],
    '"state"': ['status', 'types'],
    '"dedupKey"': ['jobId', 'singletonKey'],
    '"limit"': ['start', 'end', 'count'],
    '"order"': ['asc', 'sort'],
  }),
  rejectUnknownSelectors,
)

export function checkListOptions(options: JobListOptions): void {
  checkOptions(options)
  // Elsewhere `null` counts as absent, which would select every job here.
  for (const [name, check] of Object.entries(SELECTION_CHECKS))
    if ((options as Record<string, unknown>)[name] === null) check(null, name)
  // Since version 0.6.0, a list of one state accepts a `key` without a value.
  const criteria = options.state === undefined ? ([...CRITERIA, 'key'] as const) : CRITERIA
  for (const name of criteria) {
    const value: unknown = options[name]
    if (name in options && (value === undefined || value === null))
      throw new TypeError(`The option "${name}" of jobs() has no value. Omit it to match every job.`)
  }
}

export async function* listJobs(
  requests: JobRequests,
  { state, key, filter, dedupKey, text, search, order, limit = Infinity, signal }: JobListOptions,
  requestOptions: () => RequestOptions,
): AsyncGenerator<JobStatus, void, undefined> {
  const fields = {
    state,
    key,
    filter: filter && JSON.stringify(filter),
    dedup_key: dedupKey,
    text,
    search,
    order,
  }
  // Delayed jobs are listed by due time, so a loop that postpones them would otherwise never end.
  const delayedIds = new Set<string>()
  let after: string | undefined
  for (let left = limit; left > 0;) {
    signal?.throwIfAborted()
    const query = Object.entries({ ...fields, after, limit: String(Math.min(left, PAGE_JOBS)) }).filter(
      (entry): entry is [string, string] => typeof entry[1] === 'string',
    )
    const page = await requests
      .list(Object.fromEntries(query), { ...requestOptions(), signal })
      .catch(explainOldCluster)
    for (const job of page.jobs) {
      signal?.throwIfAborted()
      const status = statusOf(job)
      if (status.state === 'delayed') {
        if (delayedIds.has(status.id)) continue
        if (delayedIds.size < SEEN_MAX) delayedIds.add(status.id)
      }
      left--
      yield status
    }
    if (page.next === undefined) return
    after = page.next
  }
}

/** The options have been checked, so only an older cluster rejects them in these ways. */
function explainOldCluster(cause: unknown): never {
  const isInvalid = cause instanceof SluiceError && cause.code === 'INVALID_REQUEST'
  if (!isInvalid || !/^(unknown field|state |order must be)/.test(cause.message)) throw cause
  const version = cause.message.startsWith('unknown field "search"') ? '0.8.0' : '0.7.0'
  const text = `The cluster is too old for these options of jobs(): ${cause.message}. Upgrade it to Sluice ${version}.`
  throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}
