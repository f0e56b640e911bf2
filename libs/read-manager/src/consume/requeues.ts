import type { PartitionClient, RetryBudget } from '@sluice/broker-client'
import type { AttemptClock, DeliveryReceipt, RequeueCall } from '@sluice/contracts'
import { BrokerError, toGroupId } from '@sluice/domain'
import { type Clock, endedWithin, toError } from '@sluice/foundation'
import type { Logger } from 'pino'

interface Pending {
  readonly call: RequeueCall
  readonly since: number
  readonly onSuperseded: (() => void) | undefined
  done: Promise<void>
}

const PENDING_MAX = 10_000
const ATTEMPT_TIMEOUT_MS = 5000
const RETRY_MS = 200
/** A partition that is unavailable for this long is lost permanently, or needs an operator. */
const GIVE_UP_MS = 10 * 60_000
/** How long a shutdown waits for pending requeues. */
const CLOSE_MS = 2000

/**
 * Requeues messages whose responses did not reach their clients, so that the next request receives them through any
 * read manager. It retries in the background until the partition confirms. A broker ignores the requeue if another
 * attempt of the same request holds the messages by then.
 */
export class Requeues {
  readonly #partitions: Pick<PartitionClient, 'requeue'>
  readonly #retries: RetryBudget
  readonly #attemptClock: AttemptClock
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #closing = new AbortController()
  /** By consumer id. */
  readonly #pending = new Map<number, Set<Pending>>()
  #count = 0
  #closed = false

  constructor(parts: {
    readonly partitions: Pick<PartitionClient, 'requeue'>
    readonly retries: RetryBudget
    readonly attemptClock: AttemptClock
    readonly clock: Clock
    readonly logger: Logger
  }) {
    this.#partitions = parts.partitions
    this.#retries = parts.retries
    this.#attemptClock = parts.attemptClock
    this.#clock = parts.clock
    this.#logger = parts.logger
  }

  /** @param onSuperseded called if the partition knows an attempt of the request with a higher number */
  add(call: RequeueCall, onSuperseded?: () => void): void {
    if (this.#count >= PENDING_MAX || this.#closed) {
      this.#lost(call, 'too many requeues are pending')
      return
    }
    const pending: Pending = { call, since: this.#clock.monotonic(), onSuperseded, done: Promise.resolve() }
    this.#count++
    const ofConsumer = this.#pending.get(call.consumerId)
    if (ofConsumer === undefined) this.#pending.set(call.consumerId, new Set([pending]))
    else ofConsumer.add(pending)
    pending.done = this.#execute(pending)
  }

  /** Requeues all messages of an undelivered consume response, whichever read manager sent it. */
  addDelivery({ raftGroupIds, consumerId, requestId, attempt }: DeliveryReceipt): void {
    for (const raftGroupId of raftGroupIds)
      this.add({ consumerId, raftGroupId, requestId, from: 0, attempt, orEarlier: false })
  }

  hasAny(consumerId: number): boolean {
    return this.#pending.has(consumerId)
  }

  /** While this is true, the partition's later messages must not be delivered. */
  isPending(consumerId: number, raftGroupId: number): boolean {
    const pending = this.#pending.get(consumerId)
    if (pending === undefined) return false
    for (const { call } of pending) if (call.raftGroupId === raftGroupId) return true
    return false
  }

  /** Resolves when the requeues now pending for this consumer and partition have ended, or after `timeoutMs`. */
  async endedIn(consumerId: number, raftGroupId: number, timeoutMs: number): Promise<void> {
    const pending = [...(this.#pending.get(consumerId) ?? [])].filter(
      ({ call }) => call.raftGroupId === raftGroupId,
    )
    await endedWithin(
      pending.map(({ done }) => done),
      timeoutMs,
    )
  }

  /** Waits for the consumer's requeues, but only until the newest is `ageMs` old. */
  async settled(consumerId: number, ageMs: number): Promise<void> {
    const pending = this.#pending.get(consumerId)
    if (pending === undefined) return
    // A slower requeue then delays only its own partition, and not every request of the consumer.
    const newestMs = Math.max(...Array.from(pending, ({ since }) => since))
    const leftMs = newestMs + ageMs - this.#clock.monotonic()
    if (leftMs > 0)
      await endedWithin(
        Array.from(pending, ({ done }) => done),
        leftMs,
      )
  }

  async close(): Promise<void> {
    this.#closed = true
    const pending = Array.from(this.#pending.values()).flatMap((ofConsumer) =>
      Array.from(ofConsumer, ({ done }) => done),
    )
    await endedWithin(pending, CLOSE_MS)
    this.#closing.abort()
    await Promise.all(pending)
  }

  async #execute(pending: Pending): Promise<void> {
    const { call, since } = pending
    const { raftGroupId, ...request } = call
    try {
      while (!this.#closing.signal.aborted) {
        try {
          const { supersededBy } = await this.#partitions.requeue(toGroupId(raftGroupId), request, {
            timeoutMs: ATTEMPT_TIMEOUT_MS,
          })
          if (supersededBy === undefined) return
          // If that attempt was in fact the earlier one, the client's next retry must get a higher number.
          this.#attemptClock.observe(supersededBy)
          pending.onSuperseded?.()
          return
        } catch (error) {
          const mayPass = error instanceof BrokerError && error.retriable
          if (!mayPass || this.#clock.monotonic() - since > GIVE_UP_MS) {
            this.#lost(call, toError(error).message)
            return
          }
        }
        await this.#retries.pause(RETRY_MS, this.#closing.signal)
      }
      this.#lost(call, 'this process is stopping')
    } finally {
      this.#count--
      const ofConsumer = this.#pending.get(call.consumerId)
      ofConsumer?.delete(pending)
      if (ofConsumer?.size === 0) this.#pending.delete(call.consumerId)
    }
  }

  /** Only a retry with the same request id can still receive these messages. */
  #lost({ consumerId, raftGroupId, requestId }: RequeueCall, reason: string): void {
    this.#logger.warn(
      { consumerId, groupId: raftGroupId, requestId, reason },
      'messages could not be requeued',
    )
  }
}
