import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { segmentOf } from '../requests/path-segment.js'
import type { Reply } from '../requests/request.js'
import { isCode, SluiceError } from '../sluice-error.js'
import type { JobFields } from './job-status.js'

/** The maximum number of jobs in one `watch` request. */
export const WATCHED_JOBS_MAX = 100

interface JobPage {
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

  async cancel(id: string, options: RequestOptions): Promise<JobFields> {
    const sent = this.#requests.post(this.#path(id, 'cancel'), { group: this.group }, options)
    return (await supported(sent))['job'] as JobFields
  }

  /** It is not sent again once it may have taken effect, because the job may have failed again by then. */
  async retry(
    id: string,
    options: RequestOptions,
  ): Promise<{ readonly job: JobFields; readonly retried: boolean }> {
    const sent = this.#requests.request('POST', this.#path(id, 'retry'), { group: this.group }, options)
    return (await supported(sent)) as { job: JobFields; retried: boolean }
  }

  async list(query: Readonly<Record<string, string>>, options: RequestOptions): Promise<JobPage> {
    return (await this.#get(this.#path(), query, options)) as unknown as JobPage
  }

  async watch(
    watched: readonly { readonly id: string; readonly version?: string | undefined }[],
    options: RequestOptions,
  ): Promise<readonly JobChange[]> {
    const jobs = watched.map(({ id, version }) => ({ job_id: id, version }))
    const body = { group: this.group, jobs, wait_ms: options.waitMs }
    const path = `topics/${segmentOf(this.topic, 'topic')}/job-changes`
    return (await supported(this.#requests.post(path, body, options)))['changes'] as JobChange[]
  }

  #get(path: string, fields: Readonly<Record<string, string>>, options: RequestOptions): Promise<Reply> {
    const query = new URLSearchParams({ group: this.group, ...fields }).toString()
    return supported(this.#requests.request('GET', `${path}?${query}`, undefined, options))
  }

  #path(...segments: readonly string[]): string {
    return ['topics', segmentOf(this.topic, 'topic'), 'jobs', ...segments.map(encodeURIComponent)].join('/')
  }
}

export function jobsUnsupported(cause: unknown): SluiceError {
  const text = 'Job status, results and progress need Sluice 0.5.0 and feature level 6. Upgrade the cluster.'
  return new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}

function supported(sent: Promise<Reply>): Promise<Reply> {
  return sent.catch((error: unknown) => {
    throw isCode(error, 'ROUTE_NOT_FOUND') ? jobsUnsupported(error) : error
  })
}
