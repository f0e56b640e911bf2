import type { PerJobOptions } from '../publish/job-options.js'

/** The options of `message.ack()`. */
export interface AckOptions<Result = unknown> {
  /** The job's result for `job.result()`, as JSON of up to 64 KiB. Requires a group. */
  readonly result?: Result
  /**
   * Discards the job as it completes, so that it is `unknown` at once. Its result is not stored, but `job.result()` still
   * receives it for up to a minute. Requires a group.
   */
  readonly discard?: boolean | undefined
}

/** The options of `message.nack()`. */
export interface NackOptions {
  /** Delay before the message is redelivered, up to 24 hours, in milliseconds. Default: the group's retry delay. */
  readonly delayMs?: number | undefined
  /** The value of an HTTP `Retry-After` header: seconds or a date. If present, it takes precedence over `delayMs`. */
  readonly retryAfter?: string | null | undefined
  /**
   * The cause of the failure, which is recorded in the dead letter. An `UnrecoverableError` dead-letters the message at
   * once.
   */
  readonly error?: unknown
}

/** The options of `message.release()`. */
export interface ReleaseOptions {
  /** Delay before the message is redelivered, up to 24 hours, in milliseconds. Default: none. */
  readonly delayMs?: number | undefined
  /**
   * The value of an HTTP `Retry-After` header: seconds or a date. If the header is missing, the delay is `delayMs`, or
   * else 30 seconds.
   */
  readonly retryAfter?: string | null | undefined
}

/** The options of `message.extend()`. */
export interface ExtendOptions {
  /**
   * The new duration of the lease from now, up to 24 hours, in milliseconds. Default and minimum: the group's
   * `leaseMs`.
   */
  readonly leaseMs?: number | undefined
}

/** A header of a received message, exactly as it was published. */
export interface MessageHeader {
  /** The name of the header. A Kafka producer can repeat a name. */
  readonly name: string
  /** The value of the header, or `null` if a Kafka producer sent a null value. */
  readonly value: Uint8Array | null
}

/**
 * A received message. Of `ack`, `nack` and `release`, only the first call has an effect. Only the library creates a
 * `Message`, so any release can add members. In a test, use `createTestMessage()` from `sluice/testing`.
 */
export interface Message {
  /** The name of the message's topic. */
  readonly topic: string
  /** The consumer group that has received the message, if any. `sluice.job(message)` refers to this group's job. */
  readonly group?: string | undefined
  /** The name of the message's partition, such as `orders.1`. */
  readonly partition: string
  /** The position of the message in its partition. */
  readonly offset: number
  /** The message's timestamp, in milliseconds since the epoch. */
  readonly timestamp: number
  /** The id for `sluice.job()`. It is the same in every attempt. */
  readonly jobId: string
  /** The job id that `publish()` returned. It differs from `jobId` for a delayed or outbox message. */
  readonly receiptId: string
  /** The message key: a string, or bytes if it is not valid UTF-8. Absent if the message has no key. */
  readonly key?: string | Uint8Array
  /** The `dedupKey` that the message was published with. */
  readonly dedupKey?: string
  /** The headers that the message was published with. */
  readonly headers: Readonly<Record<string, string>>
  /**
   * The headers in order, with their values as bytes. Unlike `headers`, it preserves the binary values, null values and
   * repeated names that Kafka producers can send.
   */
  readonly headerList: readonly MessageHeader[]
  /** True if the value is null rather than empty. `text` and `bytes` are then empty. */
  readonly isTombstone: boolean
  /** The value as a string. Throws a `SluiceError` if the value is not valid UTF-8; use `bytes` for binary values. */
  readonly text: string
  /** The value as bytes. */
  readonly bytes: Uint8Array
  /** The number of this attempt, starting at 1. Always 1 without a group. */
  readonly deliveryCount: number
  /** The job's own limit of attempts, or else its group's. Always 1 without a group. */
  readonly maxDeliveries: number
  /** The `priority` that the job was published with, or 0. Requires a group. */
  readonly priority: number
  /** The job's own priority, retry options and deadline, as options of `publish()`. Needs a cluster of 0.11.0 or later. */
  readonly jobOptions: Omit<PerJobOptions, 'backoffMs'> & { readonly expiresAt?: number }
  /**
   * True if the message is not retried when this attempt fails: it has no attempts left, or a retry would now begin after
   * its deadline. In `onError`, it is also true after an `UnrecoverableError`. Always true without a group.
   */
  readonly isLastAttempt: boolean
  /**
   * True if the previous attempt ended because its lease expired, as when its worker crashed or froze. BullMQ calls such a
   * job stalled.
   */
  readonly previousLeaseExpired: boolean
  /** With `order: 'time'`: true if messages with later timestamps have already been delivered. */
  readonly isLate: boolean
  /**
   * Parses the value as JSON. An integer that a number would round, such as 9007199254740993, becomes a `bigint`. Throws a
   * `SluiceError` if the value is not valid JSON.
   */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller asserts the type
  json<Value = unknown>(): Value
  /**
   * Aborts when the lease is lost, or when `handlerTimeoutMs` or the timeout of `close()` expires. The message is then
   * not acknowledged, whatever the handler returns. It also aborts when the job is cancelled, with a reason whose `code` is
   * `JOB_CANCELLED`.
   */
  readonly signal: AbortSignal
  /**
   * Acknowledges the message, so that it is not redelivered. This happens automatically when a handler returns or a
   * loop continues with the next message. In a loop, call it before `break` or `return`.
   */
  ack(options?: AckOptions): void
  /**
   * Like `ack()`, but waits for the cluster's response. Resolves to true if this ack has completed the job, with its result.
   * After false, only the job's status tells whether it has completed. Requires a group.
   */
  ackAndWait(options?: AckOptions): Promise<boolean>
  /**
   * Reports the job's progress, as JSON of up to 1 KiB. The newest value is sent once a second, and when the attempt ends. An invalid value goes to
   * `onError`, and does not fail the attempt. Requires a group.
   */
  progress(value: unknown): void
  /** Fails this attempt. The message is redelivered, or dead-lettered after its last attempt. Requires a group. */
  nack(options?: NackOptions): void
  /** Returns an unprocessed message to the group without using up an attempt, at once or after a delay. Requires a group. */
  release(options?: ReleaseOptions): void
  /**
   * Extends the lease now. Leases are extended automatically, so await this only before code that blocks the event loop for
   * more than half a lease.
   * @throws SluiceError LEASE_EXPIRED when the lease is already lost, also if another worker has finished the message
   */
  extend(options?: ExtendOptions): Promise<void>
}
