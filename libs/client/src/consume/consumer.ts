import { setMaxListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { SluiceError } from '../sluice-error.js'
import { canRelease, type IsolationRule, isolationRuleOf } from './compat/legacy-cluster.js'
import { keepOrNack } from './compat/unreleased.js'
import { Delivery, type DeliveryOwner } from './held/delivery.js'
import { endsWithin } from './ends-within.js'
import { type Failure, failureOf } from './handler/failure.js'
import { FetchLoop } from './fetch/fetch-loop.js'
import { type Capacity, FetchPolicy } from './fetch/fetch-policy.js'
import type { Fetched, Skipped } from './fetch/fetcher.js'
import { type Batch, HeldDeliveries } from './held/held-deliveries.js'
import { Isolation, type Workload } from './held/isolation.js'
import { type JobReportOptions, JobReports } from './settle/job-reports.js'
import { finalLeaseExpired, leaseExpired, Leases } from './held/leases.js'
import type { NackOptions } from './message.js'
import type { ConsumerOptions } from './options.js'
import { type OutcomeCallbacks, OutcomeHooks } from './settle/outcome-hooks.js'
import { PendingNacks } from './settle/pending-nacks.js'
import { PrefetchChecks } from './held/prefetch-checks.js'
import { CLEANUP_MS, leave, type Registration } from './registration/registration.js'
import { warnOfNoBackoff } from './settle/retry-warning.js'
import { Settlements, type SettlementsParts } from './settle/settlements.js'
import { Surplus } from './settle/surplus.js'
import { reportOf, type Throttle } from './throttle.js'
import { TimeSlice } from './handler/time-slice.js'

export interface ConsumerParts {
  readonly kind: 'worker' | 'loop'
  readonly capacity: Capacity
  readonly jobOptions: JobReportOptions
  readonly onSkipped: ConsumerOptions['onSkipped']
  /** Called when the cluster may redeliver messages that user code has finished with. */
  readonly onLost: ((error: SluiceError) => void) | undefined
  readonly hooks?:
    | { readonly callbacks: OutcomeCallbacks; readonly onError: (error: SluiceError) => void }
    | undefined
  /** Set if the consumer shares its handlers with the consumers of other topics. */
  readonly pool?: { readonly isolation: Isolation; readonly onChange: () => void } | undefined
  readonly throttle?: Throttle | undefined
}

/** The maximum time for which CPU-bound handlers are paused so that acks and lease extensions can complete. */
const CATCH_UP_MS_MAX = 1000
/** How long user code has to release its messages after the timeout of `close()` has aborted their signals. */
const RELEASE_MS_MAX = 1000

/**
 * Fetches the messages of one worker or `subscribe()` loop, hands them to user code, and acks, nacks or releases them.
 */
export class Consumer implements DeliveryOwner {
  readonly topic: string
  readonly group: string | undefined
  readonly closed: Promise<void>
  readonly registration: Registration
  readonly jobs: JobReports
  readonly #parts: ConsumerParts
  readonly #fetches: FetchLoop
  readonly #policy: FetchPolicy
  readonly #leases: Leases | undefined
  readonly #checks: PrefetchChecks | undefined
  readonly #settlements: Settlements
  readonly #hooks: OutcomeHooks | undefined
  readonly #pendingNacks = new PendingNacks((delivery, failure, delayMs) => {
    this.#leases!.delete(delivery)
    this.#sendNack(delivery, failure, delayMs)
  })
  readonly #slice = new TimeSlice()
  readonly #cancelling = new AbortController()
  readonly #held: HeldDeliveries
  readonly #surplus: Surplus | undefined
  readonly #isolation: Isolation
  readonly #workload: Workload
  readonly #isIsolated: IsolationRule
  /** The number of a pool's free handlers that are set aside for this consumer. */
  #offeredCount = Infinity
  /**
   * `ending`: it no longer fetches. `stopped`: it has also released its prefetched messages. `closing`: it hands no
   * more messages to user code.
   */
  #phase: 'open' | 'ending' | 'stopped' | 'closing' = 'open'
  #failure: { readonly error: unknown } | undefined
  #caughtUpAt = 0
  #waiters: (() => void)[] = []
  #beginClosing!: () => void

  constructor(registration: Registration, parts: ConsumerParts) {
    const { signal } = this.#cancelling
    const { capacity, pool } = parts
    setMaxListeners(0, signal)
    this.topic = registration.identity.topic_name
    this.group = registration.group
    this.registration = registration
    this.#parts = parts
    this.#isIsolated = isolationRuleOf(registration)
    this.#policy = new FetchPolicy(capacity, registration)
    const jobs = new JobReports({
      registration,
      signal,
      options: parts.jobOptions,
      report: (callback) => this.report(callback),
    })
    this.jobs = jobs
    this.#leases =
      registration.leases &&
      new Leases({
        jobs,
        registration,
        signal,
        leaseMs: registration.leases.leaseMs,
        onExpired: (deliveries) => this.#expire(deliveries),
      })
    this.#checks =
      this.#leases && jobs.areCancellable
        ? new PrefetchChecks(this.#leases, (unconfirmed) => this.#expire(unconfirmed))
        : undefined
    this.#held = new HeldDeliveries({
      batchSize: capacity.batchSize,
      isPartitionOrdered: registration.isPartitionOrdered,
      canIsolate: () => this.#isolation.isQuiet,
      checks: this.#checks,
      onExpired: (deliveries) => this.#expire(deliveries),
    })
    this.#workload = {
      held: this.#held,
      isSettling: () => !this.#settlements.isIdle || this.#surplus?.isReleasing === true,
    }
    this.#isolation = pool?.isolation ?? new Isolation(() => this.#wake())
    this.#isolation.add(this.#workload)
    this.#fetches = this.#createFetchLoop()
    this.#hooks = this.#createHooks()
    const settling: SettlementsParts = {
      jobs,
      hooks: this.#hooks,
      registration,
      signal,
      onLost: (error) => this.report(() => parts.onLost?.(error)),
      onUnreleased: (deliveries) =>
        keepOrNack(deliveries, {
          deliveriesMax: this.deliveriesMax,
          mayKeep: this.#phase !== 'closing',
          keep: (delivery) => this.#keep([delivery]),
          nack: (delivery) => this.#settlements.nack(delivery, undefined, 0),
        }),
      mayAckWait: () => this.#mayAckWait(),
      onIdle: () => this.#wake(),
      onRoom: () => this.#wake(),
    }
    this.#settlements = new Settlements(settling)
    this.#surplus = this.#createSurplus(settling)
    parts.throttle?.watch(() => this.#wake())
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
      const batch = this.start()
      this.refill(Infinity, batch === undefined)
      if (batch !== undefined) return batch
      if (this.hasEnded) {
        this.throwIfFailed()
        return undefined
      }
      await this.#change()
    }
  }

  start(): Batch | undefined {
    return this.#freeCount(Infinity) > 0 ? this.#held.start(performance.now()) : undefined
  }

  /**
   * Fetches more messages if there is room for them.
   * @param offeredCount the maximum number of free handlers to fetch for
   * @param isDry `start` has just returned no batch
   */
  refill(offeredCount: number, isDry: boolean): void {
    this.#offeredCount = offeredCount
    this.#fetches.fetchIfWanted(isDry && this.#checks?.isChecking !== true && this.#freeCount() > 0)
  }

  /** Adapts to a change of the concurrency. `Surplus` releases the prefetched messages that no handler reaches any more. */
  resize(): void {
    this.#policy.resize()
    if (this.#parts.capacity.concurrency > 1) this.#isolation.limitDrain()
    this.#wake()
  }

  /** Tells a pooled consumer that this many handlers are free, and that no topic has a backlog for them. */
  offerSpare(count: number): void {
    this.#policy.stopProbing()
    this.refill(count, true)
  }

  /**
   * Prepares an exclusive consumer for the start of another topic's message: ends its long poll and releases its messages.
   * @returns false until that is complete
   */
  vacate(): boolean {
    if (!this.#policy.isExclusive || this.#surplus === undefined) return true
    this.#offeredCount = 0
    this.#fetches.interrupt()
    this.#surplus.releaseUnneeded()
    return this.isQuiet
  }

  /** Tells a pooled consumer that a handler has started a batch of any topic. */
  beginTurn(): void {
    this.#policy.probeOnce()
  }

  get deliveriesMax(): number {
    return this.#policy.deliveriesMax
  }

  get hasPrefetched(): boolean {
    return this.#held.prefetchedCount > 0
  }

  get isQuiet(): boolean {
    return !this.#fetches.isFetching && !this.#workload.isSettling()
  }

  get runningCount(): number {
    return this.#held.running.size
  }

  /** True once the consumer will return no more batches. */
  get hasEnded(): boolean {
    return this.#phase !== 'open' && this.#held.prefetchedCount === 0 && this.isQuiet
  }

  get isStopped(): boolean {
    return this.#phase === 'stopped' || this.#phase === 'closing'
  }

  /** Whether a pooled consumer holds prefetched messages, or its topic probably has more. */
  get hasBacklog(): boolean {
    return this.hasPrefetched || this.#policy.isAwaited
  }

  get isRefilling(): boolean {
    return this.#fetches.isRefilling || this.#checks?.isChecking === true
  }

  get hasRateLimit(): boolean {
    return this.#policy.hasRateLimit
  }

  /** True if handlers have kept the event loop busy for so long that the caller must call `yield` first. */
  get mustYield(): boolean {
    return this.#slice.isUsedUp(performance.now())
  }

  /** Frees the concurrency slot and the partitions of a batch whose user code has returned. */
  finish(batch: Batch): void {
    if (!this.#pendingNacks.isEmpty) for (const delivery of batch) this.#pendingNacks.send(delivery)
    const startedAt = this.#held.finish(batch)
    if (startedAt === undefined) return
    this.#policy.finished(batch.length, startedAt)
    this.#wake()
  }

  ack(delivery: Delivery): void {
    const isFatal = delivery.isIsolated || this.#policy.deliveriesMax === 1
    if (delivery.state === 'lost') {
      delivery.state = 'nacked'
      this.report(() => this.#parts.onLost?.(isFatal ? finalLeaseExpired(delivery) : leaseExpired(delivery)))
    } else if (delivery.interruption !== undefined && !delivery.isAckDeferred) this.fail(delivery, undefined)
    else if (delivery.followsFailure) this.release(delivery)
    // Unlike a release, a nack leaves the attempt in the cancelled job's status.
    else if (mayHaveStopped(delivery)) this.fail(delivery, undefined)
    else if (this.#settle(delivery, 'acked')) {
      this.#settlements.ack(delivery)
      // The cluster confirms the ack of a finished message, even if it finished as a dead letter.
      if (isFatal && delivery.expiresAt <= performance.now())
        this.report(() => this.#parts.onLost?.(finalLeaseExpired(delivery)))
    }
  }

  nack(delivery: Delivery, { error, delayMs }: NackOptions): void {
    if (error !== undefined) this.fail(delivery, failureOf(error), delayMs)
    else if (this.#parts.kind === 'loop' || delivery.interruption !== undefined)
      this.fail(delivery, undefined, delayMs)
    else if (this.#settle(delivery, 'nacked')) {
      delivery.isRedelivered = !delivery.isLastWith(delayMs)
      this.#leases!.add(delivery)
      this.#pendingNacks.add(delivery, delayMs)
      this.#markFollowers(delivery)
    }
  }

  fail(delivery: Delivery, failure: Failure | undefined, delayMs?: number): void {
    const { interruption } = delivery
    if (!this.#settle(delivery, 'nacked')) this.#pendingNacks.send(delivery, failure)
    else if (interruption === undefined) this.#sendNack(delivery, failure, delayMs)
    else {
      this.#settlements.nack(delivery, { error: interruption.message }, 0)
      this.#holdBackPartition(delivery)
    }
  }

  release(delivery: Delivery, delayMs = 0): void {
    if (!this.#settle(delivery, 'released')) return
    this.#settlements.release(delivery, delayMs)
    this.#holdBackPartition(delivery)
  }

  async extend(delivery: Delivery, leaseMs: number | undefined): Promise<void> {
    await this.#leases?.extend(delivery, leaseMs)
    if (delivery.isWatched || delivery.cancellation !== undefined) delivery.signal.throwIfAborted()
  }

  progress(delivery: Delivery, value: unknown): void {
    this.#leases?.progress(delivery, value)
  }

  /** Runs a callback of the user. If it throws, the consumer stops and fails with that error. */
  report(callback: () => void): void {
    try {
      callback()
    } catch (error) {
      this.stopWith(error)
    }
  }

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
    this.#fetches.stop()
    this.#releasePrefetched(() => true)
  }

  /**
   * Stops fetching, waits until the running handlers have finished, their acks and nacks are sent and their hooks have run, and leaves the
   * consumer group.
   */
  close(): Promise<void> {
    this.stop()
    this.#phase = 'closing'
    this.#releasePrefetched(() => true)
    this.#hooks?.close()
    this.#beginClosing()
    return this.closed
  }

  stopAwaitingCallingHook(): void {
    this.#hooks?.stopAwaitingCaller()
  }

  /** Closes without waiting for user code: the signals of running messages abort, and those that it does not release are nacked. */
  async abort(reason: Error): Promise<void> {
    const closed = this.close()
    const { running } = this.#held
    for (const batch of running.keys()) {
      for (const delivery of batch) delivery.interruption = reason
      if (!batch.some(({ isWatched }) => isWatched)) this.abandon(batch, reason)
      else for (const delivery of batch) delivery.abort(reason)
    }
    const settled = async (): Promise<void> => {
      while ([...running.keys()].flat().some(({ state }) => state === 'running')) await this.#change()
    }
    await endsWithin(settled(), RELEASE_MS_MAX)
    for (const batch of running.keys()) this.abandon(batch, reason)
    if (!(await endsWithin(closed, CLEANUP_MS))) this.#cancelling.abort()
    await closed
  }

  /** Stops waiting for the user code of a batch: its messages are nacked, and their signals abort. */
  abandon(batch: Batch, reason: Error): void {
    for (const delivery of batch) {
      this.fail(delivery, { error: reason.message })
      delivery.abort(reason)
      delivery.onAbandoned?.()
    }
    this.finish(batch)
  }

  async flush(): Promise<void> {
    while (!this.isQuiet) await this.#change()
  }

  async #close(): Promise<void> {
    while (this.#held.running.size > 0 || !this.isQuiet || this.#hooks?.isIdle === false) await this.#change()
    this.#leases?.close()
    await leave(this.registration)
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
      while (this.#settlements.isSending) await this.#change()
    }
    await endsWithin(Promise.all([this.#leases.extendDue(), settled()]), CATCH_UP_MS_MAX)
    this.#caughtUpAt = performance.now()
  }

  #createFetchLoop(): FetchLoop {
    return new FetchLoop({
      registration: this.registration,
      capacity: this.#parts.capacity,
      policy: this.#policy,
      isolation: this.#isolation,
      workload: this.#workload,
      // A fetch that overtook a release would receive later messages first.
      mayFetch: () => this.#phase === 'open' && this.#surplus?.isReleasing !== true,
      freeCount: () => this.#freeCount(),
      onFetched: (fetched, leasedAt) => this.#receive(fetched, leasedAt),
      onSkipped: (skipped) => this.#reportSkipped(skipped),
      onEnd: (failure) => {
        if (this.isStopped) return
        this.#failure ??= failure
        this.#phase = 'ending'
      },
      onChange: () => this.#wake(),
    })
  }

  #createHooks(): OutcomeHooks | undefined {
    const { hooks, capacity } = this.#parts
    if (hooks === undefined) return undefined
    return new OutcomeHooks({
      callbacks: hooks.callbacks,
      capacity,
      jobs: this.jobs,
      signal: this.#cancelling.signal,
      onError: (error) => this.report(() => hooks.onError(error)),
      onChange: () => this.#wake(),
    })
  }

  #createSurplus(settling: SettlementsParts): Surplus | undefined {
    if (
      !this.registration.isGroup ||
      !canRelease(this.registration) ||
      this.#parts.capacity.prefetch === 'fixed'
    )
      return undefined
    return new Surplus({
      ...settling,
      held: this.#held,
      leases: this.#leases!,
      neededCount: () => (this.#phase === 'open' ? this.#policy.roomOf(this.#freeCount()) : Infinity),
      onRelease: () => this.#fetches.surplusReleased(),
      onKept: (deliveries) => this.#keep(deliveries),
    })
  }

  /**
   * Returns true if the consumer waits only for new messages. If a group member stops meanwhile, it recalls its long poll
   * from every partition, which also commits a deferred ack.
   */
  #mayAckWait(): boolean {
    return (
      this.#phase === 'open' &&
      this.#fetches.isLongPolling &&
      !this.hasPrefetched &&
      this.registration.isGroup &&
      this.#parts.pool === undefined &&
      this.#hooks === undefined &&
      this.deliveriesMax > 1 &&
      this.#policy.isFollowing
    )
  }

  #freeCount(offeredCount = this.#offeredCount): number {
    if (this.#hooks?.isBacklogged === true) return 0
    if (this.#settlements.isBacklogged || !this.#isolation.mayStart(this.#workload)) return 0
    const { capacity, throttle } = this.#parts
    const freeCount = Math.max(capacity.concurrency - this.runningCount, 0)
    return Math.min(freeCount, offeredCount, throttle?.startsMax ?? Infinity)
  }

  #receive(fetched: Fetched, leasedAt: number): void {
    const deliveries = fetched.messages.map((fields) => {
      const delivery = new Delivery(this, fields, this.#isIsolated(fields, this.deliveriesMax))
      if (fields.expires_in_ms !== undefined) delivery.startBy = leasedAt + fields.expires_in_ms
      return delivery
    })
    this.#leases?.track(deliveries, leasedAt, fetched.lease_ms)
    this.#parts.throttle?.fetched?.(reportOf(fetched, deliveries, leasedAt, this.registration))
    if (this.isStopped || this.#parts.throttle?.startsMax === 0) this.#releaseAll(deliveries)
    else if (this.#fetches.isOutOfOrder) this.#surplus!.release(deliveries)
    else {
      this.#held.add(deliveries)
      this.#surplus?.watch(deliveries, this.#policy.holdMs)
      if (deliveries.some(({ isIsolated }) => isIsolated)) this.#isolation.hold(this.#workload)
    }
  }

  #reportSkipped(skipped: Skipped = {}): void {
    // Without a group there is no default report: the messages may have been deleted before the consumer started.
    const onSkipped = this.#parts.onSkipped ?? (this.registration.isGroup ? printSkipped : undefined)
    for (const [partition, count] of Object.entries(skipped)) this.report(() => onSkipped?.(partition, count))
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

  #sendNack(delivery: Delivery, failure: Failure | undefined, delayMs: number | undefined): void {
    const { cancellation, message } = delivery
    this.#settlements.nack(delivery, failure, delayMs)
    const isExhausted = message.deliveryCount >= Math.max(this.#policy.deliveriesMax, 2)
    if (isExhausted && (delayMs ?? cancellation) === undefined && failure?.isUnrecoverable !== true)
      warnOfNoBackoff(this.registration, message)
    this.#holdBackPartition(delivery)
  }

  /**
   * With `order: 'partition'`: when a message will be redelivered, releases the later messages of its partition too, so
   * that they stay in order.
   */
  #holdBackPartition(failed: Delivery): void {
    if (!this.registration.isPartitionOrdered || failed.followsFailure) return
    this.#markFollowers(failed)
    this.#releasePrefetched(({ message }) => message.partition === failed.message.partition)
  }

  #markFollowers({ message: { partition, offset } }: Delivery): void {
    for (const other of this.#held.runningIn(partition))
      if (other.message.partition === partition && other.message.offset > offset) other.followsFailure = true
  }

  #expire(deliveries: readonly Delivery[]): void {
    const expired = new Set(deliveries)
    const partitions = new Set(
      this.registration.isPartitionOrdered ? deliveries.map(({ message }) => message.partition) : [],
    )
    this.#releasePrefetched((delivery) => expired.has(delivery) || partitions.has(delivery.message.partition))
    for (const delivery of deliveries) {
      if (!this.#settle(delivery, 'lost')) continue
      // A last attempt that ran beside other messages is repeated alone.
      delivery.isRedelivered = !delivery.isIsolated && this.deliveriesMax > 1
      this.#holdBackPartition(delivery)
      delivery.abort(leaseExpired(delivery))
    }
  }

  #releasePrefetched(isReleased: (delivery: Delivery) => boolean): void {
    this.#surplus?.abandon(isReleased)
    this.#releaseAll(this.#held.remove(isReleased))
    this.#wake()
  }

  #releaseAll(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      delivery.state = 'released'
      this.#leases?.delete(delivery)
      if (delivery.ackId !== undefined) this.#settlements.release(delivery)
    }
  }

  #keep(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      delivery.state = 'prefetched'
      this.#leases!.add(delivery)
    }
    this.#held.add(deliveries)
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  #wake(): void {
    this.#parts.pool?.onChange()
    if (this.#waiters.length > 0) for (const resolve of this.#waiters.splice(0)) resolve()
  }
}

/** A handler that has seen its job's cancellation may have returned early. An inbox's ack follows a commit, so it stands. */
function mayHaveStopped(delivery: Delivery): boolean {
  return delivery.cancellation !== undefined && delivery.isWatched && !delivery.isAckDeferred
}

function printSkipped(partition: string, count: number): void {
  console.error(
    `Sluice: ${count} messages of ${partition} were skipped: retention deleted them, or they were dead letters that were redriven or discarded.`,
  )
}
