import { BatchSender, type BatchSenderParts, type Flight, type Sent } from './batch-sender.js'
import { type BatchLimits, MessageQueue, type Waiting } from './message-queue.js'
import { fetchLayout, type TopicLayout } from './message-route.js'
import type { EncodedMessage, PublishResult } from './outgoing-message.js'
import { PartitionLanes, SLOW_MS } from './partition-lanes.js'
import type { QueueBytes } from './queue-bytes.js'

/** How long a topic's layout is used, or not requested again after a failure. */
const LAYOUT_MS = 5000
/** Lanes cost throughput, so a producer with a backlog waits this long after they have found no slow partition. */
const LANES_PAUSE_MS = 30_000

export interface TopicProducerParts extends BatchSenderParts {
  readonly queueBytes: QueueBytes
  readonly limits: BatchLimits
  /** Runs the client's lookups of layouts one at a time, because an overloaded cluster slows all its topics at once. */
  readonly queueLookup: (lookUp: () => Promise<void>) => Promise<void>
  /** If `cancel` calls with this id are unfinished, returns a promise that resolves when they have ended. */
  readonly pendingCancel: (scheduleId: string) => Promise<void> | undefined
}

interface Flush {
  /** The flush waits for the messages with a lower `sequence`. */
  readonly upTo: number
  remainingCount: number
  readonly resolve: () => void
}

/**
 * Publishes to one topic in batches, in the order of the `publish` calls. A full batch is pipelined: it is sent while
 * the previous one is in flight. Every other batch waits until the previous one has succeeded or failed. After a
 * slow batch, `PartitionLanes` take over for a while.
 */
export class TopicProducer {
  readonly #parts: TopicProducerParts
  readonly #sender: BatchSender
  readonly #queue: MessageQueue
  /** The batches in flight outside the lanes, oldest first, with the monotonic time of sending. */
  readonly #flights = new Map<Flight<Waiting>, number>()
  #isWatching = false
  #layout: TopicLayout | undefined
  #layoutExpiresAt = 0
  /** While they are open, the queue is empty. */
  #lanes: PartitionLanes | undefined
  #lanesPausedUntil = 0
  /** The newest unfinished publish of each `scheduleId`. The promises never reject. */
  readonly #scheduled = new Map<string, Promise<void>>()
  #queuedCount = 0
  #settledCount = 0
  #isRunning = false
  /** Ends the wait for more messages. It is called when a batch is full, and by `flush`. */
  #endLinger: (() => void) | undefined
  #flushes: Flush[] = []

  constructor(parts: TopicProducerParts) {
    this.#parts = parts
    this.#sender = new BatchSender(parts)
    this.#queue = new MessageQueue(parts.limits)
  }

  /**
   * Adds a message to the publish queue synchronously, and resolves when the cluster has stored it.
   * @throws SluiceError QUEUE_FULL
   */
  publish({
    value,
    valueBytes,
    fields,
    sizeBytes,
    acks,
    scheduleId,
    dedupGroup,
  }: EncodedMessage): Promise<PublishResult> {
    const { queueBytes, limits } = this.#parts
    queueBytes.take(sizeBytes)
    let message!: Waiting
    const result = new Promise<PublishResult>((resolve, reject) => {
      const deadline = performance.now() + limits.timeoutMs
      message = {
        value,
        valueBytes,
        fields,
        acks,
        dedupGroup,
        sizeBytes,
        deadline,
        sequence: this.#queuedCount++,
        resolve,
        reject,
      }
    })
    if (scheduleId !== undefined) this.#orderWithCancels(scheduleId, message, result)
    if (this.#lanes?.add(message) === true) return result
    this.#queue.push(message)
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
    this.#lanes?.sendNow()
    const upTo = this.#queuedCount
    return new Promise((resolve) =>
      this.#flushes.push({ upTo, remainingCount: upTo - this.#settledCount, resolve }),
    )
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
    while (this.#queue.first !== undefined) {
      if (this.#lanes !== undefined) await this.#leave(this.#lanes)
      if (this.#queue.first.blockedBy !== undefined) await this.#queue.first.blockedBy
      await this.#gather()
      for (let flight: Flight<Waiting> | undefined = this.#send(); flight !== undefined;) {
        await this.#untilFullOrSent(flight)
        let next: Flight<Waiting> | undefined =
          this.#isBatchFull && this.#sender.mayPipeline ? this.#send(flight) : undefined
        const sent: Sent<Waiting> = await flight.sent
        this.#flights.delete(flight)
        // A full batch is sent first, so that the cluster stores it while the callers of the previous one resume.
        if (this.#isBatchFull) next ??= this.#send()
        this.#settle(sent)
        flight = next
      }
    }
    this.#isRunning = false
  }

  #send(after?: Flight): Flight<Waiting> {
    const flight = this.#sender.send(this.#queue.takeBatch(), after)
    this.#flights.set(flight, performance.now())
    this.#watchFlights(SLOW_MS)
    return flight
  }

  #watchFlights(delayMs: number): void {
    if (this.#isWatching) return
    this.#isWatching = true
    setTimeout(() => void this.#checkFlights(), delayMs).unref()
  }

  /** Opens the lanes if a slow batch may be holding up messages for other partitions. */
  async #checkFlights(): Promise<void> {
    if (this.#isHeldUp && performance.now() >= this.#layoutExpiresAt)
      await this.#parts.queueLookup(() => this.#lookUpLayout())
    this.#isWatching = false
    const layout = this.#layout
    if (this.#isHeldUp && layout !== undefined && layout.partitionCount > 1) this.#openLanes(layout)
    else if (this.#flights.size > 0) this.#watchFlights(SLOW_MS / 2)
  }

  async #lookUpLayout(): Promise<void> {
    // The slow batch may have ended while the lookup was queued.
    if (!this.#isHeldUp) return
    this.#layout = await fetchLayout(this.#parts.requests, this.#parts.topic)
    this.#layoutExpiresAt = performance.now() + LAYOUT_MS
  }

  get #isHeldUp(): boolean {
    const [oldest] = this.#flights
    if (oldest === undefined || this.#lanes !== undefined || !this.#sender.isRegistered) return false
    const [{ batch }, sentAt] = oldest
    const now = performance.now()
    if (now < this.#lanesPausedUntil && (this.#queue.hasFullBatch || this.#flights.size > 1)) return false
    return now - sentAt >= SLOW_MS && (batch.length > 1 || this.#queue.first !== undefined)
  }

  #openLanes(layout: TopicLayout): void {
    const parts = { sender: this.#sender, layout, limits: this.#parts.limits, settle: this.#settle }
    const lanes = new PartitionLanes(parts, this.#flights.keys())
    this.#lanes = lanes
    this.#queue.takeWhile((message) => lanes.add(message))
  }

  /** Waits until the closed lanes are drained, because a batch for any partition must not overtake theirs. */
  async #leave(lanes: PartitionLanes): Promise<void> {
    await lanes.drained
    this.#lanes = undefined
    if (!lanes.hasFoundSlow) this.#lanesPausedUntil = performance.now() + LANES_PAUSE_MS
  }

  /** True if a full batch can be sent now. */
  get #isBatchFull(): boolean {
    return this.#lanes === undefined && this.#queue.hasFullBatch
  }

  async #untilFullOrSent({ sent }: Flight<Waiting>): Promise<void> {
    if (this.#isBatchFull) return
    await new Promise((resolve) => {
      this.#endLinger = () => resolve(undefined)
      void sent.then(resolve)
    })
    this.#endLinger = undefined
  }

  readonly #settle = ({ batch, results }: Sent<Waiting>): void => {
    let sizeBytes = 0
    for (const [i, message] of batch.entries()) {
      const result = results[i]!
      sizeBytes += message.sizeBytes
      if ('error' in result) message.reject(result.error)
      else message.resolve(result)
    }
    this.#settledCount += batch.length
    this.#parts.queueBytes.release(sizeBytes)
    for (const flush of this.#flushes) {
      flush.remainingCount -= batch.findLastIndex(({ sequence }) => sequence < flush.upTo) + 1
      if (flush.remainingCount === 0) flush.resolve()
    }
    this.#flushes = this.#flushes.filter(({ remainingCount }) => remainingCount > 0)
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
}
