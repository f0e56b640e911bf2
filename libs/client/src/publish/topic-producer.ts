import {
  BatchSender,
  type BatchSenderParts,
  type Flight,
  type QueuedMessage,
  type Sent,
} from './batch-sender.js'
import type { EncodedMessage, PublishResult } from './outgoing-message.js'
import type { QueueBytes } from './queue-bytes.js'

interface BatchLimits {
  readonly batchMessagesMax: number
  readonly batchBytesMax: number
  readonly batchWaitMs: number
  /** How long a message is retried after `publish` was called, in milliseconds. */
  readonly timeoutMs: number
}

export interface TopicProducerParts extends BatchSenderParts {
  readonly queueBytes: QueueBytes
  readonly limits: BatchLimits
  /** If `cancel` calls with this id are unfinished, returns a promise that resolves when they have ended. */
  readonly pendingCancel: (scheduleId: string) => Promise<void> | undefined
}

interface Waiting extends QueuedMessage {
  readonly resolve: (place: PublishResult) => void
  readonly reject: (error: unknown) => void
  /** Set until the earlier `cancel` calls with the message's `scheduleId` have ended, because they would delete it. */
  blockedBy?: Promise<void> | undefined
}

/**
 * Publishes to one topic in batches, in the order of the `publish` calls. A full batch is pipelined: it is sent while
 * the previous one is in flight. Every other batch waits until the previous one has succeeded or failed.
 */
export class TopicProducer {
  readonly #parts: TopicProducerParts
  readonly #sender: BatchSender
  #queue: Waiting[] = []
  #unsentBytes = 0
  /** The newest unfinished publish of each `scheduleId`. The promises never reject. */
  readonly #scheduled = new Map<string, Promise<void>>()
  #queuedCount = 0
  #settledCount = 0
  #isRunning = false
  /** Ends the wait for more messages. It is called when a batch is full, and by `flush`. */
  #endLinger: (() => void) | undefined
  #flushes: { readonly upTo: number; readonly resolve: () => void }[] = []

  constructor(parts: TopicProducerParts) {
    this.#parts = parts
    this.#sender = new BatchSender(parts)
  }

  /**
   * Adds a message to the publish queue synchronously, and resolves when the cluster has stored it.
   * @throws SluiceError QUEUE_FULL
   */
  publish({
    value,
    valueBytes,
    fields,
    fallbackFields,
    sizeBytes,
    acks,
    scheduleId,
    dedupGroup,
  }: EncodedMessage): Promise<PublishResult> {
    const { queueBytes, limits } = this.#parts
    queueBytes.take(sizeBytes)
    this.#queuedCount++
    this.#unsentBytes += sizeBytes
    const result = new Promise<PublishResult>((resolve, reject) => {
      const deadline = performance.now() + limits.timeoutMs
      this.#queue.push({
        value,
        valueBytes,
        fields,
        fallbackFields,
        acks,
        dedupGroup,
        sizeBytes,
        deadline,
        resolve,
        reject,
      })
    })
    if (scheduleId !== undefined) this.#orderWithCancels(scheduleId, this.#queue.at(-1)!, result)
    if (!this.#isRunning) void this.#run()
    else if (this.#isBatchFull) this.#endLinger?.()
    return result
  }

  /** Resolves when the messages queued so far with this `scheduleId` have been stored or have failed. */
  async flushScheduled(scheduleId: string): Promise<void> {
    const ended = this.#scheduled.get(scheduleId)
    // The flush ends the wait for a full batch.
    if (ended !== undefined) await Promise.race([ended, this.flush()])
  }

  flush(): Promise<void> {
    if (this.#settledCount === this.#queuedCount) return Promise.resolve()
    this.#endLinger?.()
    return new Promise((resolve) => this.#flushes.push({ upTo: this.#queuedCount, resolve }))
  }

  async close(): Promise<void> {
    await this.flush()
    await this.#sender.close()
  }

  #orderWithCancels(scheduleId: string, message: Waiting, result: Promise<PublishResult>): void {
    message.blockedBy = this.#parts.pendingCancel(scheduleId)?.then(() => (message.blockedBy = undefined))
    const remove = (): void => {
      if (this.#scheduled.get(scheduleId) === ended) this.#scheduled.delete(scheduleId)
    }
    const ended = result.then(remove, remove)
    this.#scheduled.set(scheduleId, ended)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#queue.length > 0) {
      if (this.#queue[0]!.blockedBy !== undefined) await this.#queue[0]!.blockedBy
      await this.#gather()
      for (
        let flight: Flight<Waiting> | undefined = this.#sender.send(this.#takeBatch());
        flight !== undefined;
      ) {
        await this.#untilFullOrSent(flight)
        let next: Flight<Waiting> | undefined =
          this.#isBatchFull && this.#sender.mayPipeline
            ? this.#sender.send(this.#takeBatch(), flight)
            : undefined
        const sent: Sent<Waiting> = await flight.sent
        // A full batch is sent first, so that the cluster stores it while the callers of the previous one resume.
        if (this.#isBatchFull) next ??= this.#sender.send(this.#takeBatch())
        this.#settle(sent)
        flight = next
      }
    }
    this.#isRunning = false
  }

  get #isBatchFull(): boolean {
    const { batchMessagesMax, batchBytesMax } = this.#parts.limits
    const isFull = this.#queue.length >= batchMessagesMax || this.#unsentBytes >= batchBytesMax
    return isFull && this.#queue[0]!.blockedBy === undefined
  }

  async #untilFullOrSent({ sent }: Flight<Waiting>): Promise<void> {
    if (this.#isBatchFull) return
    await new Promise((resolve) => {
      this.#endLinger = () => resolve(undefined)
      void sent.then(resolve)
    })
    this.#endLinger = undefined
  }

  #settle({ batch, results }: Sent<Waiting>): void {
    let sizeBytes = 0
    for (const [i, message] of batch.entries()) {
      const result = results[i]!
      sizeBytes += message.sizeBytes
      if ('error' in result) message.reject(result.error)
      else message.resolve(result)
    }
    this.#settledCount += batch.length
    this.#parts.queueBytes.release(sizeBytes)
    for (const { resolve } of this.#flushes.filter(({ upTo }) => upTo <= this.#settledCount)) resolve()
    this.#flushes = this.#flushes.filter(({ upTo }) => upTo > this.#settledCount)
  }

  /** Waits for more messages to batch: until the next turn of the event loop, or for `batchWaitMs`. */
  async #gather(): Promise<void> {
    const { batchWaitMs } = this.#parts.limits
    if (this.#isBatchFull) return
    await new Promise<void>((resolve) => {
      if (batchWaitMs === 0 || this.#flushes.length > 0) {
        setImmediate(resolve)
        return
      }
      const timer = setTimeout(resolve, batchWaitMs)
      this.#endLinger = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    this.#endLinger = undefined
  }

  #takeBatch(): readonly Waiting[] {
    const { batchMessagesMax, batchBytesMax } = this.#parts.limits
    let count = 0
    let bytes = 0
    while (count < this.#queue.length && count < batchMessagesMax) {
      const { sizeBytes, blockedBy } = this.#queue[count]!
      bytes += sizeBytes
      if (blockedBy !== undefined || (count > 0 && bytes > batchBytesMax)) break
      this.#unsentBytes -= sizeBytes
      count++
    }
    return this.#queue.splice(0, count)
  }
}
