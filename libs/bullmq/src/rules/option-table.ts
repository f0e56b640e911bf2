/*
 * What the backend does with each of BullMQ's options. A table must have a row for every key of BullMQ's type, so an option
 * that a new BullMQ adds is a type error until it has been decided here. A key without a row is only stored, as on Redis.
 */
import type {
  AdvancedOptions,
  BackoffOptions,
  DeduplicationOptions,
  JobSchedulerRepeatOptions,
  JobsOptions,
  KeepJobs,
  MetricsOptions,
  MoveToDelayedOpts,
  ObliterateOpts,
  QueueEventsOptions,
  QueueOptions,
  RateLimiterOptions,
  RepeatableOptions,
  RetryJobOpts,
  RetryOptions,
  WorkerOptions,
} from 'bullmq'
import { noFlows, unsupported } from '../errors.js'

/** The BullMQ whose types these tables cover, and with which the tests run. */
export const TESTED_VERSION = '6.9.14'

type Decision<Options> =
  /** BullMQ applies the option itself, or turns it into a call of the backend. */
  | 'bullmq'
  /** The backend applies the option. */
  | 'backend'
  /** The option concerns the Redis connection, which does not exist. */
  | 'connection'
  /** The option has no effect on Redis either, unless it is combined with one that throws. */
  | 'inert'
  /** The option's effect differs from that on Redis, as this row of the manual says. */
  | { readonly differs: string }
  /** Returns the error for a use that Sluice does not support. The backend applies any other use. */
  | { readonly rejects: (options: Options) => Error | false }

type KeysOf<Union> = Union extends unknown ? keyof Union : never
type Table<Options, Context = Options> = Readonly<Record<KeysOf<Options>, Decision<Context>>>

/** A scheduler's timing, with the settings of the queue that stores it. */
interface SchedulerContext {
  readonly repeat: RepeatableOptions
  readonly settings: AdvancedOptions
}

const job: Table<JobsOptions> = {
  attempts: 'bullmq',
  backoff: 'bullmq',
  continueParentOnFailure: 'inert',
  deduplication: {
    rejects: ({ deduplication, jobId }) =>
      Boolean(deduplication) &&
      Boolean(jobId) &&
      unsupported('"jobId" together with "deduplication"', 'Pass one of them.'),
  },
  delay: 'backend',
  failParentOnFailure: 'inert',
  ignoreDependencyOnFailure: 'inert',
  jobId: 'backend',
  keepLogs: 'backend',
  lifo: { rejects: ({ lifo }) => Boolean(lifo) && unsupported('the option "lifo"', 'Use "priority".') },
  parent: { rejects: ({ parent }) => Boolean(parent) && noFlows('the option "parent"') },
  prevMillis: { differs: "A scheduler's jobs" },
  priority: 'backend',
  removeDependencyOnFailure: 'inert',
  removeOnComplete: 'backend',
  removeOnFail: 'backend',
  repeatJobKey: { differs: "A scheduler's jobs" },
  sizeLimit: 'bullmq',
  stackTraceLimit: 'bullmq',
  telemetry: 'bullmq',
  timestamp: 'backend',
}

const onlyForDebouncing: Decision<JobsOptions> = {
  rejects: (options) =>
    (Number(options.deduplication?.ttl) > 0 || Boolean(options.deduplication?.replace)) &&
    !isDebounced(options) &&
    unsupported(
      'this use of "deduplication.ttl" or "deduplication.replace"',
      'To debounce, pass "extend", "replace" and a "ttl" that equals "delay". To throttle, put the time slot into "jobId".',
    ),
}

const deduplication: Table<DeduplicationOptions, JobsOptions> = {
  extend: 'backend',
  id: 'backend',
  keepLastIfActive: {
    rejects: (options) =>
      Boolean(options.deduplication?.keepLastIfActive) &&
      unsupported(
        '"deduplication.keepLastIfActive"',
        'Use the recipe for a job that is unique only while it waits.',
      ),
  },
  replace: onlyForDebouncing,
  reschedule: 'backend',
  ttl: onlyForDebouncing,
}

const backoff: Table<BackoffOptions> = { delay: 'bullmq', jitter: 'bullmq', type: 'bullmq' }

const keep: Table<KeepJobs> = {
  age: 'backend',
  count: 'backend',
  limit: { differs: 'Keeping a `count` or an `age`' },
}

const repeat: Table<JobSchedulerRepeatOptions & RepeatableOptions> = {
  count: 'inert',
  endDate: 'backend',
  every: 'backend',
  immediately: 'backend',
  jobId: 'inert',
  key: 'inert',
  limit: 'backend',
  name: 'backend',
  offset: 'backend',
  pattern: 'backend',
  prevMillis: 'inert',
  startDate: 'backend',
  tz: 'backend',
}

const settings: Table<AdvancedOptions, SchedulerContext> = {
  backoffStrategy: 'bullmq',
  repeatKeyHashAlgorithm: 'inert',
  repeatStrategy: {
    rejects: (context) =>
      Boolean(context.settings.repeatStrategy) &&
      context.repeat.every === undefined &&
      unsupported(
        'the setting "repeatStrategy"',
        'Use a cron pattern, or add each delayed job from the previous one.',
      ),
  },
}

const common = {
  blockingConnection: 'connection',
  connection: 'connection',
  prefix: 'backend',
  skipVersionCheck: 'connection',
  skipWaitingForReady: 'connection',
} as const

const queue: Table<QueueOptions> = {
  ...common,
  defaultJobOptions: 'bullmq',
  jobsAddedMetricAttributes: 'bullmq',
  settings: 'bullmq',
  skipMetasUpdate: 'bullmq',
  streams: { differs: 'Events' },
  telemetry: 'bullmq',
}

const queueEvents: Table<QueueEventsOptions> = {
  ...common,
  autorun: 'bullmq',
  blockingTimeout: 'backend',
  lastEventId: 'backend',
}

const worker: Table<WorkerOptions> = {
  ...common,
  autorun: 'bullmq',
  concurrency: 'bullmq',
  drainDelay: 'bullmq',
  limiter: { differs: 'Rate limits' },
  lockDuration: 'backend',
  lockRenewTime: 'bullmq',
  maximumRateLimitDelay: 'bullmq',
  maxStalledCount: 'backend',
  maxStartedAttempts: 'bullmq',
  metrics: {
    rejects: ({ metrics }) =>
      (metrics?.maxDataPoints ?? 0) > 0 &&
      unsupported('the option "metrics"', "Use Sluice's Prometheus metrics or its console."),
  },
  name: 'backend',
  removeOnComplete: 'backend',
  removeOnFail: 'backend',
  runRetryDelay: 'bullmq',
  settings: 'bullmq',
  skipLockRenewal: 'bullmq',
  skipStalledCheck: { differs: 'Stalled jobs' },
  stalledInterval: { differs: 'Stalled jobs' },
  telemetry: 'bullmq',
  useWorkerThreads: 'bullmq',
  workerForkOptions: 'bullmq',
  workerThreadsOptions: 'bullmq',
}

const limiter: Table<RateLimiterOptions> = { duration: 'backend', max: 'backend' }
const metrics: Table<MetricsOptions> = { maxDataPoints: 'inert' }

/** The options that BullMQ passes to single methods of a backend. */
const methods: Table<MoveToDelayedOpts | ObliterateOpts | RetryJobOpts | RetryOptions> = {
  // `count` is the size of a batch on Redis, and this backend finishes in one call.
  count: 'inert',
  fetchNext: 'backend',
  fieldsToUpdate: 'backend',
  force: 'backend',
  resetAttemptsMade: 'backend',
  resetAttemptsStarted: 'backend',
  skipAttempt: 'backend',
}

export const OPTIONS = {
  job,
  deduplication,
  backoff,
  keep,
  repeat,
  settings,
  queue,
  queueEvents,
  worker,
  limiter,
  metrics,
  methods,
}

/** Each of these functions throws for an option that Sluice does not support. */
export const rejectUnsupported = {
  job: checkerOf({ ...OPTIONS.deduplication, ...OPTIONS.job }),
  scheduler: checkerOf(OPTIONS.settings),
  worker: checkerOf(OPTIONS.worker),
}

/** Returns whether each new job with the same deduplication id replaces the delayed one, and restarts its delay. */
export function isDebounced({ deduplication: options, delay }: JobsOptions): boolean {
  const ttl = Number(options?.ttl)
  return ttl > 0 && ttl === Number(delay) && Boolean(options?.extend) && Boolean(options?.replace)
}

function checkerOf<Options>(table: Readonly<Record<string, Decision<Options>>>): (options: Options) => void {
  const checks = Object.values(table).flatMap((row) =>
    typeof row === 'object' && 'rejects' in row ? row.rejects : [],
  )
  return (options) => {
    for (const rejects of checks) {
      const error = rejects(options)
      if (error !== false) throw error
    }
  }
}
