import { type Handling, Inbox, type StartTimeout } from '../database/inbox.js'
import { SqlSession } from '../database/sql-session.js'
import { SluiceError } from '../sluice-error.js'
import { resultsOf } from './handler/batch-results.js'
import { Concurrency, type Worker } from './concurrency.js'
import type { Consumer } from './consumer.js'
import type { Batch } from './held/held-deliveries.js'
import type { Delivery } from './held/delivery.js'
import { failureOf } from './handler/failure.js'
import { type AroundHandler, handleWithHook } from './handler/handler-hook.js'
import type { Message } from './message.js'
import type { OpenConsumers } from './open-consumers.js'
import { checkBatchOptions, checkWorkOptions, closeTimeoutOf, weightsOf } from './option-checks.js'
import {
  type BatchOptions,
  DEFAULT_GROUP,
  type InboxOptions,
  MESSAGES_MAX,
  type WorkOptions,
} from './options.js'
import { checkStart } from './registration/registration.js'
import { THROTTLE, type Throttle } from './throttle.js'
import { type StartedBatch, type WeightedTopics, WorkerPool } from './pool/worker-pool.js'

/** Processes one message. Returning acknowledges the message, and throwing fails the attempt. */
export type Handler<Received extends Message = Message, Returned = unknown> = (message: Received) => Returned

/** The transaction that a handler receives from a node-postgres pool. Annotate the parameter to use another type. */
export interface SqlTransaction {
  /** Runs a statement in the transaction. */
  query(
    text: string,
    values?: unknown[],
  ): Promise<{ rows: Record<string, unknown>[]; rowCount: number | null }>
}

/** Processes one message in a database transaction. Returning commits it, and throwing rolls it back and fails the attempt. */
export type InboxHandler<
  Transaction = SqlTransaction,
  Received extends Message = Message,
  Returned = unknown,
> = (message: Received, transaction: Transaction) => Returned

/**
 * Processes a batch of messages. Returning acknowledges the batch, and throwing fails it. For a result per message,
 * return an array in message order: of promises, from `Promise.allSettled`, or with an `Error` for each failure.
 */
export type BatchHandler<Received extends Message = Message, Returned = unknown> = (
  messages: Received[],
) => Returned

/** Processes a batch in one database transaction, which is committed only if every message succeeds. */
export type InboxBatchHandler<
  Transaction = SqlTransaction,
  Received extends Message = Message,
  Returned = unknown,
> = (messages: Received[], transaction: Transaction) => Returned

/** The arguments of `work` and `workBatch` after the topic: a handler, or options and a handler. */
export type WorkArguments<Options, Callback> = [handler: Callback] | [options: Options, handler: Callback]

const BATCH_SIZE = 100
/** The number of messages to which a worker's prefetch may grow by default. */
const GROWN_MAX = 1000

/** @throws TypeError when the arguments are neither a handler, nor options and a handler */
export function optionsAndHandler<Options extends WorkOptions, Callback>(
  given: WorkArguments<Options, Callback>,
): [Options, Callback] {
  const [options = {}, handler] = given.length === 1 ? [undefined, given[0]] : given
  if (typeof handler !== 'function')
    throw new TypeError('The last argument must be the handler, as in work(topic, options, handler).')
  return [options as Options, handler]
}

/** @throws TypeError, RangeError for an invalid option */
export function work(
  consumers: OpenConsumers,
  topics: string | WeightedTopics,
  options: WorkOptions | InboxOptions,
  handler: InboxHandler<never>,
): Worker {
  const weights = weightsOf(topics)
  for (const topic of weights.keys()) checkWorkOptions(topic, options)
  if ('database' in options)
    return startWithInbox(consumers, { weights, options, batchSize: 1 }, async ([message], transaction) => [
      { status: 'fulfilled', value: await handler(message!, transaction) },
    ])
  return start(consumers, { weights, options, batchSize: 1 }, async (consumer, [delivery]) => {
    try {
      consumer.jobs.returned(delivery!, await (handler as Handler)(delivery!.message))
      consumer.ack(delivery!)
    } catch (error) {
      fail(consumer, delivery!, error, options)
    }
  })
}

/** @throws TypeError, RangeError for an invalid option */
export function workBatch(
  consumers: OpenConsumers,
  topics: string | WeightedTopics,
  options: BatchOptions | (BatchOptions & InboxOptions),
  handler: InboxBatchHandler<never>,
): Worker {
  const weights = weightsOf(topics)
  for (const topic of weights.keys()) checkBatchOptions(topic, options)
  const batchSize = options.batchSize ?? BATCH_SIZE
  if ('database' in options)
    return startWithInbox(consumers, { weights, options, batchSize }, (messages, transaction) =>
      resultsOf((given) => handler(given, transaction), messages),
    )
  return start(consumers, { weights, options, batchSize }, async (consumer, batch) => {
    const results = await resultsOf<Message>(
      handler as BatchHandler,
      batch.map(({ message }) => message),
    )
    for (const [i, result] of results.entries())
      if (result.status === 'fulfilled') {
        consumer.jobs.returned(batch[i]!, result.value)
        consumer.ack(batch[i]!)
      } else fail(consumer, batch[i]!, result.reason, options)
  })
}

interface Job {
  readonly weights: ReadonlyMap<string, number>
  readonly options: WorkOptions & { readonly [THROTTLE]?: Throttle }
  readonly batchSize: number
  readonly inbox?: Inbox | undefined
}

interface RunningJob extends Job {
  readonly concurrency: Concurrency
}

/**
 * Calls the user's handler for a batch, and acks or nacks each message. It never rejects.
 * @param startTimeout for the inbox, which starts the handler's timeout only once it has a transaction
 */
type Handle = (consumer: Consumer, batch: Batch, startTimeout: StartTimeout) => Promise<void>

function startWithInbox(
  consumers: OpenConsumers,
  job: Job & { readonly options: InboxOptions },
  handle: Handling['handle'],
): Worker {
  const { database, group = DEFAULT_GROUP, onError = printDatabaseError } = job.options
  const hasSharedLimit = typeof job.options.sharedRateLimit === 'number'
  const inbox = new Inbox({ pool: SqlSession.ofPool(database, 'database'), group, onError, hasSharedLimit })
  return start(consumers, { ...job, inbox }, (consumer, batch, startTimeout) =>
    inbox.apply(batch, {
      consumer,
      handle,
      startTimeout,
      fail: (delivery, error) => fail(consumer, delivery, error, job.options),
    }),
  )
}

function start(consumers: OpenConsumers, job: Job, handle: Handle): Worker {
  const options = { ...job.options, group: job.options.group ?? DEFAULT_GROUP }
  checkStart(options)
  const concurrency = new Concurrency(options.concurrency ?? 1, job.inbox?.transactionsMax)
  const { aroundHandler } = consumers
  const hooked = aroundHandler === undefined ? handle : withHook(handle, aroundHandler, job)
  const running = { ...job, options, concurrency }
  return concurrency.attachTo(run(consumers, running, hooked), async (given) =>
    consumers.closeWorker(running, closeTimeoutOf(given)),
  )
}

function withHook(handle: Handle, hook: AroundHandler, { options, inbox }: Job): Handle {
  return (consumer, batch, startTimeout) =>
    handleWithHook(batch, {
      hook,
      handle: (running) => handle(consumer, running, startTimeout),
      // Only a worker with an inbox needs a separate timeout for the hooks. Otherwise the handler's timeout includes them.
      startTimeout: () => (inbox === undefined ? () => undefined : startTimeout(batch)),
      fail: (delivery, error) => fail(consumer, delivery, error, options),
      release: (delivery) => consumer.release(delivery),
      onError: (error) => consumer.report(() => (options.onError ?? printHookError)(error)),
    })
}

async function run(consumers: OpenConsumers, job: RunningJob, handle: Handle): Promise<void> {
  const { options, inbox, concurrency } = job
  const handlerTimeoutMs = options.handlerTimeoutMs ?? undefined
  const opened: Consumer[] = []
  const timers = new Set<NodeJS.Timeout>()
  const startTimeout = (consumer: Consumer, batch: Batch, onTimeout?: () => void): (() => void) => {
    if (handlerTimeoutMs === undefined) return () => undefined
    const timer = setTimeout(() => {
      timers.delete(timer)
      failTimedOut(consumer, batch, options)
      onTimeout?.()
    }, handlerTimeoutMs)
    timers.add(timer)
    return () => {
      clearTimeout(timer)
      timers.delete(timer)
    }
  }
  concurrency.watch(() => {
    inbox?.releaseBeyond(concurrency.limit)
    for (const consumer of opened) consumer.intake.resize()
  })
  try {
    if (inbox !== undefined) await inbox.open()
    const take = await open(consumers, job, opened)
    if (inbox !== undefined) await inbox.admit(opened)
    for (let started = await take(); started !== undefined; started = await take()) {
      const { consumer, batch } = started
      const stopTimeout = inbox === undefined ? startTimeout(consumer, batch) : undefined
      void handle(consumer, batch, startTimeout.bind(undefined, consumer)).then(() => {
        stopTimeout?.()
        consumer.finish(batch)
      })
    }
  } finally {
    concurrency.watch(undefined)
    await Promise.all(opened.map((consumer) => consumer.close()))
    for (const timer of timers) clearTimeout(timer)
    if (inbox !== undefined) await inbox.close()
  }
  for (const consumer of opened) consumer.throwIfFailed()
}

/**
 * Opens a consumer for each topic of a worker, and adds it to `opened`.
 * @returns a function that waits for the next batch, and returns undefined when the worker has ended
 */
async function open(
  consumers: OpenConsumers,
  job: RunningJob,
  opened: Consumer[],
): Promise<() => Promise<StartedBatch | undefined>> {
  const { weights, options, batchSize, concurrency } = job
  const grownMax = options.aheadMax ?? GROWN_MAX
  const perSecond = options.sharedRateLimit ?? undefined
  const isLimited = perSecond !== undefined
  const pool =
    weights.size > 1 || isLimited ? new WorkerPool(concurrency, options.strict === true) : undefined
  const capacity = {
    get concurrency() {
      return concurrency.limit
    },
    batchSize,
    get aheadMax() {
      return Math.min(concurrency.limit * batchSize, options.aheadMax ?? MESSAGES_MAX)
    },
    grownMax,
    prefetch: options.prefetch === false || isLimited ? 'off' : 'paced',
    followsUntil: Number.POSITIVE_INFINITY,
    throttle: options[THROTTLE],
  } as const
  const onLost = options.onError ?? printError
  const results = await Promise.allSettled(
    Array.from(weights, async ([topic, weight]) => {
      const consumer = await consumers.open({
        kind: 'worker',
        worker: job,
        topic,
        otherTopics: [...weights.keys()].filter((other) => other !== topic),
        options,
        capacity,
        onLost,
        hooks: consumers.outcomeCallbacks && {
          callbacks: consumers.outcomeCallbacks,
          onError: options.onError ?? printHookError,
        },
        pool,
        throttle: options[THROTTLE],
      })
      if (consumer === undefined) return
      opened.push(consumer)
      // The concurrency may have changed since the consumer was created.
      consumer.intake.resize()
      pool?.add(consumer, weight)
    }),
  )
  for (const result of results) if (result.status === 'rejected') throw result.reason
  if (opened.length < weights.size) return () => Promise.resolve(undefined)
  if (isLimited) pool!.limitRate(perSecond, batchSize)
  if (pool !== undefined) return () => pool.take()
  const consumer = opened[0]!
  return () => consumer.take().then((batch) => batch && { consumer, batch })
}

function failTimedOut(consumer: Consumer, batch: Batch, { handlerTimeoutMs, onError }: WorkOptions): void {
  const text = `The handler was still running after ${handlerTimeoutMs} ms.`
  const error = new SluiceError('HANDLER_TIMEOUT', text, { retriable: true, outcome: 'unknown' })
  const unfinished = batch.filter(
    ({ state, isReported }) => state === 'running' || (state === 'nacked' && !isReported),
  )
  consumer.abandon(batch, error)
  for (const delivery of unfinished) report(consumer, delivery, error, onError)
}

function fail(consumer: Consumer, delivery: Delivery, error: unknown, { onError }: WorkOptions): void {
  if (delivery.state !== 'acked') delivery.thrown ??= { error }
  consumer.fail(delivery, failureOf(error))
  // The error of a cancelled job is not reported if its handler has read `signal`, because throwing is how that handler
  // stops.
  if (delivery.cancellation !== undefined && delivery.isWatched) return
  report(consumer, delivery, error, onError)
}

/**
 * Passes a handler's error to `onError`. If the job may have ended, the call waits for the nack's response, so that
 * `onError` finds the job failed and its key free.
 */
function report(
  consumer: Consumer,
  delivery: Delivery,
  error: unknown,
  onError: WorkOptions['onError'],
): void {
  const { message, nacked } = delivery
  delivery.isReported = true
  const call = (): void => consumer.report(() => (onError ?? printError)(error, message))
  if (nacked === undefined || !onError) call()
  else void nacked.then(call)
}

function printError(error: unknown, message?: Message): void {
  const subject =
    message === undefined
      ? 'Sluice: messages may be redelivered:'
      : `Sluice: the handler failed for the message at offset ${message.offset} of ${message.partition} (${describeAttempt(message)}):`
  // Percent signs are escaped, because a format specifier in the job's name would consume the error.
  const format = subject.replaceAll('%', '%%')
  try {
    console.error(format, error)
  } catch {
    console.error(format, failureOf(error).error)
  }
}

const LOGGED_NAME_MAX = 100

function describeAttempt({ headers, receiptId, deliveryCount, maxDeliveries }: Message): string {
  const name = headers['name'] ?? headers['type']
  const job = name === undefined ? 'job' : `job ${JSON.stringify(name.slice(0, LOGGED_NAME_MAX))},`
  return `${job} id ${receiptId}, attempt ${deliveryCount} of ${maxDeliveries}`
}

function printHookError(error: unknown): void {
  console.error('Sluice:', error)
}

function printDatabaseError(error: unknown): void {
  console.error('Sluice: the worker continues after an error in its inbox:', error)
}
