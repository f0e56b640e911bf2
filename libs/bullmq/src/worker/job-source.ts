import { setImmediate as nextTurn } from 'node:timers/promises'
import type { JobJson, WorkerOptions } from 'bullmq'
import { codeOf, isMissing, STALLED_TOO_OFTEN } from '../errors.js'
import { firstOf } from '../first-of.js'
import { startedJson } from '../jobs/job-json.js'
import { dueRetries } from '../jobs/lists.js'
import { nextRunOf } from '../next-run.js'
import { type Lock, unlock } from '../queue/lock.js'
import { limitedMsOf } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { endAttempt } from './attempts.js'
import { type Arrival, Feed } from './feed.js'
import { Housekeeping } from './housekeeping.js'
import { crashesMaxOf, groupOptionsOf, leaseMsOf, lockMsOf, workerNameOf } from './worker-options.js'

/** The result of a fetch, in the form that BullMQ expects. It is empty if there is no job. */
export type NextJob = [
  job?: JobJson | undefined,
  id?: string | undefined,
  rateLimitMs?: number,
  nextDueAt?: number,
]

const TICK_MS = 100
/** The interval of the timer while the worker has no job. */
const IDLE_TICK_MS = 1000
/** How long a fetch waits for a job that the broker reports as waiting. */
const DELIVERY_MS = 1000
/** How long a fetch waits for a job that is leased, perhaps to this worker. */
const IN_FLIGHT_MS = 10
/** How long a worker counts as busy after it has seen a backlog. */
const BUSY_MS = 100
/** How long BullMQ's main loop may collect jobs before it starts them: as they are published, and from a backlog. */
const COLLECTING_MS = { steady: 100, backlog: 3000 }
/** The form of the tokens of BullMQ's main loop: the worker's id and a counter. */
const MAIN_LOOP_TOKEN = /^[\da-f-]{36}:\d+$/
const ERROR_PAUSE_MS = 1000
/** Half of the idle time after which `sluice group delete` takes a group for unused. */
const HEARTBEAT_MS = 5000
const STALLED_IDS_MAX = 10_000

/**
 * Supplies one BullMQ worker with jobs, and owns their locks. A fetch takes a ready message from the `Feed`. If none is
 * ready, it reads the group's lag to decide whether a delivery is worth waiting for. A timer ends the locks that BullMQ has
 * not renewed.
 */
export class JobSource {
  readonly #housekeeping: Housekeeping
  /**
   * The ids of the jobs that this worker has received after a stall, and that `moveStalledJobsToWait()` has not
   * reported yet.
   */
  readonly stalledIds: string[] = []
  readonly #queue: SharedQueue
  readonly #options: WorkerOptions
  readonly #onError: (error: unknown) => void
  readonly #workerName: string
  readonly #feed: Feed
  readonly #readBacklog = nextRunOf(() => this.#backlog())
  #timer: NodeJS.Timeout | undefined
  #tickMs: number | undefined
  #consumerId: number | undefined
  #interruptionCount = 0
  /** In monotonic milliseconds. */
  #heartbeatDueAt = 0
  #isClosed = false
  #hasFinishedJobs = false
  /** Whether the last wait has timed out without a message, so that the next fetch need not ask for the backlog. */
  #isQuiet = false
  /** The last time at which a job was waiting when an attempt ended, in monotonic milliseconds. */
  #backloggedAt = -Infinity
  /** When the main loop received the first of the jobs that it has not started, in monotonic milliseconds. */
  #collectingSince: number | undefined
  #collectionEnd: NodeJS.Immediate | undefined

  constructor(queue: SharedQueue, options: WorkerOptions, report: (error: unknown) => void) {
    // A missing topic or group is created again, so only a failure of that is an error.
    const onError = (error: unknown): void =>
      isMissing(error) ? void queue.verifier.recover().catch(report) : report(error)
    const workerName = workerNameOf(options)
    this.#housekeeping = new Housekeeping(queue, onError)
    this.#queue = queue
    this.#options = options
    this.#onError = onError
    this.#workerName = workerName
    this.#feed = new Feed(queue, options.concurrency ?? 1, () => ({
      ...groupOptionsOf(options, queue.notes),
      workerName,
      // `INVALID_RESULT` is not reported, because `complete()` stores a rejected result as a note.
      onError: (error) => {
        if (codeOf(error) !== 'INVALID_RESULT') onError(error)
      },
    }))
  }

  /**
   * Returns the next job, or an empty result. It waits briefly for jobs that the broker already has, but not for new
   * ones.
   */
  next(token: string, ready: Promise<void>): Promise<NextJob> {
    const isInterrupted = this.#watchInterruption()
    return this.#feed.wanting(async () => {
      try {
        await ready
        return await this.#queue.verifier.recovering(() =>
          MAIN_LOOP_TOKEN.test(token)
            ? this.#collect(token, isInterrupted)
            : this.#fetch(token, isInterrupted),
        )
      } catch (error) {
        // BullMQ retries immediately, so the pause prevents a busy loop.
        const until = performance.now() + ERROR_PAUSE_MS
        while (!isInterrupted() && performance.now() < until)
          await this.#feed.wakeup.wait(until - performance.now())
        throw error
      }
    })
  }

  /** Fetches the next job once an attempt has ended. It rejects only if `ending` rejects. */
  nextAfter(token: string, ending: Promise<void>): Promise<NextJob> {
    const isInterrupted = this.#watchInterruption()
    return this.#feed.wanting(async () => {
      await ending
      this.#hasFinishedJobs = true
      this.#reportUnlessBusy()
      return this.#fetch(token, isInterrupted).catch((error: unknown): NextJob => {
        this.#onError(error)
        return []
      })
    })
  }

  /** Waits until a job is ready, or for the timeout. Returns false if it was interrupted. */
  wait(timeoutMs: number): Promise<boolean> {
    const isInterrupted = this.#watchInterruption()
    return this.#feed.wanting(async () => {
      // BullMQ keeps calling after `disconnect()`, so the pause prevents a busy loop.
      if (this.#isClosed) await this.#feed.wakeup.wait(TICK_MS)
      // BullMQ starts the jobs that it has collected only while it waits.
      else if (this.#feed.hasReady) await nextTurn()
      else if (limitedMsOf(this.#queue.notes) === 0) {
        if (this.#startFeed()) this.#isQuiet = !(await this.#feed.wakeup.wait(timeoutMs))
      }
      return !isInterrupted()
    })
  }

  /** Leaves a group that has been created again or restored. The next fetch joins the current one. */
  restart(): void {
    this.#consumerId = undefined
    this.#feed.stop()
  }

  interrupt(): void {
    this.#interruptionCount++
    this.#feed.stop()
  }

  /** Stops fetching, and releases the running jobs, which are redelivered when their locks would have expired. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.interrupt()
    clearInterval(this.#timer)
    await Promise.all(this.#ownLocks().map((lock) => this.#stall(lock)))
    await Promise.all([this.#feed.close(), this.#housekeeping.close()])
  }

  /** Sends the events of an attempt immediately if the worker has no backlog, because `waitUntilFinished()` waits for them. */
  #reportUnlessBusy(): void {
    const now = performance.now()
    if (this.#feed.hasReady || this.#feed.hasArriving) {
      this.#backloggedAt = now
      this.#queue.events.expectMore()
    } else if (now - this.#backloggedAt > BUSY_MS) this.#queue.events.hurry()
  }

  /** Returns a function that tells whether the source has been interrupted or closed since this call. */
  #watchInterruption(): () => boolean {
    const count = this.#interruptionCount
    return () => this.#isClosed || count !== this.#interruptionCount
  }

  /**
   * Fetches a job for BullMQ's main loop. That loop starts no job until a fetch is empty or its concurrency is reached, so
   * steady deliveries would otherwise make it hold jobs whose locks it does not renew, and then start them in a burst.
   */
  async #collect(token: string, isInterrupted: () => boolean): Promise<NextJob> {
    const since = this.#collectingSince
    this.#collectingSince = undefined
    clearImmediate(this.#collectionEnd)
    // Without stalls, a crash would also fail the jobs that were fetched ahead.
    if (since !== undefined && crashesMaxOf(this.#options) > 0) this.#feed.expectMore()
    if (since !== undefined && !this.#feed.hasReady && (await this.#hasCollectedEnough(since))) return []
    const next = await this.#fetch(token, isInterrupted, (since ?? Infinity) + this.#collectingMsMax)
    if (next[0] === undefined) return next
    this.#collectingSince = since ?? performance.now()
    // The loop has started its jobs unless it fetches again in this turn.
    this.#collectionEnd = setImmediate(() => (this.#collectingSince = undefined))
    return next
  }

  /** Returns whether the main loop should start its jobs. It collects a backlog for longer, because an empty fetch emits `drained`. */
  async #hasCollectedEnough(since: number): Promise<boolean> {
    const elapsedMs = performance.now() - since
    if (elapsedMs < COLLECTING_MS.steady) return false
    if (elapsedMs > this.#collectingMsMax) return true
    return (await this.#readBacklog()) !== 'waiting'
  }

  /** BullMQ does not renew the locks of the jobs that it has not started. */
  get #collectingMsMax(): number {
    return Math.min(COLLECTING_MS.backlog, lockMsOf(this.#options) / 4)
  }

  /** @param endsAt the monotonic time after which it expects no further delivery */
  async #fetch(token: string, isInterrupted: () => boolean, endsAt = Infinity): Promise<NextJob> {
    const [feed, { notes }] = [this.#feed, this.#queue]
    if (limitedMsOf(notes) > 0) await notes.refresh()
    // The backlog also decides when to publish `drained`.
    const isQuiet = this.#isQuiet && !this.#hasFinishedJobs
    this.#isQuiet = false
    let deadline = isQuiet ? 0 : Math.min(performance.now() + DELIVERY_MS, endsAt)
    while (!isInterrupted()) {
      if (limitedMsOf(notes) > 0) return [undefined, undefined, limitedMsOf(notes)]
      if (this.#timer === undefined) this.#tickEvery(TICK_MS)
      if (!this.#startFeed()) {
        await this.#queue.ready()
        continue
      }
      const arrival = feed.take()
      if (arrival !== undefined) return this.#lock(arrival, token)
      if (feed.hasArriving) await feed.wakeup.wait(DELIVERY_MS)
      else if (performance.now() >= deadline) break
      else if (!(await this.#awaitDelivery())) deadline = 0
    }
    return []
  }

  /**
   * Starts the feed. Returns false instead if the queue must be verified first, because a native worker would create a
   * missing queue without its settings.
   */
  #startFeed(): boolean {
    try {
      if (this.#queue.verifier.isVerified) this.#feed.start()
    } catch (error) {
      if (!isMissing(error)) throw error
      this.#onError(error)
    }
    return this.#queue.verifier.isVerified
  }

  /** Waits briefly for a message. Returns false if the broker has none for this worker. */
  async #awaitDelivery(): Promise<boolean> {
    const feed = this.#feed
    const reading = this.#readBacklog()
    await feed.wakeup.wait(DELIVERY_MS, reading)
    if (feed.hasReady) return true
    const backlog = await reading
    if (backlog !== 'none') await feed.wakeup.wait(IN_FLIGHT_MS)
    return backlog === 'waiting'
  }

  /**
   * Returns whether this worker can expect a delivery (`waiting`), may have one in flight (`leased`), or neither. It also
   * publishes `drained`.
   */
  async #backlog(): Promise<'none' | 'leased' | 'waiting'> {
    const { events } = this.#queue
    const { lag = 0, leased = 0, backing_off: backingOff = 0 } = await this.#readLag()
    const hasWaiting =
      lag > leased + backingOff || (backingOff > 0 && (await dueRetries(this.#queue, 100)).length > 0)
    if (!hasWaiting && leased + backingOff === 0 && this.#hasFinishedJobs) {
      this.#hasFinishedJobs = false
      events.add('drained')
    }
    if (hasWaiting) {
      const { paused, settings } = await this.#queue.group()
      if (paused !== true && (settings.rate_limit ?? 0) === 0) return 'waiting'
    }
    const { takenCount } = this.#feed
    if (takenCount === 0 && lag > 0 && (await this.#hasLease())) return 'waiting'
    return leased > takenCount ? 'leased' : 'none'
  }

  async #readLag(): Promise<Record<string, number>> {
    const { sluice, topic } = this.#queue
    this.#consumerId ??= (await this.#queue.group()).consumer_id
    const response = await sluice
      .request('GET', `/consumer/lag?topic=${topic}&consumer_id=${this.#consumerId}`)
      .catch((error: unknown) => {
        this.#consumerId = undefined
        throw error
      })
    return response as Record<string, number>
  }

  /** A paused worker sends no other request. If its group were deleted as idle, its resume would rerun every job. */
  #keepGroupActive(now: number): void {
    if (!this.#feed.isFetching && now < this.#heartbeatDueAt) return
    this.#heartbeatDueAt = now + HEARTBEAT_MS
    // The next fetch reports a failure that lasts.
    if (!this.#feed.isFetching) this.#readLag().catch(() => undefined)
  }

  /** Returns whether one of the 100 newest active jobs is leased to this worker. */
  async #hasLease(): Promise<boolean> {
    const active = await firstOf(this.#queue.native.jobs({ state: 'active', order: 'newest', limit: 100 }))
    return active.some(({ worker }) => worker === this.#workerName)
  }

  #lock(arrival: Arrival, token: string): NextJob {
    const { notes, locks, events } = this.#queue
    const { name, maxStalledCount = 1 } = this.#options
    const { message } = arrival
    const job = startedJson(notes, message)
    this.#tickEvery(TICK_MS)
    this.#housekeeping.noteJob()
    if (name !== undefined) job.processedBy = name
    if (message.previousLeaseExpired || notes.get('history', message.receiptId)?.endedInStall === true) {
      const stallsMax = message.previousLeaseExpired ? crashesMaxOf(this.#options) : maxStalledCount
      // BullMQ exempts a scheduler's jobs from `maxStalledCount`.
      if (job.stalledCounter > stallsMax && job.repeatJobKey === undefined)
        job.deferredFailure = STALLED_TOO_OFTEN
      if (this.stalledIds.length < STALLED_IDS_MAX) this.stalledIds.push(job.id)
      events.add('stalled', { jobId: job.id })
    }
    // If this process still has a lock for the job, that earlier attempt has lost its lease, and is ended.
    locks.get(job.id)?.end()
    const leasedUntil = this.#leasedUntil
    locks.set(job.id, {
      ...arrival,
      job,
      token,
      workerName: this.#workerName,
      expiresAt: performance.now() + lockMsOf(this.#options),
      leasedUntil,
      tickDueAt: leasedUntil,
      progressWriteCount: 0,
      logCount: job.attemptsStarted === 1 ? 0 : undefined,
    })
    events.add('active', { jobId: job.id, prev: 'waiting' })
    return [job, job.id, 0, 0]
  }

  #tick(): void {
    this.#feed.releaseUnclaimed()
    this.#housekeeping.tick()
    const [now, dueAt] = [performance.now(), this.#leasedUntil]
    this.#keepGroupActive(now)
    const locks = this.#ownLocks()
    for (const lock of locks) {
      if (now <= lock.tickDueAt) lock.tickDueAt = dueAt
      if (lock.expiresAt < now) void this.#stall(lock)
    }
    const isBusy = locks.length > 0 || this.#feed.hasReady || this.#queue.trims.size > 0
    this.#tickEvery(isBusy ? TICK_MS : IDLE_TICK_MS)
  }

  #tickEvery(tickMs: number): void {
    if (tickMs === this.#tickMs || this.#isClosed) return
    this.#tickMs = tickMs
    clearInterval(this.#timer)
    this.#timer = setInterval(() => this.#tick(), tickMs).unref()
  }

  /** The time until which a valid lease lasts. The client library extends it well before half of it has passed. */
  get #leasedUntil(): number {
    return performance.now() + leaseMsOf(this.#options) / 2
  }

  #ownLocks(): Lock[] {
    return [...this.#queue.locks.values()].filter(({ workerName }) => workerName === this.#workerName)
  }

  /** Ends an attempt whose lock BullMQ no longer renews. Otherwise, the client library would extend the lease forever. */
  async #stall(lock: Lock): Promise<void> {
    unlock(this.#queue.locks, lock)
    const delayMs = Math.max(lock.expiresAt - performance.now(), 0)
    await endAttempt(this.#queue, lock, { kind: 'stall', command: 'moveStalledJobsToWait', delayMs }).catch(
      this.#onError,
    )
  }
}
