import type { SluiceError } from '../sluice-error.js'
import type { Message } from './message.js'

/** The settings of a group. A member that leaves one out uses the group's value; the defaults apply to a new group. */
export interface GroupOptions {
  /**
   * `any` (default): a redelivered message comes after later ones. `key`: the messages of a key are handled one at a time, in
   * order. `partition`: each partition belongs to one member, which handles its messages in order. `time`: the messages of all
   * partitions are delivered in timestamp order, each after `windowMs`.
   */
  readonly order?: 'any' | 'key' | 'partition' | 'time' | undefined
  /** With `order: 'time'`: how long messages are held for earlier ones, 1 to 60,000 milliseconds. Default 1000. */
  readonly windowMs?: number | undefined
  /**
   * How long the messages of a member that has died wait before they are redelivered, 1 second to 24 hours, in milliseconds.
   * The library extends leases while the member runs. Default 30,000.
   */
  readonly leaseMs?: number | undefined
  /** Attempts before a message goes to the dead-letter topic, 1 to 1000. Default 5. */
  readonly deliveriesMax?: number | undefined
  /** Default: the name of the topic, and `.dead`. */
  readonly deadLetterTopic?: string | undefined
  /**
   * With `order: 'key'` or `'partition'`. `skip` (default): later messages continue past a dead letter. `block`: they wait until
   * it is redriven or discarded.
   */
  readonly onDeadLetter?: 'skip' | 'block' | undefined
  /**
   * Exponential backoff with jitter, starting at this delay in milliseconds. Short for `retryDelayMs`,
   * `retryBackoff: 'exponential'` and `retryJitter: true`.
   */
  readonly backoffMs?: number | undefined
  /** Delay before a failed message is redelivered, in milliseconds. Default 0. */
  readonly retryDelayMs?: number | undefined
  /** `exponential` doubles the delay after each attempt. Default `fixed`. */
  readonly retryBackoff?: 'fixed' | 'exponential' | undefined
  /** The limit of an exponential delay, in milliseconds. Default: one hour. */
  readonly retryDelayMaxMs?: number | undefined
  /** Shortens each delay by a random part of up to half. */
  readonly retryJitter?: boolean | undefined
}

export interface ConsumerOptions extends GroupOptions {
  /** Name of the group that shares the messages. Without it the consumer reads alone, and is removed when it ends. */
  readonly group?: string | undefined
  /**
   * Where a new consumer starts: `earliest` (default), `latest`, or the first message at a date or at milliseconds since the
   * epoch. Without a group it may also be an offset, which applies to each partition.
   */
  readonly from?: 'earliest' | 'latest' | Date | number | { readonly offset: number } | undefined
  /** Called when retention deleted messages before they were handled. Default in a group: a line on standard error. */
  readonly onSkipped?: ((partition: string, count: number) => void) | undefined
}

export interface SubscribeOptions extends ConsumerOptions {
  /** Ends the loop after its current message. */
  readonly signal?: AbortSignal | undefined
  /** `false` ends the loop when everything has been read. By default it waits for new messages. */
  readonly follow?: boolean | undefined
  /** Messages to prefetch, 1 to 10,000. Default 2000; in a group 200, or none with `deliveriesMax: 1`. */
  readonly aheadMax?: number | undefined
  /** Called when an acknowledgement or nack failed, so that messages may be redelivered. */
  readonly onLost?: ((error: SluiceError) => void) | undefined
}

export interface WorkOptions extends ConsumerOptions {
  /** Name of the group that shares the messages. Default `workers`. */
  readonly group?: string | undefined
  /** Handlers that run at the same time. Default 1. */
  readonly concurrency?: number | undefined
  /**
   * Fails an attempt that runs for longer, in milliseconds. `message.signal` aborts and the next handler starts, also for the same
   * key, so the handler should stop at that signal. Default: no limit.
   */
  readonly handlerTimeoutMs?: number | undefined
  /** Stops the worker, which resolves when its running handlers have finished. */
  readonly signal?: AbortSignal | undefined
  /**
   * Called for every message whose handler failed, and without a message when an acknowledgement or nack failed. Default: a line
   * on standard error.
   */
  readonly onError?: ((error: unknown, message?: Message) => void) | undefined
}

export interface BatchOptions extends WorkOptions {
  /** The most messages in one batch, 1 to 10,000. A worker does not wait for a batch to fill. Default 100. */
  readonly batchSize?: number | undefined
}

export interface CloseOptions {
  /**
   * How long running handlers and loop bodies may take, in milliseconds. Then their messages are nacked and `message.signal`
   * aborts. Without it nothing is aborted: `close()` waits for handlers without a limit, and for loop bodies for 4 seconds.
   */
  readonly timeoutMs?: number | undefined
}

/** The most messages that one request may fetch or settle. */
export const MESSAGES_MAX = 10_000
