import { type RequestOptions, newKey } from '../../requests/cluster-requests.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { lagOf } from '../registration/consumer-identity.js'
import { LastAttemptSharing } from '../compat/last-attempt-sharing.js'
import { canRelease } from '../compat/legacy-cluster.js'
import { postWithNewerFields } from '../compat/newer-fields.js'
import type { MessageFields } from '../handler/received-message.js'
import { cleanupOptions, type Registration } from '../registration/registration.js'

/** The number of messages that were deleted before the consumer handled them, as by retention, by partition name. */
export type Skipped = Readonly<Record<string, number>>

/** A response of POST /consumer/consume. */
export interface Fetched {
  readonly messages: readonly MessageFields[]
  readonly skipped?: Skipped
  /**
   * Set if the cluster has withheld a job that a crash would fail. The job waits for a fetch from a consumer that holds
   * no other messages, or for a fetch with `starts_at_once` (see `FetchLoop`).
   */
  readonly last_attempt_waits?: boolean
  /** Set if the cluster has delivered or withheld a fragile job, which the expiry of its lease would fail. */
  readonly avoid_prefetch?: boolean
  readonly max_stalls?: number
  readonly lease_ms?: number
  /** The group's `maxDeliveries`. Clusters before 0.4.0 do not report it. */
  readonly max_deliveries?: number
  /** How long the request waited before its messages were leased, in milliseconds. */
  readonly waited_ms?: number
  /** Set if messages may be held back by a rate limit, or with `order: 'time'` until their reordering window ends. */
  readonly held?: boolean
  readonly paused?: boolean
  readonly rate_limit?: number
  readonly key_concurrency?: number
  readonly key_rate_limit?: number
}

/**
 * How long a consumer without per-message acknowledgement retries a fetch. It must stay below the ten minutes for which
 * the cluster remembers a request. A later retry would count as a new fetch, and the consumer would never receive the
 * messages of a lost response.
 */
const RETRY_MS = 300_000
/**
 * How long after its deadline a fetch must fail for the process to count as having been suspended. No attempt of a
 * request takes that long.
 */
const SUSPENDED_MS = 120_000
const NOTHING: Fetched = { messages: [] }

/**
 * Sends a consumer's fetch requests, one at a time. A failed request is retried with the same idempotency key, so that
 * the messages of a lost response are not lost with it. A consumer with leases retries for as long as the cluster is
 * unavailable. An ephemeral consumer whose registration has expired registers again, and continues.
 */
export class Fetcher {
  readonly #registration: Registration
  readonly #stopping = new AbortController()
  readonly #onFailure: (error: SluiceError) => void
  readonly #onSkipped: (skipped: Skipped | undefined) => void
  readonly #sharing: LastAttemptSharing<Fetched>
  #previousLag: number | undefined
  /** The earliest monotonic time at which the latest attempt of a fetch can have been sent. */
  #sentAt = 0
  #interrupting: AbortController | undefined

  /**
   * @param onSkipped called when a failed request reports deleted messages, because the retry will not report them
   * again
   */
  constructor(registration: Registration, onSkipped: (skipped: Skipped | undefined) => void) {
    this.#registration = registration
    this.#sharing = new LastAttemptSharing(registration, this.#consume.bind(this))
    this.#onSkipped = (skipped) => {
      registration.ephemeral?.skipped(skipped)
      onSkipped(skipped)
    }
    this.#onFailure = ({ response }) => {
      this.#sentAt = performance.now()
      this.#onSkipped(response['skipped'] as Skipped | undefined)
    }
  }

  /**
   * Returns the monotonic time at which the leases of the latest response began, in milliseconds. The response may be
   * much older than it seems, if this process was paused or its event loop was blocked while the fetch was waiting.
   */
  leasedAt({ waited_ms, max_deliveries }: Fetched): number {
    const now = performance.now()
    // Clusters before 0.4.0 report neither field, so their leases count from now.
    return max_deliveries === undefined ? now : Math.min(this.#sentAt + (waited_ms ?? 0), now)
  }

  get isStopped(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Aborts the fetch request in flight. `fetch` may still return messages, which the caller has to release. */
  stop(): void {
    this.#stopping.abort()
    this.interrupt()
  }

  /** Ends the wait of an interruptible fetch, which then returns the messages that are available. */
  interrupt(): void {
    this.#interrupting?.abort()
  }

  /**
   * Fetches up to `countMax` messages, and long-polls for up to `waitMs` if there are none.
   * @param holding request fields that stop the cluster from delivering a message's last attempt while the consumer
   * holds other messages
   * @throws SluiceError
   */
  async fetch(countMax: number, waitMs: number, holding: object, isInterruptible: boolean): Promise<Fetched> {
    const { member, leases, ephemeral } = this.#registration
    const { signal } = this.#stopping
    const fields = { member, max_messages: countMax, wait_ms: waitMs }
    for (;;) {
      const deadline = leases === undefined ? performance.now() + RETRY_MS : Number.POSITIVE_INFINITY
      const idempotencyKey = newKey()
      this.#sentAt = performance.now()
      try {
        const options = { deadline, waitMs, signal, idempotencyKey, onFailure: this.#onFailure }
        const fetched = await (isInterruptible
          ? this.#consumeInterruptibly(fields, holding, options)
          : this.#sharing.consume(fields, holding, options))
        ephemeral?.skipped(fetched.skipped)
        ephemeral?.received(fetched.messages)
        return fetched
      } catch (error) {
        if (signal.aborted) return this.#recall(idempotencyKey)
        if (ephemeral === undefined || !needsNewRegistration(error, deadline)) throw error
        this.#onSkipped(await ephemeral.resume({ deadline: performance.now() + RETRY_MS, signal }))
      }
    }
  }

  /**
   * Returns whether every message has been delivered, or the consumer is paused. Call it after an empty fetch.
   * @throws SluiceError
   */
  async isDrained({ held, paused }: Fetched): Promise<boolean> {
    if (paused === true) return true
    if (held === true) return false
    const { requests, identity, timeoutMs } = this.#registration
    const options = { deadline: performance.now() + timeoutMs, signal: this.#stopping.signal }
    const {
      undelivered,
      parked = 0,
      leased,
      backing_off,
      partitions,
    } = await lagOf(requests, identity, options)
    // The group is blocked if every remaining message waits for a dead letter (`onDeadLetter: 'block'`). That is an error only
    // when two consecutive checks agree, because a message may have arrived just after the fetch.
    const isBlocked = parked > 0 && undelivered !== 0 && leased === 0 && backing_off === 0
    if (isBlocked && undelivered === this.#previousLag)
      throw new SluiceError(
        'GROUP_BLOCKED',
        `${undelivered} messages of ${identity.topic_name} are blocked by ${parked} dead letters. Redrive or discard the dead letters.`,
        { retriable: false, outcome: 'no' },
      )
    if (undelivered !== undefined) this.#previousLag = isBlocked ? undelivered : undefined
    if (undelivered !== undefined) return undelivered === 0
    // An older cluster reports only the lag, which includes the messages that other members hold. The topic therefore
    // also counts as drained once the lag stops changing.
    const lag = partitions.reduce((sum, partition) => sum + partition.lag, 0)
    const isSteady = lag === this.#previousLag
    this.#previousLag = lag
    return lag === 0 || isSteady
  }

  /**
   * Makes the cluster requeue any messages that it leased to an aborted fetch, by retrying the fetch with the same
   * idempotency key. Otherwise their leases would expire, and each message would lose a delivery attempt. Returns the
   * retry's response, which may contain a message.
   */
  async #recall(idempotencyKey: string): Promise<Fetched> {
    const { member, isGroup } = this.#registration
    if (!isGroup || !canRelease(this.#registration)) return NOTHING
    const fields = { member, max_messages: 1, wait_ms: 0 }
    return this.#consume(
      fields,
      { has_others: true },
      { ...cleanupOptions(), idempotencyKey, isRetry: true, onFailure: this.#onFailure },
    ).catch(() => NOTHING)
  }

  /**
   * Sends a fetch that `interrupt` can abort. It is then retried without a wait, so that the cluster requeues the
   * messages that it had leased to the aborted request.
   */
  async #consumeInterruptibly(fields: object, holding: object, options: RequestOptions): Promise<Fetched> {
    const { signal } = (this.#interrupting = new AbortController())
    try {
      return await this.#sharing.consume(fields, holding, { ...options, signal })
    } catch (error) {
      if (!signal.aborted || this.isStopped) throw error
      this.#sentAt = performance.now()
      return this.#sharing.consume({ ...fields, wait_ms: 0 }, holding, {
        ...options,
        waitMs: 0,
        isRetry: true,
      })
    }
  }

  async #consume(fields: object, newer: object, options: RequestOptions): Promise<Fetched> {
    const body = { fields, newer }
    const response = await postWithNewerFields(this.#registration, 'consumer/consume', body, options)
    return response as unknown as Fetched
  }
}

/**
 * Returns whether an ephemeral consumer must register again after a failed fetch. It must if its registration is gone,
 * or if the process was suspended for so long that the cluster would no longer recognise a retry of the fetch.
 */
function needsNewRegistration(error: unknown, deadline: number): boolean {
  if (isCode(error, 'CONSUMER_NOT_FOUND')) return true
  return error instanceof SluiceError && error.retriable && performance.now() > deadline + SUSPENDED_MS
}
