import { setMaxListeners } from 'node:events'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import type { SluiceError } from '../sluice-error.js'
import { Delivery, type DeliveryOwner } from './delivery.js'
import { endsWithin } from './ends-within.js'
import { type Failure, failureOf } from './failure.js'
import { type Capacity, FetchPolicy, isIdle, type Load } from './fetch-policy.js'
import { type Fetched, Fetcher, type Skipped } from './fetcher.js'
import { LastAttemptWait } from './last-attempt-wait.js'
import { finalLeaseExpired, leaseExpired, Leases } from './leases.js'
import type { NackOptions } from './message.js'
import type { ConsumerOptions } from './options.js'
import type { MessageFields } from './received-message.js'
import { CLEANUP_MS, leave, type Registration } from './registration.js'
import { Settlements } from './settlements.js'
import { TimeSlice } from './time-slice.js'

export interface ConsumerParts {
  readonly capacity: Capacity
  readonly onSkipped: ConsumerOptions['onSkipped']
  /** Called when the cluster may redeliver messages that user code has finished with. */
  readonly onLost: ((error: SluiceError) => void) | undefined
  /** Called whenever `poll` may have something new to do. */
  readonly onChange?: (() => void) | undefined
}

/** The deliveries of one handler call or loop iteration. */
export type Batch = readonly Delivery[]

/**
 * The maximum time for which CPU-bound handlers are paused so that acks and lease extensions can complete, in
 * milliseconds.
 */
const CATCH_UP_MS_MAX = 1000
/**
 * The pause between fetches while a worker postpones a message's last delivery attempt, in milliseconds. Without the
 * pause it would spin, because long polls return immediately while such a message is waiting.
 */
const DEFERRING_POLL_MS = 200

/**
 * Fetches the messages of one worker or `subscribe()` loop, hands them to user code, and acks, nacks or releases them.
 */
export class Consumer implements DeliveryOwner {
  readonly topic: string
  /** Resolves when `close` has completed. */
  readonly closed: Promise<void>
  readonly registration: Registration
  readonly #parts: ConsumerParts
  readonly #fetcher: Fetcher
  readonly #policy: FetchPolicy
  readonly #leases: Leases | undefined
  readonly #settlements: Settlements
  readonly #slice = new TimeSlice()
  /** Aborts the ack, nack, release and lease extension requests that are in flight. */
  readonly #cancelling = new AbortController()
  #prefetched: Delivery[] = []
  readonly #running = new Set<Batch>()
  /** The batch that holds a message on its last delivery attempt. No other batch starts while it runs. */
  #lastAttempt: Batch | undefined
  readonly #lastAttemptWait = new LastAttemptWait(this.#running, () => {
    this.#policy.reset()
    this.#wake()
  })
  /** With `order: 'partition'`: the running batch of each partition. */
  readonly #busyPartitions = new Map<string, Batch>()
  /**
   * The consumer's shutdown phase. `ending`: it no longer fetches. `stopped`: it has also released its prefetched
   * messages. `closing`: it hands no more messages to user code.
   */
  #phase: 'open' | 'ending' | 'stopped' | 'closing' = 'open'
  #failure: { readonly error: unknown } | undefined
  /** The consumer group's `maxDeliveries`, from the latest fetch response that reported it, or else from the registration. */
  #deliveriesMax: number
  #isFetching = false
  #fetchingSince = 0
  #caughtUpAt = 0
  #waiters: (() => void)[] = []
  #beginClosing!: () => void

  constructor(registration: Registration, parts: ConsumerParts) {
    const { signal } = this.#cancelling
    setMaxListeners(0, signal)
    this.topic = registration.identity.topic_name
    this.registration = registration
    this.#parts = parts
    this.#deliveriesMax = registration.leases?.deliveriesMax ?? Infinity
    this.#fetcher = new Fetcher(registration, (skipped) => this.#reportSkipped(skipped))
    this.#policy = new FetchPolicy(parts.capacity, registration, (keptCount) =>
      this.#releasePrefetched((_delivery, place) => place >= keptCount),
    )
    this.#leases =
      registration.leases &&
      new Leases({
        registration,
        signal,
        leaseMs: registration.leases.leaseMs,
        onExpired: (deliveries) => this.#expire(deliveries),
      })
    this.#settlements = new Settlements({
      registration,
      signal,
      onLost: (error) => this.report(() => parts.onLost?.(error)),
      onUnreleased: (deliveries) => this.#keepOrNack(deliveries),
      onIdle: () => this.#wake(),
    })
    this.closed = new Promise<void>((resolve) => (this.#beginClosing = resolve)).then(() => this.#close())
  }

  /**
   * Returns the next batch of messages as soon as user code has capacity for it. The caller acks or nacks the messages,
   * and then calls `finish`.
   * @returns undefined when the consumer has ended
   * @throws the error that ended the consumer, after all messages fetched before that error have been returned
   */
  async take(): Promise<Batch | undefined> {
    for (;;) {
      if (this.mustYield) await this.yield()
      const batch = this.poll(true)
      if (batch !== undefined) return batch
      if (this.hasEnded) {
        this.throwIfFailed()
        return undefined
      }
      await this.#change()
    }
  }

  /**
   * Returns the next batch if one can start now, and fetches more messages if there is room for them.
   * @param mayStart false if the consumers of other topics use all handlers
   */
  poll(mayStart: boolean): Batch | undefined {
    const hasRoom = mayStart && this.#running.size < this.#parts.capacity.concurrency
    const batch = hasRoom ? this.#start(performance.now()) : undefined
    this.#fetchIfWanted(hasRoom && batch === undefined)
    return batch
  }

  get runningCount(): number {
    return this.#running.size
  }

  /** True once the consumer will return no more batches. */
  get hasEnded(): boolean {
    return this.#phase !== 'open' && this.#prefetched.length === 0 && this.#isQuiet()
  }

  get isStopped(): boolean {
    return this.#phase === 'stopped' || this.#phase === 'closing'
  }

  /** The monotonic time since which a pooled consumer with a backlog has been waiting for its next messages, if it is. */
  get refillingSince(): number | undefined {
    return this.#isFetching && this.#policy.isAwaited ? this.#fetchingSince : undefined
  }

  /** True if handlers have kept the event loop busy for so long that the caller must call `yield` first. */
  get mustYield(): boolean {
    return this.#slice.isUsedUp(performance.now())
  }

  /** Frees the concurrency slot and the partitions of a batch whose user code has returned. */
  finish(batch: Batch): void {
    if (!this.#running.delete(batch)) return
    if (this.registration.isPartitionOrdered)
      for (const { message } of batch) this.#busyPartitions.delete(message.partition)
    this.#wake()
  }

  ack(delivery: Delivery): void {
    if (delivery.state === 'lost') {
      delivery.state = 'nacked'
      this.report(() => this.#parts.onLost?.(leaseExpired(delivery)))
    } else if (delivery.followsFailure) this.release(delivery)
    else if (this.#settle(delivery, 'acked')) {
      this.#settlements.ack(delivery)
      // The cluster confirms the ack of a finished message, even if it finished as a dead letter.
      if (this.#isFinal(delivery) && delivery.expiresAt <= performance.now())
        this.report(() => this.#parts.onLost?.(finalLeaseExpired(delivery)))
    }
  }

  nack(delivery: Delivery, { error, delayMs }: NackOptions): void {
    this.fail(delivery, error === undefined ? undefined : failureOf(error), delayMs)
  }

  fail(delivery: Delivery, failure: Failure | undefined, delayMs?: number): void {
    if (!this.#settle(delivery, 'nacked')) return
    this.#settlements.nack(delivery, failure, delayMs)
    this.#holdBackPartition(delivery)
  }

  release(delivery: Delivery): void {
    if (!this.#settle(delivery, 'released')) return
    this.#settlements.release(delivery)
    this.#holdBackPartition(delivery)
  }

  async extend(delivery: Delivery, leaseMs: number | undefined): Promise<void> {
    await this.#leases?.extend(delivery, leaseMs)
    if (delivery.isWatched) delivery.signal.throwIfAborted()
  }

  /** Runs a callback of the user. If it throws, the consumer stops and fails with that error. */
  report(callback: () => void): void {
    try {
      callback()
    } catch (error) {
      this.stopWith(error)
    }
  }

  /** Stops the consumer, which then fails with this error. */
  stopWith(error: unknown): void {
    this.#failure ??= { error }
    this.stop()
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Stops fetching and releases the prefetched messages. Handlers that are already running continue. */
  stop(): void {
    if (this.isStopped) return
    this.#phase = 'stopped'
    this.#fetcher.stop()
    this.#releasePrefetched(() => true)
  }

  /**
   * Stops fetching, waits until the running handlers have finished and their acks and nacks are sent, and leaves the
   * consumer group.
   */
  close(): Promise<void> {
    this.stop()
    this.#phase = 'closing'
    this.#releasePrefetched(() => true)
    this.#beginClosing()
    return this.closed
  }

  /** Closes without waiting for user code: running messages are nacked, and their signals abort. */
  async abort(reason: Error): Promise<void> {
    const closed = this.close()
    for (const batch of this.#running) this.abandon(batch, reason, 0)
    if (!(await endsWithin(closed, CLEANUP_MS))) this.#cancelling.abort()
    await closed
  }

  /** Stops waiting for the user code of a batch: its messages are nacked, and their signals abort. */
  abandon(batch: Batch, reason: Error, delayMs?: number): void {
    for (const delivery of batch) {
      this.fail(delivery, { error: reason.message }, delayMs)
      delivery.abort(reason)
    }
    this.finish(batch)
  }

  /** Resolves when no fetch, ack, nack or release request is in flight. */
  async flush(): Promise<void> {
    while (!this.#isQuiet()) await this.#change()
  }

  async #close(): Promise<void> {
    while (this.#running.size > 0 || !this.#isQuiet()) await this.#change()
    this.#leases?.close()
    this.#policy.close()
    this.#lastAttemptWait.end()
    await leave(this.registration)
  }

  /**
   * Forms the next batch from the prefetched messages that may be handled now, and marks it as running. Returns
   * undefined if there are none.
   */
  #start(now: number): Batch | undefined {
    const { batchSize } = this.#parts.capacity
    const batch: Delivery[] = []
    if (this.#lastAttempt !== undefined && this.#running.has(this.#lastAttempt)) return undefined
    this.#lastAttempt = undefined
    for (let at = 0; at < this.#prefetched.length && batch.length < batchSize;) {
      const delivery = this.#prefetched[at]!
      if (delivery.expiresAt <= now) {
        this.#expire(this.#prefetched.filter(({ expiresAt }) => expiresAt <= now))
        at = 0
      } else if (this.#busyPartitions.has(delivery.message.partition)) at++
      else if (
        delivery.isLastAttempt &&
        (batch.length > 0 || this.#running.size > 0 || !this.#settlements.isIdle)
      )
        break
      else {
        if (at === 0) this.#prefetched.shift()
        else this.#prefetched.splice(at, 1)
        delivery.state = 'running'
        delivery.wasStarted = true
        batch.push(delivery)
        if (!delivery.isLastAttempt) continue
        this.#lastAttempt = batch
        break
      }
    }
    if (batch.length === 0) return undefined
    this.#running.add(batch)
    if (this.registration.isPartitionOrdered)
      for (const { message } of batch) this.#busyPartitions.set(message.partition, batch)
    return batch
  }

  /**
   * Yields to the event loop between CPU-bound handlers. An HTTP request needs several event loop iterations, so this
   * periodically also waits for the acks and lease extensions in flight.
   */
  async yield(): Promise<void> {
    const now = performance.now()
    await nextTurn()
    if (this.#leases === undefined || now - this.#caughtUpAt < this.#leases.intervalMs) return
    const settled = async (): Promise<void> => {
      while (!this.#settlements.isIdle) await this.#change()
    }
    await endsWithin(Promise.all([this.#leases.extendDue(), settled()]), CATCH_UP_MS_MAX)
    this.#caughtUpAt = performance.now()
  }

  #fetchIfWanted(isStarved: boolean): void {
    if (this.#isFetching || this.#phase !== 'open') return
    const load = this.#load()
    const count = this.#policy.countFor(load, isStarved, this.#deliveriesMax)
    if (count === 0) return
    this.#fetchingSince = performance.now()
    if (isStarved || !this.#policy.hasBacklog) void this.#fetch(count, isIdle(load))
    else void this.#fetchAfterTurn()
  }

  /**
   * Fetches at the end of this turn of the event loop. Fast handlers have finished by then, so one request asks for all
   * the room that they freed, and is sent together with their acks.
   */
  async #fetchAfterTurn(): Promise<void> {
    this.#isFetching = true
    await nextTurn()
    const load = this.#load()
    const count = this.#phase === 'open' ? this.#policy.countFor(load, false, this.#deliveriesMax) : 0
    if (count > 0) return this.#fetch(count, isIdle(load))
    this.#isFetching = false
    this.#wake()
  }

  async #fetch(countMax: number, wasIdle: boolean): Promise<void> {
    this.#isFetching = true
    try {
      if (wasIdle) this.#lastAttemptWait.end()
      const defers = this.#lastAttemptWait.isDeferring
      const holding = defers ? { has_others: true, defer_last_attempts: true } : { has_others: true }
      // Only a fetch that begins after the consumer has stopped following can show that no earlier message remains.
      const { isFollowing } = this.#policy
      const fetched = await this.#fetcher.fetch(countMax, this.#policy.waitMs, wasIdle ? {} : holding)
      const count = fetched.messages.length
      this.#policy.fetched({
        count,
        countMax,
        load: this.#load(),
        deliveriesMax: this.#deliveriesMax,
        isRateLimited: fetched.rate_limit !== undefined,
      })
      this.#receive(fetched)
      this.#reportSkipped(fetched.skipped)
      if (fetched.last_attempt_waits === true) {
        if (!defers) this.#makeRoomForLastAttempt()
        else if (fetched.messages.length === 0) await delay(DEFERRING_POLL_MS)
      }
      if (!isFollowing && fetched.messages.length === 0 && fetched.skipped === undefined)
        await this.#endIfDrained(fetched, wasIdle)
    } catch (error) {
      if (!this.isStopped) this.#failure ??= { error }
      this.#end()
    } finally {
      this.#isFetching = false
      this.#wake()
    }
  }

  #receive(fetched: Fetched): void {
    const { messages, lease_ms, max_deliveries } = fetched
    this.#deliveriesMax = max_deliveries ?? this.#deliveriesMax
    const deliveries = messages.map((fields) => new Delivery(this, fields, this.#isLastAttempt(fields)))
    this.#leases?.track(deliveries, this.#fetcher.leasedAt(fetched), lease_ms)
    this.#policy.reset()
    // A last attempt runs alone, because a crash that another message causes would dead-letter it.
    if (deliveries.some(({ isLastAttempt }) => isLastAttempt)) this.#policy.fetchWhenIdle()
    if (this.isStopped) this.#releaseAll(deliveries)
    else this.#prefetched = this.#prefetched.concat(deliveries)
  }

  #makeRoomForLastAttempt(): void {
    this.#policy.fetchWhenIdle()
    if (this.#parts.capacity.concurrency > 1) this.#lastAttemptWait.begin()
  }

  #reportSkipped(skipped: Skipped = {}): void {
    // Without a group there is no default report: the messages may have been deleted before the consumer started.
    const onSkipped = this.#parts.onSkipped ?? (this.registration.isGroup ? printSkipped : undefined)
    for (const [partition, count] of Object.entries(skipped)) this.report(() => onSkipped?.(partition, count))
  }

  #isLastAttempt({ last_attempt, delivery_count = 1 }: MessageFields): boolean {
    if (this.registration.leases?.isLegacy !== true) return last_attempt === true
    return delivery_count > 1 && delivery_count >= this.#deliveriesMax
  }

  /**
   * After an empty fetch with `follow: false`, ends the consumer if no messages remain, and otherwise schedules the
   * next fetch.
   * @param wasIdle the consumer held no messages when the empty fetch began
   */
  async #endIfDrained(empty: Fetched, wasIdle: boolean): Promise<void> {
    if (this.#leases === undefined) this.#end()
    // The messages that the consumer holds may unblock other messages, or be redelivered.
    else if (!wasIdle) this.#policy.fetchWhenIdle()
    else if (await this.#fetcher.isDrained(empty)) this.#end()
    else this.#policy.pollForRest()
  }

  /**
   * Moves a running delivery to its final state, and stops extending its lease. Returns whether the cluster has to be
   * notified: false if the delivery was not running or has no lease.
   */
  #settle(delivery: Delivery, state: 'acked' | 'nacked' | 'released' | 'lost'): boolean {
    if (delivery.state !== 'running') return false
    delivery.state = state
    this.#leases?.delete(delivery)
    return delivery.ackId !== undefined
  }

  /**
   * With `order: 'partition'`: when a message will be redelivered, requeues the later messages of its partition too, so
   * that they stay in order.
   */
  #holdBackPartition({ message: { partition, offset }, followsFailure }: Delivery): void {
    if (!this.registration.isPartitionOrdered || followsFailure) return
    for (const other of this.#busyPartitions.get(partition) ?? [])
      if (other.message.partition === partition && other.message.offset > offset) other.followsFailure = true
    this.#releasePrefetched(({ message }) => message.partition === partition)
  }

  #expire(deliveries: readonly Delivery[]): void {
    const expired = new Set(deliveries)
    const partitions = new Set(
      this.registration.isPartitionOrdered ? deliveries.map(({ message }) => message.partition) : [],
    )
    this.#releasePrefetched((delivery) => expired.has(delivery) || partitions.has(delivery.message.partition))
    for (const delivery of deliveries) {
      if (!this.#settle(delivery, 'lost')) continue
      this.#holdBackPartition(delivery)
      delivery.abort(leaseExpired(delivery))
    }
  }

  #releasePrefetched(isReleased: (delivery: Delivery, place: number) => boolean): void {
    this.#releaseAll(this.#prefetched.filter(isReleased))
    this.#prefetched = this.#prefetched.filter(({ state }) => state === 'prefetched')
    this.#wake()
  }

  #releaseAll(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      delivery.state = 'released'
      this.#leases?.delete(delivery)
      if (delivery.ackId !== undefined) this.#settlements.release(delivery)
    }
  }

  /**
   * Requeues messages with a nack, on a cluster that is too old to release them. A message on its last delivery attempt
   * is kept for a handler instead, if possible, because a nack would dead-letter it before it was processed.
   */
  #keepOrNack(deliveries: readonly Delivery[]): void {
    const now = performance.now()
    for (const delivery of deliveries) {
      const isFinal = this.#isFinal(delivery)
      if (isFinal && !delivery.wasStarted && delivery.expiresAt > now && this.#phase !== 'closing') {
        delivery.state = 'prefetched'
        this.#leases!.add(delivery)
        this.#prefetched.push(delivery)
      } else this.#settlements.nack(delivery, undefined, 0)
    }
  }

  /** Whether the message is dead-lettered if this delivery fails. */
  #isFinal({ message }: Delivery): boolean {
    return message.deliveryCount >= this.#deliveriesMax
  }

  #end(): void {
    if (this.#phase === 'open') this.#phase = 'ending'
  }

  #isQuiet(): boolean {
    return !this.#isFetching && this.#settlements.isIdle
  }

  #load(): Load {
    return {
      prefetched: this.#prefetched.length,
      running: this.#running.size,
      isSettling: !this.#settlements.isIdle,
    }
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  #wake(): void {
    this.#parts.onChange?.()
    if (this.#waiters.length > 0) for (const resolve of this.#waiters.splice(0)) resolve()
  }
}

function printSkipped(partition: string, count: number): void {
  console.error(
    `Sluice: ${count} messages of ${partition} were skipped: retention deleted them, or they were dead letters that were redriven or discarded.`,
  )
}
