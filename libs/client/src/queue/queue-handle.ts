import { checkQueueOptions, topicsOf } from '../consume/option-checks.js'
import { DEFAULT_GROUP } from '../consume/options.js'
import { checkStart } from '../consume/registration/registration.js'
import type { WeightedTopics } from '../consume/pool/worker-pool.js'
import { guardMethods } from '../database/transaction-guard.js'
import type { JobClient } from '../jobs/job-client.js'
import type { JobOptions } from '../jobs/job-options.js'
import type { ClusterRequests } from '../requests/cluster-requests.js'
import { checker, ofType } from '../value-checks.js'
import { QueueGroup } from './queue-group.js'
import type { Queue } from './queue.js'

interface QueueParts {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  readonly jobs: JobClient
}

const checkHandleOptions = checker(
  'queue()',
  { group: ofType('string') },
  { defaultJobOptions: 'Pass the retry settings to queue.create().' },
)

/** @throws TypeError, RangeError */
export function queueHandle(
  { requests, timeoutMs, jobs }: QueueParts,
  given: string | WeightedTopics,
  handleOptions: JobOptions,
): Queue {
  checkHandleOptions(handleOptions)
  const topics = Object.freeze(topicsOf(given))
  for (const topic of topics) checkQueueOptions(topic, handleOptions)
  const group = handleOptions.group ?? DEFAULT_GROUP
  const target = typeof given === 'string' ? given : { ...given }
  const consumerGroup = new QueueGroup({ requests, timeoutMs, closed: jobs.closed, topics, group })
  const inGroup = <Options>(method: string, options: Options): Options & JobOptions => {
    if (typeof options !== 'object' || options === null)
      throw new TypeError(`queue.${method}() expects an object with its options.`)
    if (((options as JobOptions).group ?? group) !== group)
      throw new TypeError(
        `queue.${method}() has no option "group". Pass it to queue(), as in queue(topic, { group }).`,
      )
    return { ...options, group }
  }
  const checkNoOptions = (method: string, options: unknown): void => {
    // The method may be an event listener, which receives a signal's name.
    if (typeof options === 'object' && options !== null) checker(`queue.${method}()`, {}, {})(options)
  }
  return guardMethods<Queue>(
    {
      topics,
      group,
      async create(options = {}) {
        const settings = inGroup('create', options)
        checkQueueOptions(topics[0]!, settings)
        checkStart(settings)
        return consumerGroup.create(settings)
      },
      async pause(options?: unknown) {
        checkNoOptions('pause', options)
        return consumerGroup.setPaused(true)
      },
      async resume(options?: unknown) {
        checkNoOptions('resume', options)
        return consumerGroup.setPaused(false)
      },
      isPaused: () => consumerGroup.isPaused(),
      countJobs: async (options: object = {}) => jobs.count(target, inGroup('countJobs', options)),
      jobs: (options = {}) => jobs.list(target, inGroup('jobs', options)),
      cancelJobs: async (options) => jobs.cancelMany(target, inGroup('cancelJobs', options)),
      retryJobs: async (options) => jobs.retryMany(target, inGroup('retryJobs', options)),
      discardJobs: async (options) => jobs.discardMany(target, inGroup('discardJobs', options)),
      promoteJobs: async (options) => jobs.promoteMany(target, inGroup('promoteJobs', options)),
    },
    { jobs: { throws: true } },
  )
}
