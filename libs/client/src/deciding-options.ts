/* The option names that must not be ignored, because they decide when or how often a job runs, or which jobs are affected. */

/**
 * Advice, and the names that it applies to. Case, underscores, hyphens and small typos make no difference.
 * `anyValue` overrides `ignoresFalsy`, for options such as `retries: 0`.
 */
export type Rule = readonly [advice: string, names: string, scope?: 'anyValue' | undefined]

export interface DecidingOptions {
  readonly rules: readonly Rule[]
  /** Set if 0, `false` and an empty string ask for what happens anyway. */
  readonly ignoresFalsy?: true
  /** Recognises a use of such a name that decides nothing, and so only causes a warning. */
  readonly isHarmless?: (name: string, value: unknown, options: object) => boolean
}

/** Words that are one edit away from a deciding name, but are not typos. In lower case, without separators. */
export const ORDINARY_WORDS =
  setOf(`sentat expired expiredat scheduled scheduler schedules partitions jobids queued topic
  time timer stats stage stale smart star decay alter border older crop limited repeated parents patent option retried retro tried trees ties trie nack`)

/** Options that select nothing, and that programs share between their workers and other calls. */
export const SHARED_OPTIONS =
  setOf(`signal timeout timeoutMs logger onError onRetry onProgress onSkipped concurrency batchSize
  prefetch aheadMax results resultRetentionMs expiredRetentionMs leaseMs handlerTimeoutMs maxDeliveries maxStalls deadLetterTopic onDeadLetter
  backoffMs retryDelayMs retryBackoff retryDelayMaxMs retryJitter rateLimit keyRateLimit sharedRateLimit keyConcurrency`)

/** In a table row, these usually describe the data, not its delivery. */
const COLUMNS =
  setOf(`at when after until deadline pattern schedule interval unique keys groups jobId job_id groupId group_id
  start_at startsAt starts_at startDate start_date startTime start_time endAt end_at endsAt ends_at endDate end_date endTime
  end_time dueAt due_at deliveryTime delivery_time validUntil valid_until queueName queue_name children`)

/** The values with which other libraries' options ask for what happens anyway. */
const DEFAULTS: Readonly<Record<string, unknown>> = {
  fromBeginning: true,
  follow: true,
  lifo: false,
  fifo: false,
  ordered: false,
  enabled: true,
  autorun: true,
  autostart: true,
  autoStart: true,
  start: true,
  disabled: false,
  paused: false,
  once: false,
  immediately: false,
  immediate: false,
  runOnInit: false,
  skipImmediate: true,
  noAck: false,
  no_ack: false,
  autoAck: false,
  auto_ack: false,
  forAllGroups: true,
  for_all_groups: true,
  allGroups: true,
  all_groups: true,
}

const DELAY = `delayMs delay delayMillis delayMilliseconds delaySec delaySecs delaySeconds delayInSeconds delayMinutes
  delayHours delayDays delayUntil x-delay deliverAt deliverAtMs deliverAfter deliverIn deliveryTime runAt runAfter runIn
  nextRunAt sendAt sendAfter processAt processIn performAt executeAt publishAt availableAt visibleAt dueAt scheduledAt
  scheduledFor scheduleTime notBefore waitUntil countdown eta when at after delayInMs delayFor delayedUntil runAtMs runInMs
  deliverInMs deliverAfterMs`
const START = 'startAt startAfter startDate startTime'
const END = 'endAt endDate endTime stopAt until'
const EXPIRY = `expiresInMs expiresAt expires expiresIn expiresAfter expiresAfterMs expiration expiry expiryMs ttl ttlMs ttlSeconds
  timeToLive messageTtl x-message-ttl maxAge deadline validUntil notAfter keepUntil retentionSeconds retentionMinutes
  retentionHours retentionDays MessageRetentionPeriod expiryAt expiresAtMs expiresMs expiresOn`
const RUN_TIME = 'expireInSeconds expireInMinutes expireInHours'
const INTERVAL = 'every everyMs interval intervalMs repeatEvery repeatInterval runEvery'
const CRON = 'cron crontab cronTime cronExpression pattern repeat repeatAt schedule'
const DEDUP_KEYS = `dedupKey dedupUntil dedupGroup dedupId deduplication deduplicationId deduplicationKey MessageDeduplicationId
  idempotencyKey jobId singletonKey singletonSeconds singletonMinutes singletonHours singletonNextSlot unique uniqueKey`
const UNIQUENESS = 'uniqueOpts uniqueOptions uniqueFor uniqueUntil'
const DEDUP = `${DEDUP_KEYS} ${UNIQUENESS}`
const REPLACE = 'scheduleId jobKey jobKeyMode debounce'
const KEY = 'key keys partitionKey orderingKey routingKey MessageGroupId'
const GROUP = 'group groupId groupName consumerGroup'
const TOPIC = 'topics topicName queue queueName'
const ALL_GROUPS = 'forAllGroups allGroups'
const NESTED_IN_ROW = 'opts options jobOptions'
const NESTED = `${NESTED_IN_ROW} defaultJobOptions`
const BACKOFF = `backoffMs backoff backoffStrategy backoffType backoffDelay retryDelayMs retryDelay retryBackoff retryDelayMaxMs
  retryDelayMax retryBackoffMax retryJitter retryInterval retryIntervals`
/** Unlike `maxDeliveries`, these do not count the first attempt. */
const RETRIES =
  'retry retries maxRetry maxRetries retriesMax retryLimit retryMax retryCount numRetries retryAttempts maxRedeliveries'
/** No client of any library uses these for its own requests. */
const JOB_ATTEMPTS = `maxDeliveries deliveriesMax attempts retryLimit maxDeliver maxDeliveryCount maxDeliveryAttempts deliveryLimit
  x-delivery-limit maxReceiveCount maxStalledCount`
const MAX_ATTEMPTS = 'maxAttempts maximumAttempts attemptsMax attemptLimit numAttempts tries maxTries'
const ATTEMPTS = `${JOB_ATTEMPTS} ${RETRIES} ${MAX_ATTEMPTS} noRetry
  retryPolicy retryStrategy retryOptions retryConfig redrivePolicy deadLetterPolicy`
const TIME = [DELAY, START, END, EXPIRY, RUN_TIME, INTERVAL, CRON].join(' ')

const USE_MAX_DELIVERIES = 'Set "maxDeliveries" in the options of work(), or of publish() for one job.'
const USE_BACKOFF = 'Set "backoffMs" or "retryDelayMs" in the options of work(), or of publish() for one job.'
const USE_DEDUP_KEY = 'Use "dedupKey", and "dedupUntil" for how long it applies.'
const REQUEST_RETRIES = 'The client retries its own requests until its timeoutMs has passed.'
export const CANCEL_FOR_ONE_GROUP =
  'To cancel a job for one group, use job(receipt, { group }).cancel({ forAllGroups: false }).'
const GROUP_RETRIES: readonly Rule[] = [
  [USE_MAX_DELIVERIES, ATTEMPTS, 'anyValue'],
  [USE_BACKOFF, BACKOFF, 'anyValue'],
]

const OWN_RETRIES: readonly Rule[] = [
  ['Use "maxDeliveries", which includes the first attempt.', ATTEMPTS, 'anyValue'],
  [
    'Use "backoffMs" for exponential backoff, or "retryDelayMs" with retryBackoff: "fixed" for a fixed delay.',
    BACKOFF,
    'anyValue',
  ],
]

/** Programs spread table rows into the messages of `publishAll()`, so these rules reject fewer names than those of `publish()`. */
const ROW: readonly Rule[] = [
  ['Use "delayMs" or "deliverAt".', `${DELAY} ${START}`],
  ['Use "expiresInMs" or "expiresAt".', `${EXPIRY} ${END}`],
  ['Use "expiresInMs" to limit the wait, or "handlerTimeoutMs" in work() to limit the run.', RUN_TIME],
  ['Use schedule().', `${INTERVAL} ${CRON}`],
  [USE_DEDUP_KEY, DEDUP_KEYS],
  ['Use "scheduleId" to replace a delayed message.', REPLACE],
  ['Use "key" to keep related messages in order.', `${KEY} group groupId queueName partition`],
  [
    'Jobs have no dependencies. Publish the next job from the handler that it waits for.',
    'parent children dependsOn',
  ],
]

const MESSAGE: readonly Rule[] = [...ROW, [USE_DEDUP_KEY, UNIQUENESS]]

/** The advice in the warning about a column that `publish()` would reject as an option. */
export const COLUMN_HINTS: Readonly<Record<string, string>> = Object.fromEntries(
  [...OWN_RETRIES, [USE_DEDUP_KEY, `unique ${UNIQUENESS}`] as const].flatMap(([advice, names]) =>
    Array.from(setOf(names), (name) => [name, advice]),
  ),
)

const ROW_NAMES = setOf(ROW.map(([, names]) => names).join(' '))
const MESSAGE_NAMES = setOf(MESSAGE.map(([, names]) => names).join(' '))
const NESTED_NAMES = new Set([...MESSAGE_NAMES, ...setOf(`${ATTEMPTS} ${BACKOFF}`)])
const RETRY_NAMES = setOf(RETRIES)

const CONSUMER: DecidingOptions = {
  rules: [
    ['Use "group".', `${GROUP} durable durableName queue`],
    [
      'Use "from".',
      `from fromBeginning fromOffset start startFrom offset since deliverPolicy x-stream-offset ${START}`,
    ],
    [
      'Use "filter".',
      `filter filterPolicy filterSubject selector headers where jobName jobNames forbiddenFlags minPriority maxPriority partition ${KEY}`,
    ],
    ['Use "maxStalls" for expired leases, and "maxDeliveries" for attempts.', 'maxStalledCount'],
    ['Use "maxDeliveries", which includes the first attempt.', ATTEMPTS],
    [
      'A message is redelivered until it is acknowledged. For a single attempt, set maxDeliveries to 1.',
      'noAck autoAck',
    ],
    ['Use "order".', 'order ordered ordering fifo lifo'],
    [
      'Use "backoffMs" for exponential backoff, or "retryDelayMs" for a fixed delay.',
      `${BACKOFF} delay delayMs`,
    ],
    [
      'Use "rateLimit", in deliveries per second.',
      'rateLimit keyRateLimit sharedRateLimit limiter rate throttle',
    ],
    ['Set "expiresInMs" or "expiresAt" in the options of publish().', EXPIRY],
    ['Use "signal" to stop, or "follow" in subscribe().', `follow ${END}`],
    ['Use schedule().', 'cron crontab repeat every'],
    ['It starts at once, so call it when you are ready for messages.', 'autorun autostart paused'],
  ],
  isHarmless: (name, value, options) =>
    isDefault(name, value) ||
    // In AMQP, `durable` is a flag, not a name.
    (name === 'durable' && value === true) ||
    (RETRY_NAMES.has(name) && 'maxDeliveries' in options && options.maxDeliveries === Number(value) + 1),
}

const REDELIVERY: DecidingOptions = {
  rules: [
    [
      'Use "delayMs".',
      `${TIME} ${BACKOFF} retryAfter retryAfterMs retryAt retryIn retryInMs VisibilityTimeout`,
    ],
    [
      'To end the attempts, fail with an UnrecoverableError. To limit them, set "maxDeliveries" in the options of work().',
      `${ATTEMPTS} requeue`,
      'anyValue',
    ],
  ],
  ignoresFalsy: true,
  isHarmless: (name, value) => value === true && (name === 'requeue' || name === 'retry'),
}

const JOB: DecidingOptions = {
  rules: [
    ['Pass it to job(), as in job(id, { group }).', GROUP],
    ['It applies at once. To move a delayed job, use job.reschedule().', `${DELAY} ${START}`],
    ['Check the state with job.status().', 'state dryRun'],
  ],
  ignoresFalsy: true,
}

const TOPIC_SETTINGS: DecidingOptions = {
  rules: [
    [
      'To expire waiting jobs, set "expiresInMs" in publish(). "retentionMs" deletes messages for all groups, even unfinished ones.',
      `${EXPIRY} retention retentionMs retentionAckedMs`,
    ],
    ['Set "delayMs" in the options of publish().', DELAY],
    ['Use "dedupWindowMs".', 'dedupWindowMs'],
    ['Use "compacted".', 'retentionByKey'],
    ...GROUP_RETRIES,
  ],
}

/** By method. One that selects jobs needs no entry, because it rejects unknown options by default. */
export const DECIDING_OPTIONS: Readonly<Record<string, DecidingOptions | undefined>> = {
  'new Sluice()': {
    rules: [
      [USE_MAX_DELIVERIES, JOB_ATTEMPTS],
      [`${USE_MAX_DELIVERIES} ${REQUEST_RETRIES}`, MAX_ATTEMPTS],
      [`${USE_BACKOFF} ${REQUEST_RETRIES}`, BACKOFF],
      ['Pass its options to publish(), or for retries to work().', 'defaultJobOptions'],
    ],
    isHarmless: (name, value) => name === 'defaultJobOptions' && !hasDecidingOption(value),
  },
  'publish()': {
    rules: [
      ...MESSAGE,
      ...OWN_RETRIES,
      ['Pass its options directly, such as "delayMs" or "maxDeliveries".', NESTED],
    ],
    ignoresFalsy: true,
    isHarmless: isHarmlessInPublish,
  },
  'A message of publishAll()': {
    rules: [...ROW, ['Put the options next to "value".', NESTED_IN_ROW]],
    ignoresFalsy: true,
    isHarmless: isHarmlessInRow,
  },
  'publishAll()': {
    rules: [
      ['Set it in each message.', [...MESSAGE_NAMES, NESTED].join(' ')],
      ['Set "maxDeliveries" or "backoffMs" in each message.', `${ATTEMPTS} ${BACKOFF}`, 'anyValue'],
    ],
    isHarmless: isHarmlessInPublish,
    ignoresFalsy: true,
  },
  'schedule()': {
    rules: [
      ['Use "cron".', CRON],
      ['Use "every".', INTERVAL],
      ['Use "timeZone".', 'timeZone tz zone utc utcOffset'],
      ['Use "startAt".', `${START} ${DELAY} start from currentDate offset`],
      ['Use "endAt".', `${END} end`],
      ['Use "limit".', 'limit count times runs maxRuns maxCount repeatCount once oneOff'],
      ['Use "expiresInMs" to expire each run, or "endAt" to end the schedule.', `${EXPIRY} ${RUN_TIME}`],
      ['Use "missed".', 'missed backfillPeriod fill catchUp'],
      ['Use "overlap" and "group".', `overlap ${GROUP} ${DEDUP}`],
      [
        'Use "startAt" for the first run, or call runSchedule().',
        'immediately immediate skipImmediate runOnInit',
      ],
      ['Use pauseSchedule().', 'paused enabled disabled'],
      ['List the days in "cron".', 'skipDays'],
      ['Use "key".', KEY],
      ...OWN_RETRIES,
      ['Pass its options directly, such as "expiresInMs".', NESTED],
    ],
    // An entry of `schedules()` reports its next run, and may be passed back with a change.
    isHarmless: (name, value, options) =>
      isDefault(name, value) ||
      isHarmlessNesting(name, value) ||
      ('id' in options && (name === 'deliverAt' || name === 'nextRunAt')),
  },
  'work()': CONSUMER,
  'workBatch()': CONSUMER,
  'subscribe()': CONSUMER,
  'message.nack()': REDELIVERY,
  'message.release()': REDELIVERY,
  'message.extend()': {
    rules: [
      [
        'Use "leaseMs".',
        `leaseMs lease ms seconds duration durationMs lockDuration VisibilityTimeout ${TIME}`,
      ],
    ],
    ignoresFalsy: true,
  },
  'cancel()': {
    rules: [
      ['It applies to all groups, and takes only "transaction".', 'state filter dryRun'],
      [`It applies to all groups, and takes only "transaction". ${CANCEL_FOR_ONE_GROUP}`, GROUP],
      [`It applies to all groups. ${CANCEL_FOR_ONE_GROUP}`, ALL_GROUPS, 'anyValue'],
    ],
    ignoresFalsy: true,
    isHarmless: isDefault,
  },
  'job()': {
    rules: [
      ['Use "group".', `${GROUP} consumer consumerId subscription`],
      [CANCEL_FOR_ONE_GROUP, ALL_GROUPS],
    ],
    isHarmless: isDefault,
  },
  'job.status()': JOB,
  'job.result()': JOB,
  'job.cancel()': {
    ...JOB,
    rules: [...JOB.rules, ['Use "forAllGroups".', 'for_all_groups allGroups', 'anyValue']],
  },
  'job.retry()': { ...JOB, rules: [...JOB.rules, ...GROUP_RETRIES] },
  'outbox()': { rules: [['Use "topics".', `${TOPIC} topic filter only include exclude`]] },
  'topic()': {
    rules: [
      ['Pass it to the methods of the topic.', `${TIME} ${GROUP} filter defaultJobOptions`],
      ...GROUP_RETRIES,
    ],
  },
  'createTopic()': TOPIC_SETTINGS,
  'alterTopic()': TOPIC_SETTINGS,
}

function isDefault(name: string, value: unknown): boolean {
  return DEFAULTS[name] === value
}

function isHarmlessInPublish(name: string, value: unknown, options: object): boolean {
  // Receipts name a consumer group, and rows a parent. In BullMQ and pg-boss, these options are objects.
  if (name === 'group' || name === 'parent') return typeof value !== 'object'
  // The status of a job counts its past attempts, and may be published again.
  if (name === 'attempts') return 'id' in options && 'state' in options
  return isHarmlessNesting(name, value)
}

function isHarmlessInRow(name: string, value: unknown, options: object): boolean {
  if (name === 'options' || name === 'jobOptions') return !hasDecidingOption(value, ROW_NAMES)
  return COLUMNS.has(name) || (name !== 'opts' && isHarmlessInPublish(name, value, options))
}

function isHarmlessNesting(name: string, value: unknown): boolean {
  return NESTED.split(' ').includes(name) && !hasDecidingOption(value)
}

function hasDecidingOption(options: unknown, names: ReadonlySet<string> = NESTED_NAMES): boolean {
  return Object.keys(Object(options) as object).some((name) => names.has(name))
}

function setOf(names: string): ReadonlySet<string> {
  return new Set(names.split(/\s+/))
}
