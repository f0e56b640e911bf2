import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { segmentOf } from '../requests/path-segment.js'
import type { Reply } from '../requests/request.js'
import { SluiceError } from '../sluice-error.js'
import type { DataFields } from './job-data.js'
import type { MoveOptions } from './job-moves.js'
import type {
  CancelOptions,
  DiscardOptions,
  JobRetryOptions,
  JobCounts,
  PriorityCounts,
  PrioritySelector,
} from './job-options.js'
import type { JobFields } from './job-status.js'
import { formatPrioritySelector } from './priority-selector.js'

/** The maximum number of jobs in one `watch` request. */
export const WATCHED_JOBS_MAX = 100

export interface Move extends MoveOptions {
  /** The request's field with the new due time. A promotion has none. */
  readonly due?: object
}

interface JobPage {
  readonly cutoff_at?: number
  readonly jobs: readonly JobFields[]
  readonly next?: string
}

interface JobChange {
  readonly index: number
  readonly job: JobFields
}

/** Sends the requests about the jobs of one consumer group in one topic. */
export class JobRequests {
  readonly topic: string
  readonly group: string
  readonly #requests: ClusterRequests

  constructor(
    requests: ClusterRequests,
    { topic, group }: { readonly topic: string; readonly group: string },
  ) {
    this.#requests = requests
    this.topic = topic
    this.group = group
  }

  async status(id: string, options: RequestOptions): Promise<JobFields> {
    return (await this.#get(this.#path(id), {}, options))['job'] as JobFields
  }

  /**
   * Throws the error that any request about the group's jobs would get, such as `GROUP_NOT_FOUND`. It asks for a job in
   * a partition that no topic has, so that the response does not depend on a leader.
   */
  async checkGroup(options: RequestOptions): Promise<void> {
    await this.status('999999999:0:0', options)
  }

  data(id: string, options: RequestOptions): Promise<DataFields> {
    return this.#get(this.#path(id, 'data'), {}, options)
  }

  async cancel(
    id: string,
    { forAllGroups = false, active, ready, delayed, force }: CancelOptions,
    options: RequestOptions,
  ): Promise<JobFields> {
    const body = { group: this.group, for_all_groups: forAllGroups, active, ready, delayed, force }
    return (await this.#requests.post(this.#path(id, 'cancel'), body, options))['job'] as JobFields
  }

  /**
   * Retries a job. The request is not resent once it may have taken effect, because the job may have failed again by
   * then.
   */
  async retry(
    id: string,
    { states }: JobRetryOptions,
    options: RequestOptions,
  ): Promise<{ readonly job: JobFields; readonly retried: boolean }> {
    const sent = this.#requests.request(
      'POST',
      this.#path(id, 'retry'),
      { group: this.group, states },
      options,
    )
    return (await sent) as { job: JobFields; retried: boolean }
  }

  /** Discards a job. As in `retry`, the request is not resent once it may have taken effect. */
  async discard(
    id: string,
    { states }: DiscardOptions,
    options: RequestOptions,
  ): Promise<{ readonly job: JobFields; readonly discarded: boolean }> {
    const sent = this.#requests.request(
      'POST',
      this.#path(id, 'discard'),
      { group: this.group, states },
      options,
    )
    return (await sent) as { job: JobFields; discarded: boolean }
  }

  /**
   * Reschedules a delayed job, or promotes it without `due`. The request is not resent once it may have taken effect,
   * because that could undo a later move.
   */
  async move(id: string, { due, forAllGroups }: Move, options: RequestOptions): Promise<JobFields> {
    const path = this.#path(id, due === undefined ? 'promote' : 'reschedule')
    const sent = sendMove(forAllGroups, (fields) =>
      this.#requests.request('POST', path, { group: this.group, ...due, ...fields }, options),
    )
    return (await sent)['job'] as JobFields
  }

  async list(query: Readonly<Record<string, string>>, options: RequestOptions): Promise<JobPage> {
    return (await this.#get(this.#path(), query, options)) as unknown as JobPage
  }

  async count(
    selectors: readonly PrioritySelector[],
    options: RequestOptions,
  ): Promise<Required<Pick<PriorityCounts, 'priorities'>> & { readonly states: JobCounts }> {
    const ranges = selectors.map(formatPrioritySelector).join()
    const reply = await this.#get(
      this.#topicPath('job-counts'),
      ranges === '' ? {} : { priorities: ranges },
      options,
    )
    const {
      delayed,
      waiting,
      active,
      retrying,
      completed,
      failed,
      cancelled,
      priorities = [],
    } = reply as unknown as JobCounts & Partial<PriorityCounts>
    return { states: { delayed, waiting, active, retrying, completed, failed, cancelled }, priorities }
  }

  cancelMany(fields: object, options: RequestOptions): Promise<Reply> {
    return this.#requests.post(this.#topicPath('cancel-jobs'), { group: this.group, ...fields }, options)
  }

  /**
   * Sends one request of a bulk retry. Unless `isIdempotent` is true, the request is not resent once it may have taken
   * effect, because a retried job may have failed again by then.
   */
  retryMany(
    fields: object,
    options: RequestOptions,
    { isIdempotent }: { readonly isIdempotent: boolean },
  ): Promise<Reply> {
    const [path, body] = [this.#topicPath('retry-jobs'), { group: this.group, ...fields }]
    return isIdempotent
      ? this.#requests.post(path, body, options)
      : this.#requests.request('POST', path, body, options)
  }

  discardMany(fields: object, options: RequestOptions): Promise<Reply> {
    return this.#requests.post(this.#topicPath('discard-jobs'), { group: this.group, ...fields }, options)
  }

  promoteMany(fields: object, { forAllGroups }: MoveOptions, options: RequestOptions): Promise<Reply> {
    const path = this.#topicPath('promote-jobs')
    return sendMove(forAllGroups, (more) =>
      this.#requests.post(path, { group: this.group, ...fields, ...more }, options),
    )
  }

  async watch(
    watched: readonly { readonly id: string; readonly version?: string | undefined }[],
    options: RequestOptions,
  ): Promise<readonly JobChange[]> {
    const jobs = watched.map(({ id, version }) => ({ job_id: id, version }))
    const body = { group: this.group, jobs, wait_ms: options.waitMs }
    const path = this.#topicPath('job-changes')
    return (await this.#requests.post(path, body, options))['changes'] as JobChange[]
  }

  #get(path: string, fields: Readonly<Record<string, string>>, options: RequestOptions): Promise<Reply> {
    const query = new URLSearchParams({ group: this.group, ...fields }).toString()
    return this.#requests.request('GET', `${path}?${query}`, undefined, options)
  }

  #path(...segments: readonly string[]): string {
    return this.#topicPath('jobs', ...segments)
  }

  #topicPath(...segments: readonly string[]): string {
    return ['topics', segmentOf(this.topic, 'topic'), ...segments.map(encodeURIComponent)].join('/')
  }
}

/**
 * Sends a request that moves delayed jobs. 0.10.0 rejects `for_all_groups` there, and always moves them for every group, so
 * it gets the request again without `true`. Remove that in the release after 0.11.0.
 */
async function sendMove(
  forAllGroups: boolean | undefined,
  send: (fields: object) => Promise<Reply>,
): Promise<Reply> {
  try {
    return await send({ for_all_groups: forAllGroups })
  } catch (error) {
    const isUnknown = error instanceof SluiceError && error.message.includes('unknown field "for_all_groups"')
    if (forAllGroups !== true || !isUnknown) throw error
    return send({})
  }
}
