import { setImmediate as nextTurn } from 'node:timers/promises'
import { areInvariantsChecked, invariant } from '../invariant.js'
import type { SluiceError } from '../sluice-error.js'
import { endsWithin } from './ends-within.js'
import { type Capacity, FetchPolicy } from './fetch/fetch-policy.js'
import type { Skipped } from './fetch/fetcher.js'
import type { Failure } from './handler/failure.js'
import { TimeSlice } from './handler/time-slice.js'
import type { Delivery } from './held/delivery.js'
import { type Batch, HeldDeliveries } from './held/held-deliveries.js'
import { Isolation } from './held/isolation.js'
import { Leases } from './held/leases.js'
import { PrefetchChecks } from './held/prefetch-checks.js'
import { Intake } from './intake.js'
import { Lifecycle } from './lifecycle.js'
import type { ConsumerOptions } from './options.js'
import { CLEANUP_MS, leave, type Registration } from './registration/registration.js'
import { type JobReportOptions, JobReports } from './settle/job-reports.js'
import { type OutcomeCallbacks, OutcomeHooks } from './settle/outcome-hooks.js'
import { Settler } from './settle/settler.js'
import type { Throttle } from './throttle.js'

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
  /** The links to the `WorkerPool`, if the consumer shares its handlers with the consumers of other topics. */
  readonly pool?: { readonly isolation: Isolation; readonly onChange: () => void } | undefined
  readonly throttle?: Throttle | undefined
}

/** The maximum time for which CPU-bound handlers are paused so that acks and lease extensions can complete. */
const CATCH_UP_MS_MAX = 1000
/** How long user code has to release its messages after the timeout of `close()` has aborted their signals. */
const RELEASE_MS_MAX = 1000

/**
 * One topic of a worker, or one `subscribe()` loop. It assembles an `Intake`, which fetches messages for user code, and a
 * `Settler`, which acks, nacks or releases them, and it stops and closes both. See `docs/internals/worker.md`.
 */
export class Consumer {
  readonly closed: Promise<void>
  readonly registration: Registration
  readonly jobs: JobReports
  readonly intake: Intake
  readonly settler: Settler
  readonly #parts: ConsumerParts
  readonly #lifecycle: Lifecycle
  readonly #leases: Leases | undefined
  readonly #held: HeldDeliveries
  readonly #hooks: OutcomeHooks | undefined
  readonly #slice = new TimeSlice()
  readonly #cancelling = new AbortController()
  #caughtUpAt = 0
  #beginClosing!: () => void

  constructor(registration: Registration, parts: ConsumerParts) {
    const { signal } = this.#cancelling
    const { kind, capacity, pool, throttle } = parts
    this.registration = registration
    this.#parts = parts
    const lifecycle = (this.#lifecycle = new Lifecycle(pool?.onChange))
    const isolation = pool?.isolation ?? new Isolation(lifecycle.wake)
    const policy = new FetchPolicy(capacity, registration)
    const report = (callback: () => void): void => this.report(callback)
    const jobs = (this.jobs = new JobReports({ registration, signal, options: parts.jobOptions, report }))
    const onExpired = (deliveries: readonly Delivery[]): void => this.settler.expire(deliveries)
    const leases = (this.#leases =
      registration.leases &&
      new Leases({ jobs, registration, signal, leaseMs: registration.leases.leaseMs, onExpired }))
    const checks = leases && jobs.areCancellable ? new PrefetchChecks(leases, onExpired) : undefined
    const held = (this.#held = new HeldDeliveries({
      batchSize: capacity.batchSize,
      isPartitionOrdered: registration.isPartitionOrdered,
      startsByPriority: registration.leases?.isUnordered === true,
      canIsolate: () => isolation.isQuiet,
      checks,
      onExpired,
    }))
    const hooks = (this.#hooks = this.#createHooks())
    const shared = { registration, capacity, lifecycle, policy, held, leases, hooks }
    this.settler = new Settler({
      ...shared,
      kind,
      jobs,
      signal,
      onLost: (error) => this.report(() => parts.onLost?.(error)),
      mayAckWait: () => this.#mayAckWait(),
      neededCount: () => this.intake.neededCount,
      onRelease: () => this.intake.fetches.surplusReleased(),
    })
    this.intake = new Intake({
      ...shared,
      checks,
      isolation,
      throttle,
      settler: this.settler,
      onSkipped: (skipped) => this.#reportSkipped(skipped),
    })
    throttle?.watch(lifecycle.wake)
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
      const batch = this.intake.start()
      this.intake.refill(batch === undefined)
      if (batch !== undefined) return batch
      if (this.hasEnded) {
        this.throwIfFailed()
        return undefined
      }
      await this.#lifecycle.change()
    }
  }

  get topic(): string {
    return this.settler.topic
  }

  /** True once the consumer will return no more batches. */
  get hasEnded(): boolean {
    return !this.#lifecycle.isOpen && !this.intake.hasPrefetched && this.intake.isQuiet
  }

  get isStopped(): boolean {
    return this.#lifecycle.isStopped
  }

  /** True if handlers have kept the event loop busy for so long that the caller must call `yield` first. */
  get mustYield(): boolean {
    return this.#slice.isUsedUp(performance.now())
  }

  ack(delivery: Delivery): void {
    this.settler.ack(delivery)
  }

  fail(delivery: Delivery, failure: Failure | undefined, delayMs?: number): void {
    this.settler.fail(delivery, failure, delayMs)
  }

  release(delivery: Delivery): void {
    this.settler.release(delivery)
  }

  /** See `Leases.confirm`. Only a consumer with leases may call it. */
  confirmLeases(batch: Batch): Promise<void> {
    return this.#leases!.confirm(batch)
  }

  /** Frees the concurrency slot and the partitions of a batch whose user code has returned. */
  finish(batch: Batch): void {
    if (areInvariantsChecked())
      // The lease of a delivery that is left `running` would be extended forever.
      invariant(
        batch.every(({ state }) => state !== 'running'),
        'a batch is settled before its handler is free',
      )
    this.settler.sendPendingNacks(batch)
    const startedAt = this.#held.finish(batch)
    if (startedAt === undefined) return
    this.intake.policy.finished(batch.length, startedAt)
    this.#lifecycle.wake()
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
    this.#lifecycle.fail(error)
    this.stop()
  }

  throwIfFailed(): void {
    this.#lifecycle.throwIfFailed()
  }

  /** Stops fetching and releases the prefetched messages. Handlers that are already running continue. */
  stop(): void {
    if (this.isStopped) return
    this.#lifecycle.moveTo('stopped')
    this.intake.fetches.stop()
    this.settler.releasePrefetched(() => true)
  }

  /**
   * Stops fetching, waits until the running handlers have finished, their acks and nacks are sent and their hooks have run, and leaves the
   * consumer group.
   */
  close(): Promise<void> {
    this.stop()
    if (!this.#lifecycle.isClosing) this.#lifecycle.moveTo('closing')
    this.#hooks?.close()
    this.#beginClosing()
    return this.closed
  }

  stopAwaitingCallingHook(): void {
    this.#hooks?.stopAwaitingCaller()
  }

  /**
   * Closes without waiting for user code to finish. It aborts the signals of the running messages. Each message that
   * user code does not release in time then uses a stall or an attempt.
   */
  async abort(reason: Error): Promise<void> {
    const closed = this.close()
    const { running } = this.#held
    for (const batch of running.keys()) {
      for (const delivery of batch) delivery.interruption = reason
      if (!batch.some(({ isWatched }) => isWatched)) this.abandon(batch, reason)
      else for (const delivery of batch) delivery.abort(reason)
    }
    const settled = async (): Promise<void> => {
      while ([...running.keys()].flat().some(({ state }) => state === 'running'))
        await this.#lifecycle.change()
    }
    await endsWithin(settled(), RELEASE_MS_MAX)
    for (const batch of running.keys()) this.abandon(batch, reason)
    if (!(await endsWithin(closed, CLEANUP_MS))) this.#cancelling.abort()
    await closed
  }

  /**
   * Stops waiting for the user code of a batch. Its unsettled messages fail their attempt, and all their signals abort.
   */
  abandon(batch: Batch, reason: Error): void {
    for (const delivery of batch) {
      this.fail(delivery, { error: reason.message })
      delivery.abort(reason)
      delivery.onAbandoned?.()
    }
    this.finish(batch)
  }

  async flush(): Promise<void> {
    while (!this.intake.isQuiet) await this.#lifecycle.change()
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
      while (this.settler.isSending) await this.#lifecycle.change()
    }
    await endsWithin(Promise.all([this.#leases.extendDue(), settled()]), CATCH_UP_MS_MAX)
    this.#caughtUpAt = performance.now()
  }

  async #close(): Promise<void> {
    while (this.#held.running.size > 0 || !this.intake.isQuiet || this.#hooks?.isIdle === false)
      await this.#lifecycle.change()
    this.#lifecycle.moveTo('closed')
    this.#leases?.close()
    await leave(this.registration)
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
      onChange: this.#lifecycle.wake,
    })
  }

  /**
   * Returns whether the cluster may defer an ack, to commit it together with a later write (ADR 74). It may while the
   * consumer waits for nothing but new messages. A group member that stops meanwhile recalls its long poll from every
   * partition, and that recall also commits the deferred ack.
   */
  #mayAckWait(): boolean {
    return (
      this.#lifecycle.isOpen &&
      this.intake.fetches.isLongPolling &&
      !this.intake.hasPrefetched &&
      this.registration.isGroup &&
      this.#parts.pool === undefined &&
      this.#hooks === undefined &&
      !this.intake.policy.expectsFragile &&
      this.intake.policy.isFollowing
    )
  }

  #reportSkipped(skipped: Skipped | undefined): void {
    if (skipped === undefined) return
    // Without a group there is no default report: the messages may have been deleted before the consumer started.
    const onSkipped = this.#parts.onSkipped ?? (this.registration.isGroup ? printSkipped : undefined)
    for (const [partition, count] of Object.entries(skipped)) this.report(() => onSkipped?.(partition, count))
  }
}

function printSkipped(partition: string, count: number): void {
  console.error(
    `Sluice: ${count} messages of ${partition} were skipped: retention deleted them, or they were dead letters that were redriven or discarded.`,
  )
}
