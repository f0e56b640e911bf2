import type { PartitionClient } from '@sluice/broker-client'
import type { DeliveryReceipt, ReleaseCall } from '@sluice/contracts'
import { BrokerError, toGroupId } from '@sluice/domain'
import { type Clock, delay, endedWithin, toError } from '@sluice/foundation'
import type { Logger } from 'pino'

interface Pending {
  readonly call: ReleaseCall
  readonly since: number
  done: Promise<void>
}

const PENDING_MAX = 10_000
const TRY_MS = 5000
const RETRY_MS = 200
/** A partition that is gone for so long is gone for good, or in the hands of an operator. */
const GIVE_UP_MS = 10 * 60_000
/** How long a stop waits for what is pending. */
const CLOSE_MS = 2000

/**
 * Requeues messages that partitions delivered to calls whose clients did not get them, so that the next reader gets
 * them, here or at another read manager. It goes on behind the calls until the partitions have taken the messages back;
 * a broker refuses what another try of the same call has by then.
 */
export class Requeues {
  readonly #partitions: Pick<PartitionClient, 'release'>
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #closing = new AbortController()
  /** By consumer. */
  readonly #pending = new Map<number, Set<Pending>>()
  #count = 0
  #closed = false

  constructor(parts: {
    readonly partitions: Pick<PartitionClient, 'release'>
    readonly clock: Clock
    readonly logger: Logger
  }) {
    this.#partitions = parts.partitions
    this.#clock = parts.clock
    this.#logger = parts.logger
  }

  add(call: ReleaseCall): void {
    if (this.#count >= PENDING_MAX || this.#closed) {
      this.#lost(call, 'too many wait to be requeued')
      return
    }
    const pending: Pending = { call, since: this.#clock.monotonic(), done: Promise.resolve() }
    this.#count++
    const ofConsumer = this.#pending.get(call.consumerId)
    if (ofConsumer === undefined) this.#pending.set(call.consumerId, new Set([pending]))
    else ofConsumer.add(pending)
    pending.done = this.#carryOut(pending)
  }

  /** Requeues a whole delivery, whichever read manager made it. */
  addDelivery({ groupIds, consumerId, requestId, tryNumber }: DeliveryReceipt): void {
    for (const groupId of groupIds)
      this.add({ consumerId, groupId, requestId, from: 0, holder: tryNumber, orEarlier: false })
  }

  /** True while messages of this consumer and partition are on their way back: what follows them has to wait. */
  isPending(consumerId: number, groupId: number): boolean {
    for (const { call } of this.#pending.get(consumerId) ?? []) if (call.groupId === groupId) return true
    return false
  }

  /** Resolves when nothing of this consumer and partition is pending that was a moment ago; at the latest after `timeoutMs`. */
  async returned(consumerId: number, groupId: number, timeoutMs: number): Promise<void> {
    const pending = [...(this.#pending.get(consumerId) ?? [])].filter(({ call }) => call.groupId === groupId)
    await endedWithin(
      pending.map(({ done }) => done),
      timeoutMs,
    )
  }

  /** Resolves when nothing of the consumer is pending that came in the last `ageMs` milliseconds. */
  async settled(consumerId: number, ageMs: number): Promise<void> {
    const pending = this.#pending.get(consumerId)
    if (pending === undefined) return
    // What takes longer holds up its own partition, and not every call of the consumer.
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

  async #carryOut(pending: Pending): Promise<void> {
    const { call, since } = pending
    const { groupId, ...request } = call
    try {
      while (!this.#closing.signal.aborted) {
        try {
          await this.#partitions.release(toGroupId(groupId), request, { timeoutMs: TRY_MS })
          return
        } catch (error) {
          const mayPass = error instanceof BrokerError && error.retriable
          if (!mayPass || this.#clock.monotonic() - since > GIVE_UP_MS) {
            this.#lost(call, toError(error).message)
            return
          }
        }
        await delay(RETRY_MS, this.#closing.signal).catch(() => undefined)
      }
      this.#lost(call, 'this process stops')
    } finally {
      this.#count--
      const ofConsumer = this.#pending.get(call.consumerId)
      ofConsumer?.delete(pending)
      if (ofConsumer?.size === 0) this.#pending.delete(call.consumerId)
    }
  }

  /** A client that repeats the call under its id still gets the messages; nobody else does. */
  #lost({ consumerId, groupId, requestId }: ReleaseCall, reason: string): void {
    this.#logger.warn({ consumerId, groupId, requestId, reason }, 'messages could not be requeued')
  }
}
