import { invariant } from '../../invariant.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import type { Delivery } from './delivery.js'
import type { JobReports } from '../settle/job-reports.js'
import type { JobValue } from '../settle/job-values.js'
import { MESSAGES_MAX } from '../options.js'
import type { Registration } from '../registration/registration.js'

export interface LeasesParts {
  readonly registration: Registration
  readonly jobs: JobReports
  readonly leaseMs: number
  readonly signal: AbortSignal
  /** Called with deliveries whose leases have expired, or may have. */
  readonly onExpired: (deliveries: readonly Delivery[]) => void
}

const CHECKS_PER_LEASE = 10
/**
 * The fraction of a lease's duration after which the lease is extended. A failed extension request is retried for the
 * same length of time.
 */
const EXTEND_AFTER = 0.25
const PROGRESS_INTERVAL_MS = 1000
/** The delay before progress is first sent. A job that finishes sooner sends only its last value. */
const PROGRESS_DELAY_MS = 20

/**
 * Extends the leases of prefetched and running messages, with one timer for all of them. The timer fires ten times per
 * lease duration while a lease is held, and extends every lease of which a quarter has passed. Progress values are sent as extensions too,
 * and a delivery has at most one extension in flight. A rejected extension tells which leases are lost and which jobs
 * are cancelled.
 */
export class Leases {
  readonly #parts: LeasesParts
  readonly #held = new Set<Delivery>()
  /** The newest unsent progress value of each delivery. */
  readonly #progress = new Map<Delivery, JobValue>()
  #progressTimer: NodeJS.Timeout | undefined
  #leaseMs: number
  #timer: NodeJS.Timeout | undefined
  /** The partition and offset of the previous response's first message, if its lease had expired on arrival. */
  #expiredOnArrival: string | undefined

  constructor(parts: LeasesParts) {
    this.#parts = parts
    this.#leaseMs = parts.leaseMs
  }

  get intervalMs(): number {
    return this.#leaseMs / CHECKS_PER_LEASE
  }

  /**
   * Starts extending the leases of newly fetched messages.
   * @param leaseMs the lease duration that the fetch response reported, which changes with the consumer group's
   * settings
   * @param leasedAt the monotonic time at which the leases began
   */
  track(deliveries: readonly Delivery[], leasedAt: number, leaseMs = this.#leaseMs): void {
    if (leaseMs !== this.#leaseMs) {
      this.#leaseMs = leaseMs
      clearInterval(this.#timer)
      this.#timer = this.#startTimer()
      void this.extendDue()
    }
    if (deliveries.length === 0) return
    const now = performance.now()
    const isExpired = leasedAt + leaseMs <= now
    const { partition, offset } = deliveries[0]!.message
    const expired = isExpired ? `${partition}/${offset}` : undefined
    // If the same message arrives expired twice in a row, its lease counts from now. The link is then slower than the lease,
    // and the consumer would otherwise release the message forever.
    const isRepeated = isExpired && expired === this.#expiredOnArrival
    const expiresAt = (isRepeated ? now : leasedAt) + leaseMs
    this.#expiredOnArrival = isRepeated ? undefined : expired
    for (const delivery of deliveries) {
      delivery.expiresAt = expiresAt
      delivery.checkedAt = now
      this.add(delivery)
    }
    if (!isExpired && now - leasedAt > leaseMs * EXTEND_AFTER) void this.extendDue()
  }

  add(delivery: Delivery): void {
    this.#held.add(delivery)
    this.#timer ??= this.#startTimer()
  }

  delete(delivery: Delivery): void {
    this.#held.delete(delivery)
    if (this.#progress.size > 0) this.#progress.delete(delivery)
  }

  progress(delivery: Delivery, value: unknown): void {
    const progress = this.#held.has(delivery) ? this.#parts.jobs.progressOf(delivery, value) : undefined
    if (progress === undefined) return
    delivery.lastProgress = progress
    this.#queueProgress(delivery, progress)
  }

  #queueProgress(delivery: Delivery, progress: JobValue): void {
    this.#progress.set(delivery, progress)
    this.#progressTimer ??= setTimeout(() => this.#sendProgress(), PROGRESS_DELAY_MS).unref()
  }

  close(): void {
    // The message of a lease that is still held would wait for that lease to expire, and lose an attempt.
    invariant(this.#held.size === 0, 'a closed consumer holds no lease')
    clearTimeout(this.#progressTimer)
    clearInterval(this.#timer)
  }

  /**
   * Extends the leases that are due, and resolves when no extension is in flight. It never rejects: a failed extension
   * is retried at the next periodic check.
   */
  async extendDue(): Promise<void> {
    const now = performance.now()
    // A running delivery counts as expired only if its handler has read `signal`. Any other handler keeps its message,
    // because the cluster accepts a late ack until it redelivers the message.
    const expired = [...this.#held].filter(
      ({ expiresAt, state, isWatched }) => expiresAt <= now && (state === 'prefetched' || isWatched),
    )
    if (expired.length > 0) this.#parts.onExpired(expired)
    const dueBefore = now + this.#leaseMs * (1 - EXTEND_AFTER)
    const due = [...this.#held].filter(({ extension, expiresAt }) => !extension && expiresAt < dueBefore)
    for (let at = 0; at < due.length; at += MESSAGES_MAX)
      void this.#extend(due.slice(at, at + MESSAGES_MAX), this.#leaseMs, this.#leaseMs * EXTEND_AFTER)
    await extensionsOf(this.#held)
  }

  /**
   * Extends the lease of one message now, to `leaseMs` or the consumer group's lease duration, whichever is longer.
   * @throws SluiceError
   */
  async extend(delivery: Delivery, leaseMs = 0): Promise<void> {
    // An earlier extension that is still in flight is awaited, because it would shorten the lease again if it arrived
    // last.
    while (delivery.extension !== undefined) await delivery.extension
    if (this.#held.has(delivery))
      await this.#extend([delivery], Math.max(leaseMs, this.#leaseMs), this.#parts.registration.timeoutMs)
  }

  /** Extends leases whether or not they are due. It never rejects. */
  async extendNow(deliveries: readonly Delivery[]): Promise<void> {
    await extensionsOf(deliveries)
    const idle = deliveries.filter((delivery) => this.#held.has(delivery) && !delivery.extension)
    if (idle.length > 0) void this.#extend(idle, this.#leaseMs, this.#leaseMs * EXTEND_AFTER)
    await extensionsOf(deliveries)
  }

  /**
   * Extends leases with a request that begins after this call. When it resolves, each delivery is cancelled or lost,
   * unless the cluster has confirmed its lease.
   * @throws SluiceError if the cluster has not responded
   */
  async confirm(deliveries: readonly Delivery[]): Promise<void> {
    while (deliveries.some(({ extension }) => extension !== undefined)) await extensionsOf(deliveries)
    const held = deliveries.filter((delivery) => this.#held.has(delivery))
    if (held.length > 0) await this.#extend(held, this.#leaseMs, this.#leaseMs * EXTEND_AFTER)
  }

  #startTimer(): NodeJS.Timeout {
    return setInterval(() => {
      if (this.#held.size > 0) return void this.extendDue()
      clearInterval(this.#timer)
      this.#timer = undefined
    }, this.intervalMs).unref()
  }

  #extend(deliveries: readonly Delivery[], leaseMs: number, retryMs: number): Promise<void> {
    return this.#inFlight(deliveries, this.#request(deliveries, leaseMs, retryMs))
  }

  #sendProgress(): void {
    this.#progressTimer = undefined
    if (this.#progress.size === 0) return
    this.#progressTimer = setTimeout(() => this.#sendProgress(), PROGRESS_INTERVAL_MS).unref()
    const { jobs, signal } = this.#parts
    // A delivery with a request in flight waits for the next interval, so that its progress values arrive in order.
    const due = new Map([...this.#progress].filter(([{ extension }]) => extension === undefined))
    for (const delivery of due.keys()) this.#progress.delete(delivery)
    if (due.size === 0) return
    const sent = jobs.sendProgress(due, { deadline: 0, signal }, async (error, part) => {
      if (isCode(error, 'LEASE_EXPIRED')) await this.#handle(rejectionOf(error, part))
      else
        for (const delivery of part)
          if (this.#held.has(delivery) && !this.#progress.has(delivery))
            this.#queueProgress(delivery, due.get(delivery)!)
    })
    void this.#inFlight([...due.keys()], sent)
  }

  #inFlight(deliveries: readonly Delivery[], request: Promise<void>): Promise<void> {
    const extension = request
      .catch(() => undefined)
      .then(() => {
        for (const delivery of deliveries) delivery.extension = undefined
      })
    for (const delivery of deliveries) delivery.extension = extension
    return request
  }

  async #request(deliveries: readonly Delivery[], leaseMs: number, retryMs: number): Promise<void> {
    const { registration, signal } = this.#parts
    const { requests, identity, member } = registration
    const body = { ...identity, member, ack_ids: deliveries.map(({ ackId }) => ackId), lease_ms: leaseMs }
    const sentAt = performance.now()
    const rejection = await requests
      .post('consumer/extend', body, { deadline: sentAt + retryMs, signal })
      .then(
        () => undefined,
        (error: unknown) => {
          if (!isCode(error, 'LEASE_EXPIRED')) throw error
          return rejectionOf(error, deliveries)
        },
      )
    const lost = new Set(rejection?.lost)
    const now = performance.now()
    for (const delivery of deliveries) {
      if (lost.has(delivery)) continue
      delivery.expiresAt = sentAt + leaseMs
      delivery.checkedAt = now
    }
    if (rejection !== undefined) await this.#handle(rejection)
  }

  /**
   * Handles a rejected extension. Lost deliveries expire, and cancelled ones that have not started are released. A
   * cancelled job that is running has its signal aborted, but keeps its lease, and so its key, until its handler has
   * stopped.
   */
  async #handle({ lost, cancelled }: Rejection): Promise<void> {
    this.#expire([...lost, ...cancelled].filter(({ state }) => state !== 'running'))
    for (const delivery of cancelled)
      if (delivery.state === 'running' && delivery.cancellation === undefined)
        delivery.cancel(jobCancelled(delivery))
    const running = lost.filter(({ state }) => state === 'running')
    // A forced cancellation ends the job's lease, which then looks like a lost one.
    for (const delivery of await this.#parts.jobs.findCancelled(running)) {
      if (!this.#held.has(delivery)) continue
      this.delete(delivery)
      delivery.cancel(jobCancelled(delivery))
    }
    this.#expire(running.filter(({ cancellation }) => cancellation === undefined))
  }

  #expire(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) delivery.expiresAt = 0
    const expired = deliveries.filter((delivery) => this.#held.has(delivery))
    if (expired.length > 0) this.#parts.onExpired(expired)
  }
}

/** The deliveries whose leases were not extended, and those that were extended although their jobs are cancelled. */
type Rejection = Record<'lost' | 'cancelled', readonly Delivery[]>

function rejectionOf(error: unknown, deliveries: readonly Delivery[]): Rejection {
  const { response } = error as SluiceError
  const rejected = new Set(response['ack_ids'] as readonly unknown[])
  const cancelled = new Set(response['cancelled'] as readonly unknown[] | undefined)
  return {
    lost: deliveries.filter(({ ackId }) => rejected.has(ackId) && !cancelled.has(ackId)),
    cancelled: deliveries.filter(({ ackId }) => cancelled.has(ackId)),
  }
}

export function jobCancelled({ message }: Delivery): SluiceError {
  return new SluiceError('JOB_CANCELLED', `Job ${message.jobId} was cancelled.`, {
    retriable: false,
    outcome: 'no',
  })
}

/** Resolves when the extensions in flight have ended. */
export async function extensionsOf(deliveries: Iterable<Delivery>): Promise<void> {
  for (const extension of new Set(Array.from(deliveries, (delivery) => delivery.extension))) await extension
}

export function leaseExpired({ message }: Delivery): SluiceError {
  const text = `The lease of the message at offset ${message.offset} of ${message.partition} was lost, so another worker may handle it.`
  return new SluiceError('LEASE_EXPIRED', text, { retriable: false, outcome: 'no' })
}

export function finalLeaseExpired({ message }: Delivery): SluiceError {
  const text =
    `The message at offset ${message.offset} of ${message.partition} was handled after the lease of its final attempt expired, ` +
    'so it may have been dead-lettered too. Raise leaseMs, or call message.extend() before blocking the event loop.'
  return new SluiceError('LEASE_EXPIRED', text, { retriable: false, outcome: 'unknown' })
}
