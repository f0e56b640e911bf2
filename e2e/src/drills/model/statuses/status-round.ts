import { Sluice, type WorkOptions } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import type { SimulatedCluster } from '../../../simulation/simulated-cluster.js'
import { isFinal } from '../../../workload/history.js'
import type { ScenarioResult } from '../../simulate/scenario.js'
import { strictClock } from '../history.js'
import { beginLife, endRun, type JobRecord, lifeOf, resumeFailure, runningOf } from './job-record.js'
import { checkStatuses, isExhausted } from './status-oracle.js'
import { DELIVERIES_MAX, LEASE_MS, type PlannedJob, type StatusPlan, type Step } from './status-plan.js'
import { StatusReader } from './status-reader.js'
import { FAST_MS, StatusWorker } from './status-worker.js'

const TOPIC = 'statuses'
/** Long enough for the acks, nacks and releases in flight, and for the timeout of a shutdown. */
const SETTLE_MS = 60
/** Long enough for a flush, so that a restarted broker has the outcomes only in its database. */
const FLUSH_MS = 5300
/** How long after its cancellation a busy worker may still start a prefetched job, including the latency. */
const PREFETCHED_MS = 280
/** A worker that has started nothing for this long checks its prefetched jobs first, and has not released them yet. */
const STALL_MS = 200
const POLL_MS = 250
const STUCK_MS = 30_000

/** Operates one queue while a worker handles its jobs, and checks every status against the handlers' own record. */
export class StatusRound {
  readonly #plan: StatusPlan
  readonly #cluster: SimulatedCluster
  readonly #admin: Sluice
  readonly #reader: StatusReader
  /** By offset. */
  readonly #jobs: JobRecord[] = []
  readonly #workers: StatusWorker[] = []
  readonly #now = strictClock()
  #gate: Promise<void> = Promise.resolve()
  #consumerId = 0
  #isTakenOver = false

  constructor(plan: StatusPlan, cluster: SimulatedCluster) {
    this.#plan = plan
    this.#cluster = cluster
    this.#admin = new Sluice(cluster.url)
    this.#reader = new StatusReader({ admin: this.#admin, topic: TOPIC, jobs: this.#jobs, now: this.#now })
  }

  async run(): Promise<Pick<ScenarioResult, 'violations' | 'counts'>> {
    const { violations } = this.#reader
    try {
      await this.#create()
      for (const { afterMs, step } of this.#plan.steps) {
        await delay(afterMs)
        await this.#perform(step)
        this.#reader.awaitResults()
        await this.#reader.readStatuses()
        if (!this.#isTakenOver) await this.#readLists(step)
        violations.push(...this.#cluster.inconsistencies())
      }
      await this.#reader.stopWaiting()
      await this.#endWorkers()
    } catch (error) {
      violations.push({ check: 'scenario-failed', detail: messageOf(error) })
    }
    const lives = this.#jobs.flatMap((job) => job.lives)
    const endings = lives.flatMap(({ runs }) => runs.map(({ ending }) => ending))
    return {
      violations: [...checkStatuses(this.#jobs, this.#plan), ...violations],
      counts: {
        'checked statuses': lives.flatMap(({ readings }) => readings).length,
        'retries and replays': lives.length - this.#jobs.length,
        'handlers stopped by a cancellation': endings.filter((ending) => ending === 'stopped').length,
        'releases at a shutdown': endings.filter((ending) => ending === 'released').length,
        'handlers overtaken by a seek': endings.filter((ending) => ending === 'revoked').length,
      },
    }
  }

  async #create(): Promise<void> {
    const { order, retryDelayMs } = this.#plan
    await this.#admin.createTopic(TOPIC, { partitions: 1, partitionsMax: 1 })
    const group = await this.#admin.request('POST', '/consumer/register', {
      topic_name: TOPIC,
      group: 'workers',
      ack: 'each',
      order,
      key_concurrency: order === 'fair' ? 1 : undefined,
      lease_ms: LEASE_MS,
      deliveries_max: DELIVERIES_MAX,
      retry_delay_ms: retryDelayMs,
    })
    this.#consumerId = Number(group['consumer_id'])
    this.#startWorker()
  }

  async #perform(step: Step): Promise<void> {
    switch (step.kind) {
      case 'publish':
        return this.#publish(step.jobs)
      case 'cancel-running':
      case 'cancel-any': {
        const preferred = this.#jobs.filter(step.kind === 'cancel-running' ? runningOf : isOpen)
        const jobs = preferred.length > 0 ? preferred : this.#jobs
        return this.#cancel(jobs[step.pick % jobs.length]!)
      }
      case 'cancel-prefetched':
        return this.#cancelPrefetched()
      case 'seek':
        return this.#seek(step.pick % (this.#jobs.length + 1), step.clearsCancellations)
      case 'retry':
        return this.#retryFailed()
      case 'shutdown':
        await this.#withGateShut(async () => {
          void this.#workers.at(-1)!.shutDown()
          await delay(SETTLE_MS)
        })
        this.#startWorker()
        return
      case 'drain':
        return this.#awaitFinished(() => this.#jobs.filter(isOpen))
      case 'restart-brokers':
        await delay(FLUSH_MS)
        for (const broker of this.#cluster.brokers) broker.kill()
        for (const broker of this.#cluster.brokers) broker.start()
        return this.#cluster.untilReady()
      case 'take-over':
        return this.#takeOver()
    }
  }

  async #readLists({ kind }: Step): Promise<void> {
    const isQuiet = kind === 'drain' || kind === 'restart-brokers'
    await this.#reader.readLists(isQuiet || kind === 'seek' ? 'final' : 'open')
    if (isQuiet) await this.#reader.checkCounts()
  }

  async #publish(planned: readonly PlannedJob[]): Promise<void> {
    // A handler can start before the publish returns.
    const jobs = planned.map((job, i) => ({ ...job, id: '', offset: this.#jobs.length + i, lives: [] }))
    for (const job of jobs) beginLife(job)
    this.#jobs.push(...jobs)
    const receipts = await Promise.all(jobs.map(({ key }) => this.#admin.publish(TOPIC, 'job', { key })))
    for (const [i, receipt] of receipts.entries()) {
      if (receipt.offset !== jobs[i]!.offset) throw new Error('the jobs were stored in another order')
      jobs[i]!.id = this.#admin.job(receipt).id
    }
  }

  async #cancel(job: JobRecord, startsForMs = PREFETCHED_MS): Promise<void> {
    const life = lifeOf(job)
    const askedAt = this.#now()
    await this.#reader.read(job, 'cancel', () => this.#admin.job(job.id).cancel())
    life.cancellation ??= { askedAt, startsUntil: this.#now() + startsForMs }
  }

  /** Fast handlers make a new worker prefetch. They then stall, and the jobs that wait in the worker are cancelled. */
  async #cancelPrefetched(): Promise<void> {
    await this.#endWorkers()
    this.#startWorker({ concurrency: 1 })
    await delay(SETTLE_MS)
    const keys = ['d', 'e', 'f', 'g', 'h', 'i']
    await this.#publish(keys.map((key) => ({ key, script: ['return'] })))
    await delay(FAST_MS * 1.5)
    await this.#withGateShut(async () => {
      await delay(FAST_MS)
      const unstarted = this.#jobs.slice(-keys.length).filter((job) => lifeOf(job).runs.length === 0)
      await Promise.all(unstarted.map((job) => this.#cancel(job, STALL_MS / 2)))
      await delay(STALL_MS)
    })
  }

  /** Slow handlers run through the seek. The worker is replaced, so that each run is clearly before or after it. */
  async #seek(offset: number, clearsCancellations: boolean): Promise<void> {
    await this.#reader.stopWaiting()
    const stopping: JobRecord[] = []
    await this.#withGateShut(async () => {
      void this.#workers.at(-1)!.close()
      await this.#awaitSettled()
      for (const job of this.#jobs) {
        const life = lifeOf(job)
        const { state } = life.readings.at(-1)!
        const isReplayed = job.offset >= offset
        const run = runningOf(job)
        const keepsLease = state === 'cancelling' && !(isReplayed && clearsCancellations)
        if (run !== undefined && !keepsLease) endRun(run, 'revoked', this.#now())
        if (state === 'failed') job.failure = life
        else if (state === 'completed' || state.startsWith('cancel')) job.failure = undefined
        if (!isReplayed) {
          life.passedAt ??= this.#now()
          resumeFailure(job)
        } else if (keepsLease) stopping.push(job)
        else
          beginLife(job, state.startsWith('cancel') && !clearsCancellations ? life.cancellation : undefined)
      }
      await this.#admin.request('POST', '/consumer/seek', {
        consumer_id: this.#consumerId,
        topic_name: TOPIC,
        partition: `${TOPIC}.1`,
        offset,
        clear_cancellations: clearsCancellations,
      })
      if (stopping.length > 0) await this.#reader.readStatuses(stopping)
    })
    // A cancelled job whose handler succeeds before the replay reaches it is replayed.
    while (stopping.some(runningOf)) await delay(POLL_MS)
    if (stopping.length > 0) await delay(SETTLE_MS)
    for (const job of stopping) {
      const { runs, cancellation } = lifeOf(job)
      const hasSucceeded = runs.at(-1)?.ending === 'returned'
      // The cursor can move without a worker, so the replay may have passed the job already.
      if (hasSucceeded) await this.#reader.readStatuses([job])
      if (!hasSucceeded) beginLife(job, cancellation)
      else if (lifeOf(job).readings.at(-1)!.state !== 'completed') beginLife(job)
    }
    this.#startWorker()
  }

  /** Retries each failed job twice at once, and each other job once. Every job has finished before. */
  async #retryFailed(): Promise<void> {
    await this.#reader.stopWaiting()
    await this.#withGateShut(async () => {
      for (const job of this.#jobs) {
        const hasFailed = lifeOf(job).readings.at(-1)!.state === 'failed'
        if (hasFailed) beginLife(job)
        job.failure = undefined
        const calls = Array.from({ length: hasFailed ? 2 : 1 }, () => this.#admin.job(job.id).retry())
        const count = (await Promise.all(calls)).filter(({ retried }) => retried).length
        if (count !== Number(hasFailed))
          this.#reader.violations.push({
            check: 'retry-count',
            detail: `${count} retries of job ${job.offset} took effect`,
          })
      }
    })
  }

  /** The jobs keep their ids, and the unfinished ones get fresh attempts. */
  async #takeOver(): Promise<void> {
    await this.#reader.stopWaiting()
    await this.#endWorkers()
    await this.#awaitSettled()
    // A reinstated lease can outlast its worker.
    await this.#awaitFinished(() =>
      this.#jobs.filter((job) => isOpen(job) && lifeOf(job).cancellation !== undefined),
    )
    for (const job of this.#jobs.filter(isOpen)) beginLife(job)
    this.#isTakenOver = true
    const { order } = this.#plan
    this.#startWorker({
      group: 'successor',
      from: { group: 'workers' },
      order,
      keyConcurrency: order === 'fair' ? 1 : undefined,
      leaseMs: LEASE_MS,
      maxDeliveries: DELIVERIES_MAX,
    })
  }

  /** Reads the statuses once they can no longer change. No worker may fetch or end a run meanwhile. */
  async #awaitSettled(): Promise<void> {
    await delay(SETTLE_MS)
    await this.#reader.readStatuses()
    await this.#awaitFinished(() => this.#jobs.filter((job) => isOpen(job) && isExhausted(lifeOf(job).runs)))
  }

  async #awaitFinished(unfinished: () => readonly JobRecord[]): Promise<void> {
    for (const deadline = performance.now() + STUCK_MS; unfinished().length > 0;) {
      if (performance.now() > deadline) throw new Error(`job ${unfinished()[0]!.offset} does not finish`)
      await delay(POLL_MS)
      const running = unfinished().filter(runningOf)
      await this.#reader.readStatuses(running.length > 0 ? running : unfinished())
    }
  }

  /** Keeps handlers from ending, so that the record shows which runs an operation has met. */
  async #withGateShut(operate: () => Promise<void>): Promise<void> {
    const gate: PromiseWithResolvers<void> = Promise.withResolvers()
    this.#gate = gate.promise
    await operate().finally(() => gate.resolve())
  }

  #startWorker(options: WorkOptions = {}): void {
    const { concurrency, retryDelayMs, storesResults: results } = this.#plan
    this.#workers.push(
      new StatusWorker({
        url: this.#cluster.url,
        topic: TOPIC,
        options: { concurrency, retryDelayMs, results, ...options },
        jobAt: (offset) => this.#jobs[offset]!,
        now: this.#now,
        gate: () => this.#gate,
      }),
    )
  }

  async #endWorkers(): Promise<void> {
    await Promise.all(this.#workers.splice(0).flatMap((worker) => [worker.close(), worker.ended]))
  }
}

function isOpen(job: JobRecord): boolean {
  return !lifeOf(job).readings.some((reading) => isFinal(reading) || reading.state === 'unknown')
}
