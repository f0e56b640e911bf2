import { ReceivedMessage } from '../consume/handler/received-message.js'
import { topicsOf } from '../consume/option-checks.js'
import { DEFAULT_GROUP } from '../consume/options.js'
import type { WeightedTopics } from '../consume/pool/worker-pool.js'
import { guardMethods } from '../database/transaction-guard.js'
import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { type StandardSchema, validate, type Validated } from '../standard-schema.js'
import { hintsFor } from '../unknown-options.js'
import { warnOnce } from '../warn-once.js'
import { abortSignal, checker, mustBe, number, ofType, oneOf, TIMER_MS_MAX } from '../value-checks.js'
import {
  cancelJobs,
  checkCancelOptions,
  checkDiscardOptions,
  checkPromoteJobsOptions,
  checkRetryOptions,
  checkSelection,
  discardJobs,
  promoteJobs,
  retryJobs,
} from './bulk-jobs.js'
import type {
  BulkCancelOptions,
  BulkDiscardOptions,
  BulkPromoteOptions,
  BulkRetryOptions,
  CancelledJobs,
  DiscardedJobs,
  JobSelection,
  PromotedJobs,
  RetriedJobs,
} from './bulk-options.js'
import { allEnded } from './bulk-steps.js'
import { type JobData, jobDataOf } from './job-data.js'
import type { Job } from './job.js'
import type {
  CancelOptions,
  DiscardOptions,
  JobRetryOptions,
  JobCounts,
  JobOptions,
  JobQuery,
  PriorityCountOptions,
  PriorityCounts,
} from './job-options.js'
import { cancelJob, discardJob, moveJob, retryJob } from './job-commands.js'
import { checkListOptions, listJobs } from './job-list.js'
import { checkPromoteOptions, dueFieldsOf, type MoveOptions } from './job-moves.js'
import { isKeyId, locateJob } from './job-reference.js'
import { JobRequests } from './job-requests.js'
import { type JobFields, type JobStatus, statusOf } from './job-status.js'
import { JOB_HINTS } from './job-hints.js'
import { JobWatcher } from './job-watcher.js'
import { checkPrioritySelectors } from './priority-selector.js'
import { type ResultOptions, ResultWait } from './result-wait.js'

type Topics = string | WeightedTopics

interface TypedTopic {
  readonly name: string
  readonly result: StandardSchema | undefined
  readonly decode: (data: JobData) => Validated<unknown>
}

/** The most priorities that one request counts. */
const COUNTED_PRIORITIES_MAX = 200

const checkJobOptions = checker(
  'job()',
  { group: ofType('string') },
  { forAllGroups: 'Pass it to cancel(), promote() or reschedule().' },
)
const checkCountOptions = checker(
  'countJobs()',
  { group: ofType('string'), priorities: checkPrioritySelectors },
  { key: 'List the jobs of a key with jobs().' },
)
const checkJobCancelOptions = checker(
  'job.cancel()',
  {
    forAllGroups: oneOf(true, false),
    active: oneOf(true, false),
    ready: oneOf(true, false),
    delayed: oneOf(true, false),
    force: oneOf(true, false),
  },
  JOB_HINTS,
)
const STATES_CHECK = { states: mustBe('an array of job states', Array.isArray) }
const STATES_HINTS = { ...JOB_HINTS, state: 'Use "states".' }
const checkJobDiscardOptions = checker('job.discard()', STATES_CHECK, STATES_HINTS)
const checkJobRetryOptions = checker('job.retry()', STATES_CHECK, STATES_HINTS)
const checkResultOptions = checker(
  'job.result()',
  { timeoutMs: number(0, TIMER_MS_MAX), signal: abortSignal, onProgress: ofType('function') },
  { ...JOB_HINTS, ...hintsFor({ '"timeoutMs"': ['timeout', 'ttl'] }) },
)

/** Implements the methods of `Sluice` that concern jobs. */
export class JobClient {
  readonly #requests: ClusterRequests
  readonly #timeoutMs: number
  readonly #watchers = new Map<string, JobWatcher>()
  readonly #closed = new AbortController()

  constructor(requests: ClusterRequests, timeoutMs: number) {
    this.#requests = requests
    this.#timeoutMs = timeoutMs
  }

  job(reference: unknown, options: JobOptions, typed?: TypedTopic): Job {
    checkJobOptions(options)
    const { topic, id } = locateJob(reference, typed?.name)
    // The group can come from the reference: a received message, a status from `jobs()` and a receipt with a `dedupGroup`
    // all name one.
    const group = options.group ?? (reference as JobOptions).group ?? DEFAULT_GROUP
    const requests = new JobRequests(this.#requests, { topic, group })
    let currentId = id
    const decode = (job: JobFields): JobStatus => {
      // Later requests use the id from the status, because an id with the job's position stays valid for longer than a
      // ticket.
      if (!isKeyId(id) && job.state !== 'unknown') currentId = job.job_id
      return validated(statusOf(job), typed?.result)
    }
    const wait = <Value>(given: ResultOptions, read: (job: JobFields, status: JobStatus) => Value) =>
      new Promise<Value>((resolve, reject) => {
        checkResultOptions(given)
        given.signal?.throwIfAborted()
        const watcher = this.#watcherOf(requests)
        watcher.add(
          new ResultWait(currentId, {
            watcher,
            options: given,
            clientTimeoutMs: this.#timeoutMs,
            decode: (job) => {
              // A handler that awaits its own job's result gets a warning. The check runs only when a status has
              // arrived, so that a handler that starts the wait and returns at once gets none.
              if (ReceivedMessage.isRunningIn(group, reference)) warnOfOwnResult(id, group)
              return decode(job)
            },
            resolve: (job, status) => resolve(read(job, status)),
            reject,
          }),
        )
      })
    return guardMethods<Job>({
      id,
      topic,
      status: async (given?: unknown) => {
        checkNoOptions('job.status()', given)
        return decode(await requests.status(currentId, this.#options()))
      },
      data: async (given?: unknown) => {
        checkNoOptions('job.data()', given)
        return jobDataOf(await requests.data(currentId, this.#options()), id, typed?.decode)
      },
      cancel: async (given?: unknown) => {
        if (typeof given === 'boolean')
          throw new TypeError(
            `The options of job.cancel() must be an object, such as { forAllGroups: ${given} }.`,
          )
        // An event is not taken for options. The method receives one when it is used as an event listener.
        const isOptions = typeof given === 'object' && given !== null && !(given instanceof Event)
        const chosen: CancelOptions = isOptions ? given : {}
        checkJobCancelOptions(chosen)
        return decode(await cancelJob(requests, currentId, chosen, this.#options()))
      },
      retry: async (given?: unknown) => {
        const chosen: JobRetryOptions = typeof given === 'object' && given !== null ? given : {}
        checkJobRetryOptions(chosen)
        const { job, retried } = await retryJob(requests, currentId, chosen, this.#options())
        return { ...decode(job), retried }
      },
      discard: async (given?: unknown) => {
        const chosen: DiscardOptions = typeof given === 'object' && given !== null ? given : {}
        checkJobDiscardOptions(chosen)
        const { job, discarded } = await discardJob(requests, currentId, chosen, this.#options())
        return { ...decode(job), discarded }
      },
      promote: async (given?: unknown) => {
        const chosen: MoveOptions = typeof given === 'object' && given !== null ? given : {}
        checkPromoteOptions(chosen)
        return decode(await moveJob(requests, currentId, chosen, this.#options()))
      },
      reschedule: async (given) => {
        const move = { due: dueFieldsOf(given), forAllGroups: given.forAllGroups }
        return decode(await moveJob(requests, currentId, move, this.#options()))
      },
      result: (given = {}) => wait(given, (_job, status) => status.result),
      resultText: (given = {}) => wait(given, (job) => job.result_text ?? JSON.stringify(job.result)),
    })
  }

  async *list(target: Topics, options: JobQuery): AsyncGenerator<JobStatus, void, undefined> {
    checkListOptions(options)
    yield* listJobs(this.#requestsOf(target, options), options, this.#options)
  }

  async count(target: Topics, options: Partial<PriorityCountOptions>): Promise<JobCounts | PriorityCounts> {
    checkCountOptions(options)
    const topics = this.#requestsOf(target, options)
    const left = [...(options.priorities ?? [])]
    const priorities: JobCounts['waiting'][] = []
    for (;;) {
      const selectors = left.splice(0, COUNTED_PRIORITIES_MAX)
      const all = await allEnded(topics.map((topic) => topic.count(selectors, this.#options())))
      for (const i of selectors.keys()) priorities.push(sumOf(all.map((counts) => counts.priorities[i]!)))
      if (left.length > 0) continue
      const total = totalOf(all.map(({ states }) => states))
      return Array.isArray(options.priorities) ? { ...total, priorities } : total
    }
  }

  async cancelMany(target: Topics, options: BulkCancelOptions): Promise<CancelledJobs> {
    checkCancelOptions(options)
    return cancelJobs(await this.#prepareBulk(target, options), options, this.#options)
  }

  async retryMany(target: Topics, options: BulkRetryOptions): Promise<RetriedJobs> {
    checkRetryOptions(options)
    return retryJobs(await this.#prepareBulk(target, options), options, this.#options)
  }

  async discardMany(target: Topics, options: BulkDiscardOptions & JobOptions): Promise<DiscardedJobs> {
    checkDiscardOptions(options)
    return discardJobs(await this.#prepareBulk(target, options), options, this.#options)
  }

  async promoteMany(target: Topics, options: BulkPromoteOptions & JobOptions): Promise<PromotedJobs> {
    checkPromoteJobsOptions(options)
    return promoteJobs(await this.#prepareBulk(target, options), options, this.#options)
  }

  /** Aborts when the client closes. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** Rejects every current and later `result()` with this error. */
  close(error: Error): void {
    this.#closed.abort(error)
    for (const watcher of this.#watchers.values()) watcher.failAll(error)
  }

  /**
   * Checks the selection of a bulk operation, and returns the requests for its topics. Several topics are first checked
   * for the group, so that a misspelt topic fails the operation before it has changed any other.
   */
  async #prepareBulk(target: Topics, options: JobSelection & JobOptions): Promise<readonly JobRequests[]> {
    checkSelection(options)
    const topics = this.#requestsOf(target, options)
    if (topics.length > 1) await allEnded(topics.map((topic) => topic.checkGroup(this.#options())))
    return topics
  }

  #requestsOf(target: Topics, { group }: JobOptions): readonly JobRequests[] {
    return topicsOf(target).map(
      (topic) => new JobRequests(this.#requests, { topic, group: group ?? DEFAULT_GROUP }),
    )
  }

  #watcherOf(requests: JobRequests): JobWatcher {
    this.closed.throwIfAborted()
    const key = `${requests.topic}/${requests.group}`
    const watcher = this.#watchers.get(key) ?? new JobWatcher(requests, () => this.#watchers.delete(key))
    this.#watchers.set(key, watcher)
    return watcher
  }

  readonly #options = (): RequestOptions => ({ deadline: performance.now() + this.#timeoutMs, isPaced: true })
}

function warnOfOwnResult(id: string, group: string): void {
  const code = 'SLUICE_OWN_RESULT'
  warnOnce(
    `The handler of job ${id} in the group "${group}" waits for the result of that job, which cannot finish before the handler does.`,
    () =>
      "To wait for another group's job, use job(message, { group }). To act on this job's result, use onCompleted.",
    { code, key: code },
  )
}

/** Adds up the counts of several topics. A sum is only as accurate as its least accurate part. */
function totalOf(all: readonly JobCounts[]): JobCounts {
  const states = Object.keys(all[0]!) as (keyof JobCounts)[]
  const entries = states.map((state) => [state, sumOf(all.map((counts) => counts[state]))])
  const total = Object.fromEntries(entries) as JobCounts
  const due = all.flatMap(({ retrying }) => retrying.due ?? [])
  if (due.length < all.length) return total
  return { ...total, retrying: { ...total.retrying, due: due.reduce((sum, count) => sum + count, 0) } }
}

function sumOf(parts: readonly JobCounts['waiting'][]): JobCounts['waiting'] {
  const count = parts.reduce((sum, part) => sum + part.count, 0)
  const accuracy = (['estimate', 'at_least'] as const).find((one) =>
    parts.some((part) => part.accuracy === one),
  )
  return { count, accuracy: accuracy ?? 'exact' }
}

function checkNoOptions(method: string, given: unknown): void {
  if (typeof given === 'object' && given !== null) checker(method, {}, JOB_HINTS)(given)
}

function validated(status: JobStatus, schema: StandardSchema | undefined): JobStatus {
  if (schema === undefined || status.state !== 'completed' || status.resultError !== undefined) return status
  const { result, ...rest } = status
  const checked = validate(schema, result)
  if ('value' in checked) return { ...rest, result: checked.value }
  return { ...rest, resultError: `it does not match the result schema: ${checked.problem}` }
}
