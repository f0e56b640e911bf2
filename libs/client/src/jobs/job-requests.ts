import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { segmentOf } from '../requests/path-segment.js'
import type { Reply } from '../requests/request.js'
import { isCode, SluiceError } from '../sluice-error.js'
import type { DataFields } from './job-data.js'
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

interface JobPage {
  readonly cutoff_at?: number
  readonly jobs: readonly JobFields[]
  readonly next?: string
}

interface JobChange {
  readonly index: number
  readonly job: JobFields
}

/** A consumer group in a response of the API. */
export interface TopicGroup {
  readonly topic: string
  readonly consumer_id: number
  readonly paused: boolean
  readonly replaced_by?: readonly string[]
  readonly settings: { readonly dead_letter_topic: string }
  readonly dead_letter_topic_users: number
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

  async describeGroup(options: RequestOptions): Promise<TopicGroup> {
    const path = `${this.#topicPath('groups')}/${segmentOf(this.group, 'group')}`
    const sent = this.#requests.request('GET', path, undefined, options)
    return (await recent('Managing a queue', sent, '0.8.0')) as unknown as TopicGroup
  }

  data(id: string, options: RequestOptions): Promise<DataFields> {
    const path = `${this.#path(id, 'data')}?group=${encodeURIComponent(this.group)}`
    return recent("Reading a job's data", this.#requests.request('GET', path, undefined, options), '0.8.0')
  }

  /** Cancels a job. An option is sent only if it differs from its default, because an older cluster rejects its field. */
  async cancel(
    id: string,
    { forAllGroups, active, ready, delayed, force }: CancelOptions,
    options: RequestOptions,
  ): Promise<JobFields> {
    const body = {
      group: this.group,
      ...(forAllGroups === false && { for_all_groups: false }),
      ...(active === false && { active }),
      ...(ready === false && { ready }),
      ...(delayed === false && { delayed }),
      ...(force === true && { force }),
    }
    const sent = this.#requests.post(this.#path(id, 'cancel'), body, options).catch((cause: unknown) => {
      const isRejected =
        cause instanceof SluiceError &&
        /^unknown field "(for_all_groups|active|ready|delayed|force)"/.test(cause.message)
      if (!isRejected) throw cause
      const text =
        [active, ready, delayed].includes(false) || force === true
          ? 'A cancellation with "active", "ready", "delayed" or "force" needs Sluice 0.10.0. Upgrade the cluster.'
          : 'Cancelling a delayed job for one group needs Sluice 0.8.0. Upgrade the cluster.'
      throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
    })
    return (await supported(sent))['job'] as JobFields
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
    const body = { group: this.group, ...(Array.isArray(states) && { states }) }
    const sent = this.#requests
      .request('POST', this.#path(id, 'retry'), body, options)
      .catch((cause: unknown) => {
        if (!rejectsStates(cause)) throw cause
        const text = 'The option "states" of job.retry() needs Sluice 0.10.0. Upgrade the cluster.'
        throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
      })
    return (await supported(sent)) as { job: JobFields; retried: boolean }
  }

  /**
   * Discards a job. As in `retry`, the request is not resent once it may have taken effect. `states` is sent only if it
   * differs from the default, because an older cluster rejects the field.
   */
  async discard(
    id: string,
    { states }: DiscardOptions,
    options: RequestOptions,
  ): Promise<{ readonly job: JobFields; readonly discarded: boolean }> {
    const body = { group: this.group, ...(Array.isArray(states) && states.join() !== 'failed' && { states }) }
    const sent = this.#requests
      .request('POST', this.#path(id, 'discard'), body, options)
      .catch((cause: unknown) => {
        throw rejectsStates(cause) ? discardUnsupported('Discarding a completed job', cause) : cause
      })
    return (await recent('Discarding a job', sent, '0.8.0')) as { job: JobFields; discarded: boolean }
  }

  /**
   * Reschedules a delayed job, or promotes it without `due`. The request is not resent once it may have taken effect,
   * because that could undo a later move.
   */
  async move(id: string, due: object | undefined, options: RequestOptions): Promise<JobFields> {
    const path = this.#path(id, due === undefined ? 'promote' : 'reschedule')
    const sent = this.#requests.request('POST', path, { group: this.group, ...due }, options)
    return (await recent('Moving a delayed job', sent, '0.7.0'))['job'] as JobFields
  }

  async list(query: Readonly<Record<string, string>>, options: RequestOptions): Promise<JobPage> {
    return (await this.#get(this.#path(), query, options)) as unknown as JobPage
  }

  async count(
    selectors: readonly PrioritySelector[],
    options: RequestOptions,
  ): Promise<Required<Pick<PriorityCounts, 'priorities'>> & { readonly states: JobCounts }> {
    const ranges = selectors.map(formatPrioritySelector).join()
    const query = `group=${encodeURIComponent(this.group)}${ranges && `&priorities=${ranges}`}`
    const sent = this.#requests.request(
      'GET',
      `${this.#topicPath('job-counts')}?${query}`,
      undefined,
      options,
    )
    const reply = await recent('Counting jobs', sent).catch((cause: unknown) => {
      if (
        !isCode(cause, 'INVALID_REQUEST') ||
        !(cause as Error).message.startsWith('unknown field "priorities"')
      )
        throw cause
      const text = 'Counting jobs by priority needs Sluice 0.10.0. Upgrade the cluster.'
      throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
    })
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
    const sent = this.#requests.post(
      this.#topicPath('cancel-jobs'),
      { group: this.group, ...fields },
      options,
    )
    return recent('Cancelling the jobs of a key', sent)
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
    const sent = isIdempotent
      ? this.#requests.post(path, body, options)
      : this.#requests.request('POST', path, body, options)
    return recent('Retrying the jobs of a key', sent)
  }

  discardMany(fields: object, options: RequestOptions): Promise<Reply> {
    const sent = this.#requests.post(
      this.#topicPath('discard-jobs'),
      { group: this.group, ...fields },
      options,
    )
    return recent('Discarding jobs', sent, '0.8.0')
  }

  promoteMany(fields: object, options: RequestOptions): Promise<Reply> {
    const sent = this.#requests.post(
      this.#topicPath('promote-jobs'),
      { group: this.group, ...fields },
      options,
    )
    return recent('A promotion with states, dryRun, onProgress or cursor', sent, '0.9.0')
  }

  async watch(
    watched: readonly { readonly id: string; readonly version?: string | undefined }[],
    options: RequestOptions,
  ): Promise<readonly JobChange[]> {
    const jobs = watched.map(({ id, version }) => ({ job_id: id, version }))
    const body = { group: this.group, jobs, wait_ms: options.waitMs }
    const path = this.#topicPath('job-changes')
    return (await supported(this.#requests.post(path, body, options)))['changes'] as JobChange[]
  }

  #get(path: string, fields: Readonly<Record<string, string>>, options: RequestOptions): Promise<Reply> {
    const query = new URLSearchParams({ group: this.group, ...fields }).toString()
    return supported(this.#requests.request('GET', `${path}?${query}`, undefined, options))
  }

  #path(...segments: readonly string[]): string {
    return this.#topicPath('jobs', ...segments)
  }

  #topicPath(...segments: readonly string[]): string {
    return ['topics', segmentOf(this.topic, 'topic'), ...segments.map(encodeURIComponent)].join('/')
  }
}

export function jobsUnsupported(cause: unknown): SluiceError {
  const text = 'Job status, results and progress need Sluice 0.5.0 and feature level 6. Upgrade the cluster.'
  return new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}

export function discardUnsupported(subject: string, cause: unknown): SluiceError {
  const text = `${subject} needs Sluice 0.10.0 and feature level 11. Upgrade the cluster.`
  return new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}

/** Returns whether an older cluster has rejected the field `states`. */
function rejectsStates(error: unknown): boolean {
  return error instanceof SluiceError && error.message.startsWith('unknown field "states"')
}

function supported(sent: Promise<Reply>): Promise<Reply> {
  return sent.catch((error: unknown) => {
    throw isCode(error, 'ROUTE_NOT_FOUND') ? jobsUnsupported(error) : error
  })
}

function recent(subject: string, sent: Promise<Reply>, version = '0.6.0'): Promise<Reply> {
  return sent.catch((cause: unknown) => {
    if (!isCode(cause, 'ROUTE_NOT_FOUND')) throw cause
    const text = `${subject} needs Sluice ${version}. Upgrade the cluster.`
    throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
  })
}
