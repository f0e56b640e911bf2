import { messageFilter } from '../consume/message-filter.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import { isCode, type SluiceError } from '../sluice-error.js'
import { hintsFor } from '../unknown-options.js'
import { abortSignal, checker, integer, ofType, oneOf } from '../value-checks.js'
import { jobDataOf } from './job-data.js'
import type { JobQuery } from './job-options.js'
import type { JobRequests } from './job-requests.js'
import { type JobStatus, statusOf } from './job-status.js'
import { mergeJobs } from './merged-jobs.js'
import { checkPrioritySelector, formatPrioritySelector } from './priority-selector.js'

/** The state that the lists of several topics share while they are merged into one. */
interface SharedProgress {
  cutoffAt?: number | undefined
  /** The jobs of the merged list that are still to be skipped. */
  skipCount: number
}

const PAGE_JOBS = 100
const SKIPPED_MAX = 10_000
/** The most ids of delayed jobs that one iteration remembers, to list each job once. They take about 100 MB. */
const SEEN_MAX = 1_000_000
const CRITERIA = ['filter', 'dedupKey', 'text', 'search', 'olderThanMs', 'priority'] as const

export const checkAge = integer(0, 10 ** 15 - 1)
const checkState = oneOf('delayed', 'waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled')

const SELECTION_CHECKS = {
  state(value: unknown, name: string): void {
    const states: readonly unknown[] = Array.isArray(value) ? value : [value]
    if (states.length === 0)
      throw new TypeError(`The option "${name}" of jobs() is empty. Omit it to list every state.`)
    for (const state of states) checkState(state, name)
  },
  olderThanMs: checkAge,
  priority: checkPrioritySelector,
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
    order: oneOf(
      'partition',
      'oldest',
      'newest',
      'finished',
      'earliest-finished',
      'delivery',
      'reverse-delivery',
    ),
    data: oneOf(true, false),
    skip: integer(0, SKIPPED_MAX),
    signal: abortSignal,
  },
  hintsFor({
    '"filter", as in { filter: { headers: { name: "welcome" } } }': ['headers', 'header', 'name', 'type'],
    '"filter", as in { filter: { key: ["a", "b"] } }': ['keys'],
    '"text"': ['contains', 'query'],
    '"state"': ['status', 'types'],
    '"dedupKey"': ['jobId', 'singletonKey'],
    '"olderThanMs"': ['olderThan', 'age', 'grace'],
    '"skip"': ['start', 'offset'],
    '"limit"': ['end', 'count'],
    '"order"': ['asc', 'sort'],
  }),
)

export function checkListOptions(options: JobQuery): void {
  checkOptions(options)
  // These options reject `null`, although other options treat it as absent. Ignoring it here would select more jobs.
  for (const [name, check] of Object.entries(SELECTION_CHECKS))
    if ((options as Record<string, unknown>)[name] === null) check(null, name)
  if (options.priority !== undefined && !isDeliveryOrder(options.order))
    throw new TypeError('The option "priority" of jobs() needs the order "delivery" or "reverse-delivery".')
  // A criterion without a value is an error. The exception is `key` together with a `state`, which already
  // narrows the list.
  const criteria = options.state === undefined ? ([...CRITERIA, 'key'] as const) : CRITERIA
  for (const name of criteria) {
    const value: unknown = options[name]
    if (name in options && (value === undefined || value === null))
      throw new TypeError(`The option "${name}" of jobs() has no value. Omit it to match every job.`)
  }
}

function isDeliveryOrder(order: JobQuery['order']): boolean {
  return order === 'delivery' || order === 'reverse-delivery'
}

export async function* listJobs(
  topics: readonly JobRequests[],
  options: JobQuery,
  requestOptions: () => RequestOptions,
): AsyncGenerator<JobStatus, void, undefined> {
  const { limit = Infinity, data, signal } = options
  if (limit === 0) return
  // With several topics, the client skips jobs in the merged list, because the cluster can skip only within one topic.
  const shared: SharedProgress = { skipCount: topics.length > 1 ? (options.skip ?? 0) : 0 }
  const query = topics.length > 1 ? { ...options, skip: 0, limit: shared.skipCount + limit } : options
  const lists = topics.map((topic) => listTopic(topic, query, requestOptions, shared))
  for await (const job of lists.length === 1 ? lists[0]! : mergeJobs(lists, query))
    if (shared.skipCount > 0) shared.skipCount--
    else if (data !== true || (job.data ?? job.dataError) !== undefined) yield job
    else
      yield await withData(
        topics.find(({ topic }) => topic === job.topic)!,
        job,
        { ...requestOptions(), signal },
      )
}

/** Fetches the data that a job's page has omitted. */
async function withData(requests: JobRequests, job: JobStatus, options: RequestOptions): Promise<JobStatus> {
  try {
    return { ...job, data: jobDataOf(await requests.data(job.id, options), job.id, undefined) }
  } catch (error) {
    if (!isCode(error, 'JOB_DATA_NOT_FOUND')) throw error
    return { ...job, dataError: (error as SluiceError).message }
  }
}

async function* listTopic(
  requests: JobRequests,
  {
    state,
    key,
    filter,
    dedupKey,
    text,
    search,
    olderThanMs,
    priority,
    order,
    data,
    skip,
    limit = Infinity,
    signal,
  }: JobQuery,
  requestOptions: () => RequestOptions,
  shared: SharedProgress,
): AsyncGenerator<JobStatus, void, undefined> {
  const states = [...new Set([state].flat())]
  const fields = {
    ...(states.length > 1 ? { states: states.join() } : { state: states[0] }),
    key,
    filter: filter && JSON.stringify(filter),
    dedup_key: dedupKey,
    text,
    search,
    older_than_ms: olderThanMs?.toString(),
    priority: priority === undefined ? undefined : formatPrioritySelector(priority),
    order,
    skip: skip === 0 ? undefined : skip?.toString(),
  }
  // Each delayed job is listed once. They are listed by due time, so a loop that postpones them would otherwise never end.
  const delayedIds = new Set<string>()
  let after: string | undefined
  for (let left = limit; left > 0;) {
    signal?.throwIfAborted()
    const query = Object.entries({
      ...fields,
      after,
      cutoff_at: shared.cutoffAt?.toString(),
      data: data === true && shared.skipCount < PAGE_JOBS ? 'true' : undefined,
      limit: String(Math.min(left, PAGE_JOBS)),
    }).filter((entry): entry is [string, string] => typeof entry[1] === 'string')
    const page = await requests.list(Object.fromEntries(query), { ...requestOptions(), signal })
    shared.cutoffAt ??= page.cutoff_at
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
