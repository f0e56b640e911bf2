import { type RequestOptions, newKey } from '../../requests/cluster-requests.js'
import { LONG_POLL_MS } from '../../requests/idle-polls.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { lagOf } from '../registration/consumer-identity.js'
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
  /** The group's `maxDeliveries`. */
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
  #previousLag: number | undefined
  /** The earliest monotonic time at which the latest attempt of a fetch can have been sent. */
  #sentAt = 0
  #wasEmpty = false
  #interrupting: AbortController | undefined

  /**
   * @param onSkipped called when a failed request reports deleted messages, because the retry will not report them
   * again
   */
  constructor(registration: Registration, onSkipped: (skipped: Skipped | undefined) => void) {
    this.#registration = registration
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
  leasedAt({ waited_ms = 0 }: Fetched): number {
    return Math.min(this.#sentAt + waited_ms, performance.now())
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
   * Fetches up to `countMax` messages, and long-polls for up to `waitMsMax` if there are none.
   * @param holding request fields that stop the cluster from delivering a message's last attempt while the consumer
   * holds other messages
   * @throws SluiceError
   */
  async fetch(
    countMax: number,
    waitMsMax: number,
    holding: object,
    isInterruptible: boolean,
  ): Promise<Fetched> {
    const { member, leases, ephemeral, workerName, requests } = this.#registration
    const isIdle = this.#wasEmpty && waitMsMax === LONG_POLL_MS
    const waitMs = isIdle ? requests.idlePolls.join() : waitMsMax
    const { signal } = this.#stopping
    const polling = { member, max_messages: countMax, wait_ms: waitMs }
    // With `share_last_attempts`, a last attempt runs alone only if its message may have crashed a process.
    const fields =
      leases === undefined
        ? polling
        : { share_last_attempts: true, worker: workerName, ...polling, ...holding }
    for (;;) {
      const deadline = leases === undefined ? performance.now() + RETRY_MS : Number.POSITIVE_INFINITY
      const idempotencyKey = newKey()
      this.#sentAt = performance.now()
      try {
        const options = { deadline, waitMs, signal, idempotencyKey, onFailure: this.#onFailure }
        const fetched = await (isInterruptible
          ? this.#consumeInterruptibly(fields, options)
          : this.#consume(fields, options))
        ephemeral?.skipped(fetched.skipped)
        ephemeral?.received(fetched.messages)
        this.#wasEmpty = waitMs > 0 && fetched.messages.length === 0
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
    if (undelivered === undefined) {
      // A consumer without leases has only a lag. Its topic also counts as drained once the lag stops changing.
      const lag = partitions.reduce((sum, partition) => sum + partition.lag, 0)
      const isSteady = lag === this.#previousLag
      this.#previousLag = lag
      return lag === 0 || isSteady
    }
    // The group is blocked if every remaining message waits for a dead letter (`onDeadLetter: 'block'`). That is an error only
    // when two consecutive checks agree, because a message may have arrived just after the fetch.
    const isBlocked = parked > 0 && undelivered !== 0 && leased === 0 && backing_off === 0
    if (isBlocked && undelivered === this.#previousLag)
      throw new SluiceError(
        'GROUP_BLOCKED',
        `${undelivered} messages of ${identity.topic_name} are blocked by ${parked} dead letters. Redrive or discard the dead letters.`,
        { retriable: false, outcome: 'no' },
      )
    this.#previousLag = isBlocked ? undelivered : undefined
    return undelivered === 0
  }

  /**
   * Makes the cluster requeue any messages that it leased to an aborted fetch, by retrying the fetch with the same
   * idempotency key. Otherwise their leases would expire, and each message would lose a delivery attempt. Returns the
   * retry's response, which may contain a message.
   */
  async #recall(idempotencyKey: string): Promise<Fetched> {
    const { member, isGroup } = this.#registration
    if (!isGroup) return NOTHING
    const fields = { member, max_messages: 1, wait_ms: 0, has_others: true }
    return this.#consume(fields, {
      ...cleanupOptions(),
      idempotencyKey,
      isRetry: true,
      onFailure: this.#onFailure,
    }).catch(() => NOTHING)
  }

  /**
   * Sends a fetch that `interrupt` can abort. It is then retried without a wait, so that the cluster requeues the
   * messages that it had leased to the aborted request.
   */
  async #consumeInterruptibly(fields: object, options: RequestOptions): Promise<Fetched> {
    const { signal } = (this.#interrupting = new AbortController())
    try {
      return await this.#consume(fields, { ...options, signal })
    } catch (error) {
      if (!signal.aborted || this.isStopped) throw error
      this.#sentAt = performance.now()
      return this.#consume(
        { ...fields, wait_ms: 0 },
        {
          ...options,
          waitMs: 0,
          isRetry: true,
        },
      )
    }
  }

  async #consume(fields: object, options: RequestOptions): Promise<Fetched> {
    const { requests, identity } = this.#registration
    // A literal that starts with a spread and adds properties gets a new hidden class each time, which is far slower.
    const response = await requests.post('consumer/consume', Object.assign({}, identity, fields), options)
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
