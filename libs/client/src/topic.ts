import { type Result, resultsOf } from './consume/handler/batch-results.js'
import type { Worker } from './consume/concurrency.js'
import { UnrecoverableError } from './consume/handler/failure.js'
import { RESULT_SCHEMA } from './consume/settle/job-values.js'
import type { AckOptions, Message, NackOptions, ReleaseOptions } from './consume/message.js'
import type { BatchOptions, InboxOptions, SubscribeOptions, WorkOptions } from './consume/options.js'
import { ReceivedMessage } from './consume/handler/received-message.js'
import {
  type BatchHandler,
  type Handler,
  type InboxBatchHandler,
  type InboxHandler,
  optionsAndHandler,
  type SqlTransaction,
  type WorkArguments,
} from './consume/worker.js'
import { guardMethods } from './database/transaction-guard.js'
import { parseExactJson } from './exact-json.js'
import type { Job } from './jobs/job.js'
import type { TypedJobData } from './jobs/job-data.js'
import type { JobOptions } from './jobs/job-options.js'
import type { JobClient } from './jobs/job-client.js'
import type { JobKey, JobReceipt } from './jobs/job-reference.js'
import type {
  Delayed,
  OutboxReceipt,
  OutgoingMessage,
  Published,
  PublishResult,
} from './publish/outgoing-message.js'
import { checkOutgoing, type Messages } from './publish/publish-all.js'
import type {
  DelayOptions,
  InTransaction,
  PublishOptions,
  TransactionOptions,
  WithDelay,
  WithJobIds,
} from './publish/publish-options.js'
import type { ScheduleInfo } from './publish/schedule-list.js'
import type { ScheduleOptions } from './publish/schedule-options.js'
import type { Schedule } from './publish/schedules.js'
import { invalidMessage } from './sluice-error.js'
import type { StandardSchema } from './standard-schema.js'
import type { TopicCodec } from './topic-codec.js'
import { checker, oneOf, standardSchema } from './value-checks.js'

/** A message whose value has been validated against the schema of its topic. */
export interface TypedMessage<Value, Returned = unknown> extends Message {
  /** The message's value, parsed as JSON and then validated and transformed by the topic's schema. */
  readonly value: Value
  /** Acknowledges the message, optionally with a result that matches the topic's result schema. */
  ack(options?: AckOptions<Returned>): Settled<Returned>
  /** Fails this attempt. A handler can return this call instead of a result. */
  nack(options?: NackOptions): Settled<Returned>
  /** Returns the message to the group without using up an attempt. A handler can return this call instead of a result. */
  release(options?: ReleaseOptions): Settled<Returned>
}

type Void = ReturnType<Message['ack']>
/** A handler can return it. Unlike `NoResult`, it keeps a message assignable to one with an unknown result. */
type Settled<Value> = (Value & Void) | undefined
/** It is `void` only if the result is optional, so that a handler that never returns a required result does not compile. */
type NoResult<Value> = undefined extends Value ? Void : undefined

/** The options of `sluice.topic()`. */
export interface TypedTopicOptions {
  /**
   * Whether the value `null` stands for a tombstone, which deletes its key in a compacted topic.
   * `publish(null, { key })` then publishes a tombstone, and consumers receive one as a message whose `value` is `null`.
   */
  readonly tombstones: boolean
}

/** The option of `sluice.topic()` for typed job results. */
export interface ResultSchemaOptions<Returned = unknown, JobResult = Returned> {
  /** The schema of what handlers return. Results are validated before they are stored, and again when they are read. */
  readonly result: StandardSchema<Returned, JobResult>
}

/**
 * A handler that has nacked or released its message returns `undefined`. `work` uses this as a constraint: as a return type,
 * it would make TypeScript infer `undefined` instead of `void` for a handler without a return value.
 */
type Eventual<Value> = Value | NoResult<Value> | PromiseLike<Value | NoResult<Value>>
type EventualBatch<Value> = unknown extends Value
  ? unknown
  : Eventual<readonly Eventual<Value | Error | PromiseSettledResult<Value>>[] | Extract<Value, undefined>>

export const checkTypedTopicOptions = checker(
  'topic()',
  {
    tombstones: oneOf(true, false),
    result: standardSchema,
  },
  {},
)

/** The options of `subscribe()` on a typed topic. */
export interface TypedSubscribeOptions extends SubscribeOptions {
  /**
   * Called with a message that does not match the schema, which is then skipped. In a group, it is also
   * dead-lettered, unless the callback acks it. Without this callback, such a message ends the loop with an error.
   */
  readonly onInvalid?: ((message: Message, problem: string) => void) | undefined
}

/** A topic whose values are JSON that matches a schema. `sluice.topic()` returns it. */
export interface Topic<Input, Output = Input, Returned = unknown, JobResult = Returned> {
  /** The name of the topic. */
  readonly name: string
  /** Validates a value, and publishes it as JSON. */
  publish(value: Input, options: TransactionOptions & { readonly dedupKey: string }): Promise<OutboxReceipt>
  // oxlint-disable-next-line typescript/no-invalid-void-type -- released programs use it as Promise<void>
  publish(value: Input, options: TransactionOptions): Promise<OutboxReceipt & void>
  publish(value: Input, options: WithDelay): Promise<Delayed>
  publish(value: Input, options?: PublishOptions): Promise<Published>
  publish(value: Input, options?: DelayOptions): Promise<PublishResult>
  /** Validates a value, and publishes it at every tick of a cron expression or an interval. */
  schedule(id: string, options: ScheduleOptions, value: Input): Promise<Schedule>
  /** Sets an entry of `schedules()` again, with the value that it has. */
  schedule(id: string, listed: ScheduleInfo): Promise<Schedule>
  /** Validates and publishes an iterable of messages, and returns the ids of their jobs. */
  publishAll(messages: Messages<Input>, options: WithJobIds): Promise<string[]>
  /** Validates and publishes an iterable of messages, with backpressure. */
  publishAll(messages: Messages<Input>, options?: InTransaction): Promise<number>
  /** Cancels the delayed message that has this name (`scheduleId`). */
  cancel(scheduleId: string, options: InTransaction): Promise<void>
  cancel(scheduleId: string): Promise<boolean>
  /** Returns a handle for one of the topic's jobs, whose data and result are validated against the topic's schemas. */
  job(reference: JobReceipt | JobKey, options?: JobOptions): Job<JobResult, TypedJobData<Output>>
  /**
   * Returns an async iterator over the topic's messages. Each has a `value`, which is the output of the topic's schema.
   */
  subscribe(options?: TypedSubscribeOptions): AsyncGenerator<TypedMessage<Output, Returned>, void, undefined>
  /**
   * Starts a worker that calls a handler for every message. A message that does not match the topic's schema fails as
   * if its handler had thrown.
   */
  work<Transaction = SqlTransaction, Actual extends Eventual<Returned> = Eventual<Returned>>(
    options: InboxOptions,
    handler: InboxHandler<Transaction, TypedMessage<Output, Returned>, Actual>,
  ): Worker
  work<Actual extends Eventual<Returned>>(
    ...given: WorkArguments<WorkOptions, Handler<TypedMessage<Output, Returned>, Actual>>
  ): Worker
  /**
   * Starts a worker that calls a handler with batches of messages. A message that does not match the topic's schema
   * fails, and is left out of the batch.
   */
  workBatch<Transaction = SqlTransaction, Actual extends EventualBatch<Returned> = EventualBatch<Returned>>(
    options: BatchOptions & InboxOptions,
    handler: InboxBatchHandler<Transaction, TypedMessage<Output, Returned>, Actual>,
  ): Worker
  workBatch<Actual extends EventualBatch<Returned>>(
    ...given: WorkArguments<BatchOptions, BatchHandler<TypedMessage<Output, Returned>, Actual>>
  ): Worker
}

export interface TopicCalls {
  publish(topic: string, value: unknown, options?: DelayOptions): Promise<PublishResult>
  schedule(topic: string, id: string, options: ScheduleOptions, value: unknown): Promise<Schedule>
  publishAll(topic: string, messages: Messages, options?: InTransaction): Promise<number>
  cancel(topic: string, scheduleId: string, options?: InTransaction): Promise<unknown>
  subscribe(topic: string, options?: SubscribeOptions): AsyncGenerator<Message, void, undefined>
  work(topic: string, options: WorkOptions, handler: Handler): Worker
  workBatch(topic: string, options: BatchOptions, handler: BatchHandler): Worker
}

type Decode<Output> = TopicCodec<never, Output>['decode']

export function typedTopic<Input, Output>(
  calls: TopicCalls,
  name: string,
  { encode, decode }: TopicCodec<Input, Output>,
  { jobs, result }: { readonly jobs: JobClient; readonly result: StandardSchema | undefined },
): Topic<Input, Output> {
  const withSchema = <Options extends object>(options: Options): Options => ({
    ...options,
    [RESULT_SCHEMA]: result,
  })
  const withResults = <Options extends WorkOptions>(options: Options): Options =>
    result === undefined ? options : withSchema({ ...options, results: options.results ?? true })
  const topic: Topic<Input, Output> = {
    name,
    // Nothing is awaited before the publish, so that a later call cannot overtake this one.
    publish: (async (value: Input, options?: DelayOptions) =>
      calls.publish(name, encode(value, options?.key), options)) as Topic<Input>['publish'],
    schedule: async (id: string, options: ScheduleOptions, value?: Input) => {
      const isListed = value === undefined && 'listedAs' in options
      if (isListed) checkListedValue(options, encode)
      return calls.schedule(name, id, options, isListed ? undefined : encode(value as Input, options.key))
    },
    publishAll: ((messages: Messages<Input>, options?: InTransaction) =>
      calls.publishAll(name, encodeAll(messages, encode), options)) as Topic<Input>['publishAll'],
    cancel: ((scheduleId: string, options?: InTransaction) =>
      calls.cancel(name, scheduleId, options)) as Topic<Input>['cancel'],
    job: (reference, options = {}) =>
      jobs.job(reference, options, { name, result, decode }) as Job<unknown, TypedJobData<Output>>,
    subscribe: ({ onInvalid, ...options } = {}) =>
      typedMessages(calls.subscribe(name, withSchema(options)), decode, onInvalid),
    work: (...given: WorkArguments<WorkOptions, InboxHandler<never, TypedMessage<Output>>>) => {
      const [options, handler] = optionsAndHandler(given)
      return calls.work(name, withResults(options), (message, ...transaction) =>
        handler(typed(message, decode), ...(transaction as unknown as [never])),
      )
    },
    workBatch: (...given: WorkArguments<BatchOptions, InboxBatchHandler<never, TypedMessage<Output>>>) => {
      const [options, handler] = optionsAndHandler(given)
      return calls.workBatch(name, withResults(options), (messages, ...transaction) =>
        typedResults(messages, decode, (fitting) => handler(fitting, ...(transaction as unknown as [never]))),
      )
    },
  }
  return guardMethods(topic, {
    publish: { data: 0, joins: 1 },
    publishAll: { data: 0, joins: 1 },
    cancel: { joins: 1 },
    schedule: { data: 2 },
    job: { data: 0, throws: true },
    subscribe: { throws: true },
    work: { pool: 'database', throws: true },
    workBatch: { pool: 'database', throws: true },
  })
}

/** A listed value is JSON text. It is stored unchanged, so that its numbers keep their digits. @throws SluiceError INVALID_MESSAGE */
function checkListedValue<Value>(
  { value, key, tombstone }: ScheduleOptions,
  encode: TopicCodec<Value, unknown>['encode'],
): void {
  let parsed = tombstone === true ? null : value
  try {
    if (typeof parsed === 'string') parsed = parseExactJson(parsed)
  } catch {
    throw invalidMessage("the listed schedule's value is not JSON; pass a new value as the last argument")
  }
  encode(parsed as Value, key)
}

async function* encodeAll<Value>(
  messages: Messages<Value>,
  encode: TopicCodec<Value, unknown>['encode'],
): AsyncGenerator<OutgoingMessage, void, undefined> {
  for await (const message of messages)
    yield { ...message, value: encode(checkOutgoing(message).value, message.key) }
}

async function* typedMessages<Output>(
  messages: AsyncIterable<Message>,
  decode: Decode<Output>,
  onInvalid: TypedSubscribeOptions['onInvalid'],
): AsyncGenerator<TypedMessage<Output>, void, undefined> {
  for await (const message of messages) {
    const result = decode(message)
    if ('value' in result) yield Object.assign(message, { value: result.value })
    else if (onInvalid === undefined) throw misfit(message, result.problem)
    else {
      onInvalid(message, result.problem)
      ReceivedMessage.failSkipped(message, new UnrecoverableError(misfit(message, result.problem).message))
    }
  }
}

async function typedResults<Output>(
  messages: readonly Message[],
  decode: Decode<Output>,
  handler: BatchHandler<TypedMessage<Output>>,
): Promise<readonly Result[]> {
  const fitting: TypedMessage<Output>[] = []
  const mismatches = messages.map((message): Result | undefined => {
    try {
      fitting.push(typed(message, decode))
      return undefined
    } catch (reason) {
      return { status: 'rejected', reason }
    }
  })
  const results = fitting.length === 0 ? [] : await resultsOf(handler, fitting)
  let next = 0
  return mismatches.map((failure) => failure ?? results[next++]!)
}

/** @throws SluiceError INVALID_MESSAGE */
function typed<Output>(message: Message, decode: Decode<Output>): TypedMessage<Output> {
  const result = decode(message)
  if ('problem' in result) throw misfit(message, result.problem)
  return Object.assign(message, { value: result.value })
}

function misfit({ offset, partition }: Message, problem: string): Error {
  return invalidMessage(
    `the message at offset ${offset} of ${partition} does not match the topic's schema: ${problem}`,
  )
}
