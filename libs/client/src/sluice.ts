/// <reference lib="esnext.disposable" preserve="true" />
import { parseAddresses } from './requests/cluster-address.js'
import type { BrokerDescription, PartitionOffsets, TopicDescription } from './requests/cluster-info.js'
import { ClusterRequests, DEFAULT_TIMEOUT_MS } from './requests/cluster-requests.js'
import { ClusterAdmin } from './cluster-admin.js'
import type { Worker } from './consume/concurrency.js'
import type { Message } from './consume/message.js'
import { OpenConsumers } from './consume/open-consumers.js'
import { closeTimeoutOf } from './consume/option-checks.js'
import type {
  BatchOptions,
  CloseOptions,
  InboxOptions,
  SubscribeOptions,
  WorkOptions,
} from './consume/options.js'
import { subscribe } from './consume/subscription.js'
import {
  type BatchHandler,
  type Handler,
  type InboxBatchHandler,
  type InboxHandler,
  optionsAndHandler,
  type SqlTransaction,
  work,
  type WorkArguments,
  workBatch,
} from './consume/worker.js'
import type { WeightedTopics } from './consume/pool/worker-pool.js'
import type { Outbox, OutboxOptions } from './database/outbox.js'
import { OutboxClient } from './database/outbox-client.js'
import { guardMethods } from './database/transaction-guard.js'
import type { BulkCancelOptions, BulkRetryOptions, CancelledJobs, RetriedJobs } from './jobs/bulk-options.js'
import { rejectExtraOptions } from './extra-options.js'
import type { Job } from './jobs/job.js'
import type {
  JobCounts,
  JobOptions,
  JobQuery,
  PriorityCountOptions,
  PriorityCounts,
} from './jobs/job-options.js'
import { JobClient } from './jobs/job-client.js'
import type { JobReference } from './jobs/job-reference.js'
import type { JobStatus } from './jobs/job-status.js'
import { EditQueue } from './publish/edit-queue.js'
import type { Delayed, OutboxReceipt, Published, PublishResult } from './publish/outgoing-message.js'
import type { Messages } from './publish/publish-all.js'
import type {
  DelayOptions,
  InTransaction,
  PublishOptions,
  TransactionOptions,
  WithDelay,
  WithJobIds,
} from './publish/publish-options.js'
import { PublishRouter } from './publish-router.js'
import { Publisher } from './publish/publisher.js'
import {
  removeScheduled,
  runSchedule,
  type Schedule,
  type ScheduleRun,
  setSchedule,
  switchSchedule,
} from './publish/schedules.js'
import { listSchedules, type ScheduleInfo, type ScheduleListOptions } from './publish/schedule-list.js'
import type { ScheduleOptions } from './publish/schedule-options.js'
import type { Queue } from './queue/queue.js'
import { queueHandle } from './queue/queue-handle.js'
import { clientClosed } from './sluice-error.js'
import { checkSluiceOptions, type SluiceOptions } from './sluice-options.js'
import type { StandardSchema } from './standard-schema.js'
import type { AlterTopicOptions, TopicChange, TopicOptions } from './topic-options.js'
import { schemaCodec, withTombstones } from './topic-codec.js'
import { type KeyBacklogOptions, type KeyBacklogs, listKeyBacklogs } from './requests/key-backlogs.js'
import {
  checkTypedTopicOptions,
  type ResultSchemaOptions,
  type Topic,
  typedTopic,
  type TypedTopicOptions,
} from './topic.js'

/**
 * The Sluice client. It publishes and consumes messages.
 *
 * ```ts
 * const sluice = new Sluice('http://127.0.0.1:8080')
 * await sluice.publish('orders', { id: 7 }, { key: 'customer-7' })
 * for await (const message of sluice.subscribe('orders')) console.log(message.json())
 * ```
 */
export class Sluice {
  readonly #timeoutMs: number
  readonly #requests: ClusterRequests
  readonly #edits: EditQueue
  readonly #publisher: Publisher
  readonly #consumers: OpenConsumers
  readonly #jobs: JobClient
  readonly #outboxes: OutboxClient
  readonly #router: PublishRouter
  readonly #admin: ClusterAdmin

  static {
    rejectExtraOptions(this.prototype, {
      runSchedule: 2,
      pauseSchedule: 2,
      resumeSchedule: 2,
      unschedule: 2,
    })
    guardMethods(this.prototype, {
      publish: { data: 1, joins: 2 },
      publishAll: { data: 1, joins: 2 },
      cancel: { joins: 2 },
      schedule: { data: 3 },
      request: { data: 2 },
      outbox: { pool: 0, throws: true },
      subscribe: { throws: true },
      declareTopicPurpose: { throws: true },
      work: { data: 0, pool: 'database', throws: true },
      workBatch: { data: 0, pool: 'database', throws: true },
      job: { data: 0, throws: true },
      queue: { data: 0, throws: true },
      jobs: { data: 0, throws: true },
      countJobs: { data: 0 },
      cancelJobs: { data: 0 },
      retryJobs: { data: 0 },
      topic: { data: 1, throws: true },
    })
  }

  /**
   * Creates a client, which connects on first use.
   * @param addresses the URL of a load balancer, or several URLs for failover
   * @throws TypeError, RangeError for an invalid address or option value
   */
  constructor(addresses: string | URL | readonly (string | URL)[], options: SluiceOptions = {}) {
    const checked = checkSluiceOptions(options)
    const { key, timeoutMs = DEFAULT_TIMEOUT_MS } = checked
    this.#timeoutMs = timeoutMs
    const fixedKey = typeof key === 'function' ? undefined : key
    this.#requests = new ClusterRequests(parseAddresses(addresses, fixedKey), checked)
    this.#jobs = new JobClient(this.#requests, timeoutMs)
    this.#edits = new EditQueue(timeoutMs)
    this.#consumers = new OpenConsumers(this.#requests, timeoutMs, checked)
    this.#outboxes = new OutboxClient(this.#requests, checked)
    this.#publisher = new Publisher({
      options: checked,
      timeoutMs,
      requests: this.#requests,
      edits: this.#edits,
      consumers: this.#consumers,
    })
    this.#router = new PublishRouter({
      publisher: this.#publisher,
      outboxes: this.#outboxes,
      requests: this.#requests,
      edits: this.#edits,
    })
    this.#admin = new ClusterAdmin(this.#requests, timeoutMs)
  }

  /** Inserts a message with a dedup key into the outbox table, and returns a receipt for `job()`. */
  publish(
    topic: string,
    value: unknown,
    options: TransactionOptions & { readonly dedupKey: string },
  ): Promise<OutboxReceipt>
  /**
   * Inserts a message into the outbox table, so that it is published exactly once if the transaction commits, and never
   * otherwise. It does not contact the cluster; a relay does, see `outbox()`.
   *
   * @returns a receipt for `job()`. It is also `void`, so that code which expects no result still compiles.
   * @throws SluiceError NOT_IN_TRANSACTION, SCHEMA_MISSING or INVALID_MESSAGE; or the error of the database library
   */
  // oxlint-disable-next-line typescript/no-invalid-void-type -- released programs use it as Promise<void>
  publish(topic: string, value: unknown, options: TransactionOptions): Promise<OutboxReceipt & void>
  /**
   * Publishes a message that is appended to the topic when it is due, and never earlier.
   *
   * @returns the due time, once the waiting message is durable
   */
  publish(topic: string, value: unknown, options: WithDelay): Promise<Delayed>
  /**
   * Publishes a message, and creates the topic if it does not exist. Concurrent publishes are batched, and keep their
   * order within each partition.
   *
   * @param value a string or bytes, which are sent unchanged, or any other value, which is sent as JSON. A value that
   * JSON cannot represent is rejected.
   * @returns the partition and offset, once the message is durable as `acks` requires
   * @throws SluiceError whose `outcome` says whether the message may have been stored anyway
   */
  publish(topic: string, value: unknown, options?: PublishOptions): Promise<Published>
  publish(topic: string, value: unknown, options?: DelayOptions): Promise<PublishResult>
  publish(topic: string, value: unknown, options: DelayOptions | TransactionOptions = {}): Promise<unknown> {
    return this.#router.publish(topic, value, options)
  }

  /**
   * Inserts a cancellation into the outbox table. If the transaction commits, a relay applies it in order with the topic's
   * other outbox messages.
   *
   * @throws as for `publish` with a transaction
   */
  cancel(topic: string, scheduleId: string, options: InTransaction): Promise<void>
  /**
   * Cancels the delayed message that has this name (`scheduleId`).
   *
   * @returns true if the message will never be delivered; false if none was waiting, for example because it was already due
   * @throws SluiceError
   */
  cancel(topic: string, scheduleId: string): Promise<boolean>
  cancel(topic: string, scheduleId: string, options?: InTransaction): Promise<unknown> {
    return this.#router.cancel(topic, scheduleId, options)
  }

  /**
   * Publishes a value at every tick of a cron expression or an interval. The cluster keeps the schedule, and
   * replaces the one with the same id. Every instance of a service can call this at startup: an unchanged schedule neither
   * skips nor repeats a tick, and keeps its count and its pause.
   * Concurrent calls are queued, and those with the same id take effect in call order.
   * To change one field and keep the others, pass an entry of `schedules()` as the options.
   *
   * @throws SluiceError INVALID_REQUEST for an invalid cron expression or time zone
   */
  schedule(topic: string, id: string, options: ScheduleOptions, value?: unknown): Promise<Schedule> {
    return setSchedule(this.#requests, { topic, id }, { options, value }, this.#edits)
  }

  /** Lists the keys for which a group has the most waiting messages. @throws SluiceError TOPIC_NOT_FOUND, GROUP_NOT_FOUND */
  keyBacklogs(topic: string, options: KeyBacklogOptions = {}): Promise<KeyBacklogs> {
    return listKeyBacklogs((path) => this.request('GET', path), topic, options)
  }

  /**
   * Publishes a schedule's message now, exactly once even if the request is retried. The next tick does not change.
   *
   * @throws SluiceError TOPIC_NOT_FOUND, SCHEDULE_NOT_FOUND
   */
  runSchedule(topic: string, id: string): Promise<ScheduleRun> {
    return runSchedule(this.#requests, { topic, id }, this.#edits)
  }

  /** Stops a schedule's ticks until it is resumed. @throws SluiceError TOPIC_NOT_FOUND, SCHEDULE_NOT_FOUND */
  pauseSchedule(topic: string, id: string): Promise<Schedule> {
    return switchSchedule(this.#requests, 'pause', { topic, id }, this.#edits)
  }

  /** Continues a paused schedule with its next regular tick. @throws SluiceError TOPIC_NOT_FOUND, SCHEDULE_NOT_FOUND */
  resumeSchedule(topic: string, id: string): Promise<Schedule> {
    return switchSchedule(this.#requests, 'resume', { topic, id }, this.#edits)
  }

  /** This form can be passed as a callback, such as that of `map`. */
  schedules(topic: string): Promise<ScheduleInfo[]>
  /** Lists a topic's schedules with their values, keys and headers, ordered by id. @throws SluiceError TOPIC_NOT_FOUND */
  // oxlint-disable-next-line typescript/unified-signatures -- a callback's argument must not be checked as options
  schedules(topic: string, options?: ScheduleListOptions): Promise<ScheduleInfo[]>
  schedules(topic: string, options: ScheduleListOptions = {}): Promise<ScheduleInfo[]> {
    return listSchedules((path) => this.request('GET', path), topic, options)
  }

  /**
   * Deletes a schedule.
   * @returns false if the topic has no schedule with this id
   */
  unschedule(topic: string, id: string): Promise<boolean> {
    return removeScheduled(this.#requests, 'schedules', { topic, id }, this.#edits)
  }

  /**
   * Returns a relay for the outbox table in an application's database. Call `start()` on it.
   *
   * @param pool a connection pool of node-postgres, postgres.js, Kysely, Knex, Drizzle or Prisma
   * @throws TypeError if `pool` is not one
   */
  outbox(pool: object, options: OutboxOptions = {}): Outbox {
    if (this.#consumers.isClosing) throw clientClosed()
    return this.#outboxes.createRelay(pool, options)
  }

  /** Publishes an iterable with backpressure, and returns the id of each message's job, for `job({ topic, id })`. */
  publishAll(topic: string, messages: Messages, options: WithJobIds): Promise<string[]>
  /**
   * Publishes an iterable of any length, with backpressure. With a transaction, the messages are inserted into the outbox
   * table instead, and a failure leaves none of them there.
   *
   * @returns the number of messages that were published
   * @throws SluiceError for the first message that failed. The source is not read further, but without a transaction, later
   * messages may have been stored.
   */
  publishAll(topic: string, messages: Messages, options?: InTransaction): Promise<number>
  publishAll(
    topic: string,
    messages: Messages,
    options?: InTransaction | WithJobIds,
  ): Promise<number | string[]> {
    return this.#router.publishAll(topic, messages, options)
  }

  /**
   * Returns an async iterator over the messages of a topic, in order within each partition. With a `group`, each
   * message goes to one member, and is redelivered if that member fails. Without a group, the loop receives every
   * message, starting at `from`.
   *
   * @throws TypeError, RangeError immediately for an invalid option. The loop throws a `SluiceError`, such as
   * `TOPIC_NOT_FOUND`.
   */
  subscribe(topic: string, options: SubscribeOptions = {}): AsyncGenerator<Message, void, undefined> {
    return subscribe(this.#openConsumers(), topic, options)
  }

  /**
   * Starts a worker that calls its handler in a database transaction. What the handler writes through that transaction is
   * applied exactly once, however often the message is delivered.
   *
   * @returns a promise as for a worker without a database. It rejects with SCHEMA_MISSING if the inbox table is missing.
   */
  work<Transaction = SqlTransaction>(
    topic: string | WeightedTopics,
    options: InboxOptions,
    handler: InboxHandler<Transaction>,
  ): Worker
  /**
   * Starts a worker that calls a handler for every message. If the handler throws, the message is redelivered to any
   * worker of the group, and is moved to the dead-letter topic after its last attempt.
   *
   * @param topic a topic, or several that share the worker's handlers by weight, such as `{ urgent: 8, mail: 1 }`
   * @returns a promise that resolves when `signal` or `close` has stopped the worker and its handlers have finished. It
   * rejects with a `SluiceError` when fetching fails permanently. Its `setConcurrency()` changes the running worker, and its `close()` stops it.
   * @throws TypeError, RangeError immediately for an invalid option
   */
  work(topic: string | WeightedTopics, ...given: WorkArguments<WorkOptions, Handler>): Worker
  work(topic: string | WeightedTopics, ...given: WorkArguments<WorkOptions, InboxHandler<never>>): Worker {
    return work(this.#openConsumers(), topic, ...optionsAndHandler(given))
  }

  /** Starts a worker that applies each batch exactly once, in one database transaction. */
  workBatch<Transaction = SqlTransaction>(
    topic: string | WeightedTopics,
    options: BatchOptions & InboxOptions,
    handler: InboxBatchHandler<Transaction>,
  ): Worker
  /**
   * Starts a worker that calls a handler with batches of up to `batchSize` messages. The handler may return a result
   * for each message. Retries and shutdown are the same as for `work`.
   */
  workBatch(topic: string | WeightedTopics, ...given: WorkArguments<BatchOptions, BatchHandler>): Worker
  workBatch(
    topic: string | WeightedTopics,
    ...given: WorkArguments<BatchOptions, InboxBatchHandler<never>>
  ): Worker {
    return workBatch(this.#openConsumers(), topic, ...optionsAndHandler(given))
  }

  /**
   * Returns a handle that reads and changes one job. It does not contact the cluster. For a received message, the group defaults to `message.group`.
   * @throws SluiceError INVALID_REQUEST for a malformed id
   */
  job<Result = unknown>(reference: JobReference, options: JobOptions = {}): Job<Result> {
    return this.#jobs.job(reference, options) as Job<Result>
  }

  /**
   * Returns a handle that creates, pauses and lists a queue, and changes many of its jobs at once. It does not contact the cluster.
   *
   * @param topic a topic, or several with their weights, as for `work`
   * @throws TypeError, RangeError for an invalid topic or option
   */
  queue(topic: string | WeightedTopics, options: JobOptions = {}): Queue {
    const parts = { requests: this.#requests, timeoutMs: this.#timeoutMs, jobs: this.#jobs }
    return queueHandle(parts, topic, options)
  }

  /** Shorthand for `queue(topic, { group }).jobs(options)`. */
  jobs(topic: string | WeightedTopics, options: JobQuery = {}): AsyncGenerator<JobStatus, void, undefined> {
    return this.#jobs.list(topic, options)
  }

  /** Shorthand for `queue(topic, { group }).countJobs({ priorities })`. */
  countJobs(topic: string | WeightedTopics, options: PriorityCountOptions): Promise<PriorityCounts>
  /** Shorthand for `queue(topic, { group }).countJobs()`. */
  countJobs(topic: string | WeightedTopics, options?: JobOptions): Promise<JobCounts>
  countJobs(topic: string | WeightedTopics, options: JobOptions = {}): Promise<JobCounts> {
    return this.#jobs.count(topic, options)
  }

  /** Shorthand for `queue(topic, { group }).cancelJobs(options)`. */
  cancelJobs(topic: string | WeightedTopics, options: BulkCancelOptions): Promise<CancelledJobs> {
    return this.#jobs.cancelMany(topic, options)
  }

  /** Shorthand for `queue(topic, { group }).retryJobs(options)`. */
  retryJobs(topic: string | WeightedTopics, options: BulkRetryOptions): Promise<RetriedJobs> {
    return this.#jobs.retryMany(topic, options)
  }

  /** Returns a typed view of a topic whose workers store results that match a second schema. */
  topic<Input, Output, Returned, Result>(
    name: string,
    schema: StandardSchema<Input, Output>,
    options: ResultSchemaOptions<Returned, Result> & { readonly tombstones?: false },
  ): Topic<Input, Output, Returned, Result>
  /**
   * Returns a typed view of a topic whose values match a schema or, with `tombstones: true`, are `null` for a deleted key.
   * @throws TypeError for an invalid option
   */
  topic<Input, Output = Input, Returned = unknown, Result = Returned>(
    name: string,
    schema: StandardSchema<Input, Output>,
    options: TypedTopicOptions & Partial<ResultSchemaOptions<Returned, Result>>,
  ): Topic<Input | null, Output | null, Returned, Result>
  /** Returns a typed view of a topic, which validates values against a schema when they are published and consumed. */
  topic<Input, Output = Input>(name: string, schema: StandardSchema<Input, Output>): Topic<Input, Output>
  topic(
    name: string,
    schema: StandardSchema,
    options: Partial<TypedTopicOptions & ResultSchemaOptions> = {},
  ): Topic<unknown> {
    checkTypedTopicOptions(options)
    const codec = schemaCodec(name, schema)
    return typedTopic(this, name, options.tombstones === true ? withTombstones(name, codec) : codec, {
      jobs: this.#jobs,
      result: options.result ?? undefined,
    })
  }

  /**
   * Creates a topic. An existing one gets the options that were never set, unless they would shorten the retention of its
   * stored messages.
   * @returns `false` if the topic already exists
   * @throws SluiceError PARTITION_LIMIT if a worker or a publish has created the topic, and it can no longer get `partitions`
   */
  createTopic(name: string, options: TopicOptions | TopicChange = {}): Promise<boolean> {
    return this.#admin.createTopic(name, options)
  }

  /**
   * Declares the `purpose` that a topic records if this client creates it, whether explicitly or by publishing, scheduling or
   * consuming. A library recognises its own topics by it. A queue
   * with several topics records a purpose only if they all have the same one.
   * @param purpose 1 to 32 lowercase letters, digits or hyphens
   * @param onRequest called at the end of each request that names the purpose, after which the topic may be a new one
   * @returns a function that withdraws the declaration
   */
  declareTopicPurpose(name: string, purpose: string, onRequest?: () => void): () => void {
    return this.#requests.purposes.declare(name, purpose, onRequest)
  }

  /**
   * Changes the settings of a topic. After a change of `replicationFactor`, the cluster adds or removes replicas in the
   * background, until `describeTopic` reports `isReplicationSettled`.
   * @throws SluiceError TOPIC_NOT_FOUND; PARTITION_LIMIT if the change needs `force`; NOT_ENOUGH_BROKERS if there are still too few brokers after `timeoutMs`
   */
  alterTopic(name: string, change: TopicChange & AlterTopicOptions): Promise<void> {
    return this.#admin.alterTopic(name, change)
  }

  /**
   * Returns the partitions and main settings of a topic.
   * @throws SluiceError TOPIC_NOT_FOUND
   */
  describeTopic(name: string): Promise<TopicDescription> {
    return this.#admin.describeTopic(name)
  }

  /**
   * Returns the start and end offset of each partition of a topic.
   * @throws SluiceError TOPIC_NOT_FOUND, or NO_QUORUM if a partition still has no leader after `timeoutMs`
   */
  listOffsets(topic: string): Promise<readonly PartitionOffsets[]> {
    return this.#admin.listOffsets(topic)
  }

  /** Returns the brokers of the cluster, including those that are down. */
  listBrokers(): Promise<readonly BrokerDescription[]> {
    return this.#admin.listBrokers()
  }

  /**
   * Registers a producer, and creates the topic if it does not exist.
   * @returns the producer's id, for the `producers` option of the constructor
   */
  createProducer(topic: string): Promise<number> {
    return this.#admin.createProducer(topic)
  }

  /**
   * Sends any request of the HTTP API, such as `request('GET', '/brokers')`. Except for GET, a request that may have
   * taken effect is not retried.
   * @returns the JSON body of the response
   * @throws SluiceError
   */
  request(
    method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE',
    path: string,
    body?: object,
  ): Promise<Readonly<Record<string, unknown>>> {
    return this.#admin.request(method, path, body)
  }

  /**
   * Checks whether the cluster can store messages. It takes at most three seconds, and waits for a leader election
   * within that time. If the current address is slow or not ready, the client fails over to an address that is ready.
   * @returns false if the cluster has no quorum, or if no address responds
   */
  isReady(): Promise<boolean> {
    return this.#requests.isReady()
  }

  /** Resolves when every earlier `publish` has succeeded or failed. */
  async flush(): Promise<void> {
    await this.#publisher.flush()
  }

  /**
   * Shuts down gracefully: stops fetching, releases prefetched messages, waits for running handlers and loop bodies,
   * which may still publish, stops outbox relays, and flushes the publish queue. A handler must not await `close()` without a `timeoutMs`,
   * because it would wait for itself. `onCompleted` and `onFailed` may await it.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const timeoutMs = closeTimeoutOf(options)
    this.#requests.startup.close()
    await this.#consumers.close(timeoutMs)
    this.#jobs.close(clientClosed())
    await this.#outboxes.stopRelays()
    await this.#publisher.close()
    await this.#edits.flush()
    this.#requests.close()
  }

  /** Calls `close()` at the end of the scope of an `await using` declaration. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #openConsumers(): OpenConsumers {
    if (this.#consumers.isClosing) throw clientClosed()
    return this.#consumers
  }
}
