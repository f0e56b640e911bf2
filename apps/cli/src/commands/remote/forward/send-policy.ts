import type { Clock } from '@sluice/foundation'
import { AttemptGuard } from './attempt-guard.js'
import { CircuitBreaker, FAILURES_MAX, type Job } from './circuit-breaker.js'
import type { ForwardOutcome } from './outcome.js'
import { RecentIds } from './recent-ids.js'

/** After this many bad messages in a row, one retry of each is postponed, because the cluster delivers retries first. */
const LONG_RUN = { requestsMin: 50, delayMs: 10_000, rememberedMax: 100_000 } as const

/** Combines the circuit breaker, which pauses all requests, with the attempt guard, which postpones single messages. */
export class SendPolicy {
  readonly breaker: CircuitBreaker
  readonly guard: AttemptGuard
  readonly #requestNumbers = new WeakMap<Job, number>()
  readonly #yielded = new RecentIds(LONG_RUN.rememberedMax)
  #requestsSinceSuccess = 0

  constructor(clock: Clock) {
    this.breaker = new CircuitBreaker(clock)
    this.guard = new AttemptGuard(clock)
  }

  get state(): 'up' | 'failing' | 'down' {
    if (this.breaker.isDown) return 'down'
    return this.guard.isActive ? 'failing' : 'up'
  }

  /** A run of bad messages is passed in batches, because a round trip to the cluster often takes longer than a rejection. */
  get mayPrefetch(): boolean {
    return this.#requestsSinceSuccess >= FAILURES_MAX && this.breaker.startsMax === Infinity
  }

  /** Returns the milliseconds by which to postpone a message, or undefined if it may be sent. `record` must then follow. */
  admit(job: Job): number | undefined {
    const isLongRun = this.#requestsSinceSuccess >= LONG_RUN.requestsMin && this.state === 'up'
    if (isLongRun && job.deliveryCount > 1 && !this.#yielded.has(job.jobId)) {
      this.#yielded.add(job.jobId)
      return LONG_RUN.delayMs + this.guard.postpone()
    }
    const delayMs = this.guard.mustWait(job) ? this.guard.postpone() : this.breaker.admit(job)
    if (delayMs === undefined) this.#requestNumbers.set(job, this.guard.start(job))
    return delayMs
  }

  /**
   * @param outcome undefined if the request was aborted
   * @returns for a failure that uses no attempt, the milliseconds by which to postpone the message
   */
  record(job: Job, outcome: ForwardOutcome | undefined): number | undefined {
    const { breaker, guard } = this
    this.#requestsSinceSuccess = outcome?.kind === 'delivered' ? 0 : this.#requestsSinceSuccess + 1
    if (outcome?.kind !== 'failed') {
      breaker.record(job, outcome?.kind ?? 'aborted')
      if (outcome?.kind === 'delivered') guard.succeeded(job, this.#requestNumbers.get(job)!)
      if (outcome?.kind === 'rejected') guard.forget(job)
      if (outcome?.kind === 'postponed' && outcome.isRateLimit) breaker.slowDown(job, outcome.retryAfter)
      return undefined
    }
    const isOutage = outcome.cause === 'endpoint' || (outcome.cause === 'unknown' && guard.isExhausted)
    breaker.record(job, isOutage ? 'failed' : 'reached')
    if (outcome.cause !== 'message') return guard.failed(job) ? undefined : guard.postpone()
    guard.forget(job)
    return undefined
  }
}
