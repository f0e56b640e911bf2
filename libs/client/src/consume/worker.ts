import { SluiceError } from '../sluice-error.js'
import { resultsOf } from './batch-results.js'
import type { Batch, Consumer } from './consumer.js'
import type { Delivery } from './delivery.js'
import { failureOf } from './failure.js'
import type { Message } from './message.js'
import type { OpenConsumers } from './open-consumers.js'
import { checkBatchOptions, checkWorkOptions } from './option-checks.js'
import { type BatchOptions, MESSAGES_MAX, type WorkOptions } from './options.js'
import { checkStart } from './registration.js'

/** Processes one message. Returning acknowledges the message, and throwing fails the attempt. */
export type Handler<Received extends Message = Message> = (message: Received) => unknown

/**
 * Processes a batch of messages. Returning acknowledges the batch, and throwing fails it. For a result per message,
 * return an array in message order: of promises, from `Promise.allSettled`, or with an `Error` for each failure.
 */
export type BatchHandler<Received extends Message = Message> = (messages: Received[]) => unknown

/** The arguments of `work` and `workBatch` after the topic: a handler, or options and a handler. */
export type WorkArguments<Options, Callback> = [handler: Callback] | [options: Options, handler: Callback]

const GROUP = 'workers'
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

/** Calls a handler for every message. @throws TypeError, RangeError for an invalid option */
export function work(
  consumers: OpenConsumers,
  topic: string,
  options: WorkOptions,
  handler: Handler,
): Promise<void> {
  checkWorkOptions(topic, options)
  return start(consumers, { topic, options, batchSize: 1 }, async (consumer, [delivery]) => {
    try {
      await handler(delivery!.message)
      consumer.ack(delivery!)
    } catch (error) {
      fail(consumer, delivery!, error, options)
    }
  })
}

/** Calls a handler for every batch. @throws TypeError, RangeError for an invalid option */
export function workBatch(
  consumers: OpenConsumers,
  topic: string,
  options: BatchOptions,
  handler: BatchHandler,
): Promise<void> {
  checkBatchOptions(topic, options)
  const batchSize = options.batchSize ?? BATCH_SIZE
  return start(consumers, { topic, options, batchSize }, async (consumer, batch) => {
    const results = await resultsOf<Message>(
      handler,
      batch.map(({ message }) => message),
    )
    for (const [i, result] of results.entries())
      if (result.status === 'fulfilled') consumer.ack(batch[i]!)
      else fail(consumer, batch[i]!, result.reason, options)
  })
}

interface Job {
  readonly topic: string
  readonly options: WorkOptions
  readonly batchSize: number
}

/** Calls the user's handler for a batch, and acks or nacks each message. It never rejects. */
type Handle = (consumer: Consumer, batch: Batch) => Promise<void>

function start(consumers: OpenConsumers, job: Job, handle: Handle): Promise<void> {
  const options = { ...job.options, group: job.options.group ?? GROUP }
  checkStart(options)
  return run(consumers, { ...job, options }, handle)
}

async function run(
  consumers: OpenConsumers,
  { topic, options, batchSize }: Job,
  handle: Handle,
): Promise<void> {
  const concurrency = options.concurrency ?? 1
  const handlerTimeoutMs = options.handlerTimeoutMs ?? undefined
  const aheadMax = Math.min(concurrency * batchSize, options.aheadMax ?? MESSAGES_MAX)
  const grownMax = options.aheadMax ?? GROWN_MAX
  const capacity = { concurrency, batchSize, aheadMax, grownMax, isAheadChosen: false, follows: true }
  const onLost = options.onError ?? printError
  const consumer = await consumers.open({ kind: 'worker', topic, options, capacity, onLost })
  if (consumer === undefined) return
  const timers = new Map<Batch, NodeJS.Timeout>()
  const timeOut = (batch: Batch): void => {
    timers.delete(batch)
    failTimedOut(consumer, batch, options)
  }
  try {
    for (;;) {
      const batch = await consumer.take()
      if (batch === undefined) break
      if (handlerTimeoutMs !== undefined) timers.set(batch, setTimeout(timeOut, handlerTimeoutMs, batch))
      void handle(consumer, batch).then(() => {
        clearTimeout(timers.get(batch))
        timers.delete(batch)
        consumer.finish(batch)
      })
    }
  } finally {
    await consumer.close()
    for (const timer of timers.values()) clearTimeout(timer)
  }
  consumer.throwIfFailed()
}

function failTimedOut(consumer: Consumer, batch: Batch, { handlerTimeoutMs, onError }: WorkOptions): void {
  const text = `The handler was still running after ${handlerTimeoutMs} ms.`
  const error = new SluiceError('HANDLER_TIMEOUT', text, { retriable: true, outcome: 'unknown' })
  const unfinished = batch.filter(({ state }) => state === 'running')
  consumer.abandon(batch, error)
  for (const { message } of unfinished) consumer.report(() => (onError ?? printError)(error, message))
}

function fail(consumer: Consumer, delivery: Delivery, error: unknown, { onError }: WorkOptions): void {
  consumer.fail(delivery, failureOf(error))
  consumer.report(() => (onError ?? printError)(error, delivery.message))
}

function printError(error: unknown, message?: Message): void {
  const subject =
    message === undefined
      ? 'Sluice: messages may be redelivered:'
      : `Sluice: the handler failed for the message at offset ${message.offset} of ${message.partition}:`
  try {
    console.error(subject, error)
  } catch {
    console.error(subject, failureOf(error).error)
  }
}
