import type { RequestOptions } from '../../requests/cluster-requests.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { retryJobs } from '../bulk-jobs.js'
import type { JobSelection, PromotedJobs } from '../bulk-options.js'
import { allEnded, withProgress } from '../bulk-steps.js'
import { listJobs } from '../job-list.js'
import type { JobRequests } from '../job-requests.js'

/** The most delayed jobs that one call promotes. Their ids take about 100 MB. */
const DELAYED_JOBS_MAX = 1_000_000
const CONCURRENCY = 200

interface DelayedJob {
  readonly topic: JobRequests
  readonly id: string
}

/**
 * Promotes jobs below feature level 10. It retries the retrying jobs, and then makes the delayed jobs due. It lists the
 * delayed jobs before it changes any job, because a handler that publishes its own successor with a delay would
 * otherwise keep the operation running.
 */
export async function promoteEach(
  topics: readonly JobRequests[],
  selection: JobSelection,
  limits: () => RequestOptions,
): Promise<PromotedJobs> {
  const { all: _all, limit = Infinity, signal, ...criteria } = selection
  const byName = new Map(topics.map((requests) => [requests.topic, requests]))
  const options = {
    ...criteria,
    signal,
    state: 'delayed',
    limit: Math.min(limit, DELAYED_JOBS_MAX + 1),
  } as const
  const delayed: (DelayedJob & { readonly key: string | undefined })[] = []
  for await (const { topic, id, key } of listJobs(topics, options, limits))
    delayed.push({ topic: byName.get(topic)!, id, key })
  if (delayed.length > DELAYED_JOBS_MAX)
    throw new RangeError(`promoteJobs() promotes at most ${DELAYED_JOBS_MAX} delayed jobs. Pass a limit.`)

  const { retried } = await retryJobs(topics, { ...selection, states: ['retrying'] }, limits).catch(
    (error: unknown) => {
      if (!(error instanceof SluiceError) || error.progress === undefined) throw error
      throw withProgress(error, { promoted: error.progress.retried!, cursor: undefined })
    },
  )
  delayed.length = Math.min(delayed.length, limit - retried)
  let promoted = retried
  let isInDoubt = false
  const promote = async ({ topic, id }: DelayedJob): Promise<void> => {
    try {
      await topic.move(id, undefined, { ...limits(), signal })
      promoted++
    } catch (error) {
      isInDoubt ||= error instanceof SluiceError && error.outcome === 'unknown'
      // A job that is no longer delayed is skipped. It has become due, or has been cancelled or replaced.
      if (!isCode(error, 'JOB_NOT_DELAYED')) throw error
    }
  }
  for (let start = 0; start < delayed.length; start += CONCURRENCY) {
    // The jobs of a key are promoted one after another, so that they keep their order.
    const chains = new Map<unknown, Promise<void>>()
    for (const job of delayed.slice(start, start + CONCURRENCY)) {
      const previous = chains.get(job.key ?? job) ?? Promise.resolve()
      chains.set(
        job.key ?? job,
        previous.then(() => promote(job)),
      )
    }
    await allEnded([...chains.values()]).catch((error: unknown) => {
      const mayHaveChanged = promoted > 0 || isInDoubt
      throw mayHaveChanged && error !== signal?.reason
        ? withProgress(error, { promoted, cursor: undefined })
        : error
    })
  }
  return { promoted }
}
