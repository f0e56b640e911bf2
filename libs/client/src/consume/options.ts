import type { SluiceError } from '../sluice-error.js'
import type { MessageFilter } from './message-filter.js'
import type { Message } from './message.js'

/**
 * The settings of a consumer group. A member that omits a setting uses the group's value. The defaults apply to a new
 * group, unless the cluster has its own defaults for retries.
 */
export interface GroupOptions {
  /**
   * The ordering guarantee. `any` (default): a redelivered message may arrive after later messages. `key`: messages
   * with the same key are handled one at a time, in order. `partition`: each partition is assigned to one member, which
   * handles its messages in order. `time`: the messages of all partitions are delivered in timestamp order, each after
   * a delay of `windowMs`. `fair`: keys take turns, so that the backlog of one key does not delay the others.
   */
  readonly order?: 'any' | 'key' | 'partition' | 'time' | 'fair' | undefined
  /**
   * With `order: 'time'`: how long a message is held back in case one with an earlier timestamp arrives, 1 to 60,000
   * milliseconds. Default 1000.
   */
  readonly windowMs?: number | undefined
  /**
   * The lease duration (visibility timeout): how long the messages of a crashed member wait before they are
   * redelivered. The library extends leases while the member runs. 1 second to 24 hours, in milliseconds. Default
   * 30,000.
   */
  readonly leaseMs?: number | undefined
  /** The number of delivery attempts before a message is moved to the dead-letter topic, 1 to 1000. Default 10. */
  readonly maxDeliveries?: number | undefined
  /**
   * How often a job's lease may expire without using an attempt, for example because its worker crashed, 0 to 100. One
   * more expiry fails the job. By default, every expired lease uses an attempt, and `null` restores that.
   */
  readonly maxStalls?: number | null | undefined
  /** The topic that receives messages after their last attempt. Default: the topic's name followed by `.dead`. */
  readonly deadLetterTopic?: string | undefined
  /**
   * What happens to the messages after a dead letter, with `order: 'key'` or `'partition'`. `skip` (default): they are
   * delivered. `block`: they wait until the dead letter is redriven or discarded.
   */
  readonly onDeadLetter?: 'skip' | 'block' | undefined
  /**
   * The first delay of an exponential backoff with jitter, in milliseconds. Shorthand for `retryDelayMs`,
   * `retryBackoff: 'exponential'` and `retryJitter: true`. Default 1000.
   */
  readonly backoffMs?: number | undefined
  /** Delay before a failed message is redelivered, in milliseconds. It replaces the default backoff with a fixed delay, unless `retryBackoff` or `retryJitter` has been set. */
  readonly retryDelayMs?: number | undefined
  /** `exponential` doubles the retry delay after each attempt. In a group without a delay, it starts at one second. Default `exponential`, or `fixed` with `retryDelayMs`. */
  readonly retryBackoff?: 'fixed' | 'exponential' | undefined
  /** The maximum retry delay with exponential backoff, in milliseconds. Default: one hour. */
  readonly retryDelayMaxMs?: number | undefined
  /** Shortens each retry delay by a random amount of up to half. Default `true`, or `false` with `retryDelayMs`. */
  readonly retryJitter?: boolean | undefined
  /**
   * The maximum number of deliveries per second from each topic to all members together, including retries. They are
   * spaced evenly, and the number may be a fraction, such as `100 / 60`. 0 removes the group's limit. Default: no limit.
   */
  readonly rateLimit?: number | undefined
  /**
   * With `order: 'fair'`: the maximum number of messages with the same key that all members together handle at once, up
   * to 10,000. 0 removes the group's limit. Default: no limit.
   */
  readonly keyConcurrency?: number | undefined
  /** With `order: 'fair'` or `'key'`: like `rateLimit`, for each key. Messages without a key share one limit. */
  readonly keyRateLimit?: number | undefined
  /**
   * How long a job's result is kept. 1 second to 30 days, in milliseconds. Default: one day. It does not limit a failure
   * whose dead letter exists, or a cancellation whose message exists.
   */
  readonly resultRetentionMs?: number | undefined
  /**
   * How long the dead letter of an expired job is kept, in milliseconds. Brokers keep it for at least ten minutes. Other
   * dead letters are not affected. Default: no limit.
   */
  readonly expiredRetentionMs?: number | undefined
  /**
   * Delivers only the messages whose headers and key match, such as `{ headers: { type: 'order.paid' } }`. The filter
   * of a group cannot change. Default: all messages. A group that starts `from` another inherits its filter, unless this
   * is `null`.
   */
  readonly filter?: MessageFilter | null | undefined
}

/** The options that `subscribe()`, `work()` and `workBatch()` have in common. */
export interface ConsumerOptions extends GroupOptions {
  /** The consumer group to join. Without a group, the consumer receives every message and is deleted when it ends. */
  readonly group?: string | undefined
  /**
   * The start position of a new consumer: `earliest` (default), `latest`, or a time, as a `Date` or in milliseconds
   * since the epoch. Without a group it may also be `{ offset }`, which applies to each partition. With `kafka`, a new
   * group continues at the committed offsets of the Kafka group with its name. With `{ group }`, a new group pauses that
   * group, waits for its running jobs, takes over its unfinished ones, and inherits its settings. The name of a replaced,
   * a forcibly deleted or a Kafka group has no default, and fails with `START_REQUIRED`.
   */
  readonly from?:
    | 'earliest'
    | 'latest'
    | 'kafka'
    | Date
    | number
    | { readonly offset: number }
    | { readonly group: string }
    | undefined
  /**
   * What happens when retention has deleted messages that were not consumed yet. `earliest` (default): the consumer skips
   * to the oldest remaining message and calls `onSkipped`. `none`: the consumer fails with `OFFSET_OUT_OF_RANGE`. Unlike in
   * Kafka, this does not set the start position; `from` does.
   */
  readonly autoOffsetReset?: 'earliest' | 'none' | undefined
  /**
   * `false` turns prefetching off, so that messages are fetched only for a free handler or for the next iteration of a
   * loop. Default `true`.
   */
  readonly prefetch?: boolean | undefined
  /** The name that the status of this worker's jobs shows, up to 64 characters. Default: the host name and process id. */
  readonly workerName?: string | undefined
  /** Called when retention deleted messages before they were handled. Default in a group: logs to standard error. */
  readonly onSkipped?: ((partition: string, count: number) => void) | undefined
}

/** The options of `subscribe()`. */
export interface SubscribeOptions extends ConsumerOptions {
  /** When this signal aborts, the `subscribe()` loop ends after its current message. */
  readonly signal?: AbortSignal | undefined
  /**
   * `false` ends the loop when all messages have been consumed. A `Date` makes the loop wait for new messages until that
   * time, and then end in the same way. By default the loop waits for new messages forever.
   */
  readonly follow?: boolean | Date | undefined
  /**
   * A fixed number of messages to prefetch, 1 to 10,000. Default 2000. In a group, the default is up to 200, depending on
   * the loop's speed, or none with `maxDeliveries: 1`.
   */
  readonly aheadMax?: number | undefined
  /** Called when an acknowledgement or nack failed, so that messages may be redelivered. */
  readonly onLost?: ((error: SluiceError) => void) | undefined
}

/** The options of `work()`. */
export interface WorkOptions extends ConsumerOptions {
  /** The consumer group to join. Default `workers`. */
  readonly group?: string | undefined
  /**
   * Stores the handler's return value, as JSON of up to 64 KiB, for `job.result()`. A batch handler returns an array with one
   * result per message. Default `false`, or `true` on a typed topic with a `result` schema.
   */
  readonly results?: boolean | undefined
  /** The number of handler calls that may run concurrently. Default 1. */
  readonly concurrency?: number | undefined
  /**
   * The maximum number of messages per second that the group's workers start from all these topics together, including
   * retries. Unlike `rateLimit`, it keeps the topics' weights and full batches, and every worker has to pass it. Default: no limit.
   */
  readonly sharedRateLimit?: number | undefined
  /**
   * The maximum number of messages to prefetch, 1 to 10,000. A worker prefetches only while its handlers are fast:
   * first one message or batch per handler, and more while they wait for a backlog. By default, that growth ends at 1000.
   */
  readonly aheadMax?: number | undefined
  /**
   * Fails an attempt whose handler runs longer than this, in milliseconds. `message.signal` aborts and the next message
   * starts, even for the same key, so the handler should stop on that signal. Default: no timeout.
   */
  readonly handlerTimeoutMs?: number | undefined
  /**
   * When this signal aborts, the worker stops. The promise of `work()` resolves when the running handlers have
   * finished.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * Called for every message whose handler failed, or whose result or progress cannot be stored, and without a message
   * when an acknowledgement or nack failed, or while the worker waits for its cluster at startup. Default: logs to standard error.
   */
  readonly onError?: ((error: unknown, message?: Message) => void) | undefined
  /** With several topics: a topic gets a free handler only if no topic with a higher weight has a message. Default `false`. */
  readonly strict?: boolean | undefined
}

/** The options of `work()` for a handler whose database writes are applied exactly once. */
export interface InboxOptions extends WorkOptions {
  /**
   * A connection pool of node-postgres, postgres.js, Kysely, Knex, Drizzle or Prisma. The handler's second argument is a
   * transaction of that library, which is committed when the handler returns, and rolled back when it throws.
   */
  readonly database: object
}

/** The options of `workBatch()`. */
export interface BatchOptions extends WorkOptions {
  /**
   * The maximum number of messages in a batch, 1 to 10,000. A worker does not wait for a batch to fill. Default 100.
   */
  readonly batchSize?: number | undefined
}

/** The options of `close()`. */
export interface CloseOptions {
  /**
   * How long to wait for running handlers and loop bodies, in milliseconds. After that, `message.signal` aborts, and
   * the messages that are not released within a second are nacked, or use a stall if the group's `maxStalls` leaves them one.
   * Without a timeout nothing is aborted: `close()` waits indefinitely for handlers, and 4 seconds for loop bodies.
   */
  readonly timeoutMs?: number | undefined
}

export const DEFAULT_GROUP = 'workers'
/** The maximum number of messages that one request may publish, fetch, ack, nack or release. */
export const MESSAGES_MAX = 10_000
