import { types } from 'node:util'
import { hintsFor } from '../unknown-options.js'
import {
  abortSignal,
  type Check,
  checker,
  integer,
  mustBe,
  number,
  ofType,
  oneOf,
  TIMER_MS_MAX,
} from '../value-checks.js'
import { messageFilter } from './message-filter.js'
import { type CloseOptions, type ConsumerOptions, MESSAGES_MAX } from './options.js'

const WORKER_NAME_MAX = 64
const TOPICS_MAX = 100
const DAY_MS = 86_400_000

const text = mustBe('a non-empty string', (value) => typeof value === 'string' && value !== '')
const callback = ofType('function')
const delay = integer(0, DAY_MS)
export const checkConcurrency = integer(1, Number.POSITIVE_INFINITY)

/**
 * Rejects an option that `subscribe()` does not support. Ignoring it would silently drop the guarantee that the user
 * asked for.
 */
const onlyInWork: Check = (_value, name) => {
  throw new TypeError(`Only work() and workBatch() support the ${name} option.`)
}

/** In RabbitMQ, `prefetch` is a count. */
const prefetch = mustBe(
  'true or false (the number of handlers is set by "concurrency", and that of prefetched messages by "aheadMax")',
  (value) => typeof value === 'boolean',
)

function isStart(value: unknown): boolean {
  if (typeof value === 'string') return ['earliest', 'latest', 'kafka'].includes(value)
  const { group, offset } = value as { group?: unknown; offset?: unknown }
  if (group !== undefined) return typeof group === 'string' && offset === undefined
  const position = types.isDate(value) ? value.getTime() : (offset ?? value)
  return Number.isSafeInteger(position) && Number(position) >= 0
}

const GROUP = {
  group: text,
  from: mustBe(
    "'earliest', 'latest', 'kafka', a Date, milliseconds since the epoch, { offset } or { group }",
    isStart,
  ),
  order: oneOf('any', 'key', 'partition', 'time', 'fair'),
  windowMs: integer(1, 60_000),
  leaseMs: integer(1000, DAY_MS),
  maxDeliveries: integer(1, 1000),
  maxStalls: integer(0, 100),
  deadLetterTopic: text,
  onDeadLetter: oneOf('skip', 'block'),
  backoffMs: integer(1, DAY_MS),
  retryDelayMs: delay,
  retryBackoff: oneOf('fixed', 'exponential'),
  retryDelayMaxMs: delay,
  retryJitter: oneOf(true, false),
  rateLimit: number(0, 1_000_000),
  keyConcurrency: integer(0, 10_000),
  keyRateLimit: number(0, 1_000_000),
  resultRetentionMs: integer(1000, 30 * DAY_MS),
  expiredRetentionMs: integer(1000, 3650 * DAY_MS),
  filter: messageFilter,
}
const CONSUMER = {
  ...GROUP,
  autoOffsetReset: mustBe(
    "'earliest' or 'none' (the start position is set by \"from\")",
    (value) => value === 'earliest' || value === 'none',
  ),
  signal: abortSignal,
  prefetch,
  onSkipped: callback,
  workerName: mustBe(
    `a string of 1 to ${WORKER_NAME_MAX} characters`,
    (value) => typeof value === 'string' && value !== '' && value.length <= WORKER_NAME_MAX,
  ),
}
const WORK = {
  ...CONSUMER,
  concurrency: checkConcurrency,
  sharedRateLimit: number(0.0001, 1_000_000),
  aheadMax: integer(1, MESSAGES_MAX),
  results: oneOf(true, false),
  handlerTimeoutMs: integer(1, TIMER_MS_MAX),
  onError: callback,
  strict: oneOf(true, false),
}

/** Advice for the option names of BullMQ, pg-boss, KafkaJS, NATS and SQS. */
const CONSUMER_HINTS = hintsFor({
  '"leaseMs"': ['lockDuration', 'visibilityTimeout', 'ackWait', 'ack_wait'],
  '"deadLetterTopic"': ['deadLetter', 'deadLetterQueue', 'dlq'],
  '"keyConcurrency"': ['groupConcurrency'],
  '"group"': ['groupId', 'durable'],
  '"from"': ['fromBeginning'],
  '"rateLimit"': ['limiter'],
  '"maxStalls"': ['maxStalledCount'],
})
const WORK_HINTS = {
  ...CONSUMER_HINTS,
  ...hintsFor({
    '"concurrency"': ['localConcurrency', 'teamSize'],
    '"handlerTimeoutMs"': ['timeout', 'timeoutMs', 'expireInSeconds', 'handleMessageTimeout'],
    '"onError"': ['onLost'],
    '"database"': ['db', 'pool', 'transaction'],
    'workBatch()': ['batchSize'],
  }),
}

function consumerChecker(
  ...parts: Parameters<typeof checker>
): (topic: string, options: ConsumerOptions) => void {
  const checkOptions = checker(...parts)
  return (topic, options) => {
    text(topic, 'The topic')
    checkOptions(options)
    if (options.backoffMs !== undefined && options.retryDelayMs !== undefined)
      throw new TypeError('backoffMs and retryDelayMs both set the first retry delay. Pass only one of them.')
    if (options.prefetch === false && 'aheadMax' in options && options.aheadMax !== undefined)
      throw new TypeError('aheadMax has no effect with prefetch: false. Pass only one of them.')
  }
}

export const checkSubscribeOptions = consumerChecker(
  'subscribe()',
  {
    ...CONSUMER,
    sharedRateLimit: onlyInWork,
    database: onlyInWork,
    results: onlyInWork,
    follow: mustBe(
      'true, false or a Date',
      (value) => typeof value === 'boolean' || (types.isDate(value) && !Number.isNaN(value.getTime())),
    ),
    aheadMax: integer(1, MESSAGES_MAX),
    onLost: callback,
  },
  {
    ...CONSUMER_HINTS,
    ...hintsFor({
      '"onLost"': ['onError'],
      'work()': ['concurrency'],
      'workBatch()': ['batchSize'],
    }),
  },
)
export const checkWorkOptions = consumerChecker('work()', { ...WORK, database: undefined }, WORK_HINTS)
export const checkBatchOptions = consumerChecker(
  'workBatch()',
  { ...WORK, batchSize: integer(1, MESSAGES_MAX), database: undefined },
  WORK_HINTS,
)

const retention = integer(1, Number.MAX_SAFE_INTEGER)

export const checkQueueOptions = consumerChecker(
  'queue.create()',
  {
    ...GROUP,
    retentionAckedMs: retention,
    deadLetterRetentionMs: retention,
    ifMissing: mustBe('a boolean', (value) => typeof value === 'boolean'),
  },
  {
    ...CONSUMER_HINTS,
    ...hintsFor({
      '"retentionAckedMs"': ['removeOnComplete'],
      '"deadLetterRetentionMs"': ['removeOnFail'],
      'createTopic() first': ['partitions', 'retentionMs'],
      'work()': ['concurrency'],
    }),
  },
)

const weight = number(0.001, 1_000_000)

/**
 * Validates a worker's topics, and returns the weight of each. A single topic has the weight 1.
 * @throws TypeError, RangeError
 */
export function weightsOf(topics: unknown): ReadonlyMap<string, number> {
  if (typeof topics !== 'object' || topics === null) return new Map([[topics as string, 1]])
  const entries = Object.entries(topics as Readonly<Record<string, number>>)
  if (Array.isArray(topics) || entries.length === 0 || entries.length > TOPICS_MAX)
    throw new TypeError(
      `Pass one topic, or up to ${TOPICS_MAX} with their weights, such as { urgent: 8, mail: 1 }.`,
    )
  for (const [topic, value] of entries) weight(value, `The weight of ${topic}`)
  return new Map(entries)
}

/** Returns the names of a worker's topics, with the highest weight first. @throws TypeError, RangeError */
export function topicsOf(topics: unknown): string[] {
  return [...weightsOf(topics)].sort(([, a], [, b]) => b - a).map(([topic]) => topic)
}

const checkClose = checker(
  'close()',
  {
    timeoutMs: mustBe(
      `a number from 0 to ${TIMER_MS_MAX}, or Infinity`,
      (value) => typeof value === 'number' && value >= 0 && (value <= TIMER_MS_MAX || value === Infinity),
      RangeError,
    ),
  },
  hintsFor({ '"timeoutMs"': ['timeout', 'force', 'graceful'] }),
)

/**
 * Returns `timeoutMs` from the argument of `close()`. An argument that is not an object is ignored, such as the signal
 * name that `process.on('SIGTERM', close)` passes.
 */
export function closeTimeoutOf(options: unknown): number | undefined {
  // A number that cannot be an exit code gets a warning. It is no error, because `process.on('exit', close)` passes a
  // number.
  if (typeof options === 'number' && options > 255)
    process.emitWarning(`close() ignores ${options}. Use close({ timeoutMs: ${options} }).`)
  if (typeof options !== 'object' || options === null) return undefined
  checkClose(options)
  return (options as CloseOptions).timeoutMs ?? undefined
}
