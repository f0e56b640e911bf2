import type { LeaseResponse, LeasedPart } from '@sluice/contracts'
import { invariant } from '@sluice/foundation'
import type { DeliveryHistory, MoveOutcome } from '@sluice/partition'
import type { MessageRange } from './partition-reader.js'

/** Maximum number of offset ranges in one lease response. The next request gets the remaining messages. */
const PARTS_MAX = 256

interface Delivery {
  readonly earlier: DeliveryHistory | undefined
  readonly now: number
  /**
   * True if the messages have used up their delivery attempts or were rejected, and belong in the dead-letter topic.
   */
  readonly isDead: boolean
  /**
   * The consumer's limit on delivery attempts. Set only for messages that are leased in order to move them to the
   * dead-letter topic, which does not count as a delivery. Read managers recognise those messages by a delivery count
   * above this limit.
   */
  readonly deliveriesMax?: number
}

/** Collects the messages leased to one request, as offset ranges that each have one delivery count. */
export class LeasedMessages {
  liveCount = 0
  deadCount = 0
  bytes = 0
  /**
   * True if the next message is on its last delivery attempt, and must wait for a worker that holds no other messages.
   */
  lastWaits = false
  /**
   * True if the lease request stopped searching at its work limit before it found a message, so another request may
   * find one.
   */
  hasMore = false
  readonly #parts: LeasedPart[] = []
  readonly #batches = new Set<Uint8Array>()
  readonly #planned: {
    readonly from: number
    readonly to: number
    readonly decided: Promise<MoveOutcome>
  }[] = []
  #skipped = 0

  get count(): number {
    return this.liveCount + this.deadCount
  }

  get isFull(): boolean {
    return this.#parts.length >= PARTS_MAX
  }

  /** Registers an operation that was proposed to Raft and must be committed before the lease response is sent. */
  proposed(
    { from, to }: { readonly from: number; readonly to: number },
    { skipped, decided }: { readonly skipped: number; readonly decided: Promise<MoveOutcome> },
  ): void {
    // A failure is reported by `committed()`. This prevents an unhandled rejection until then.
    decided.catch(() => undefined)
    this.#skipped += skipped
    this.#planned.push({ from, to, decided })
  }

  add({ from, to, batches, count }: MessageRange, { earlier, now, isDead, deliveriesMax }: Delivery): void {
    const { deliveries = 0, deliveredAt = [], error = '', stack = '' } = earlier ?? {}
    const part = { from, to, deliveries: deliveries + 1, deliveredAt: [...deliveredAt, now], error }
    this.#parts.push(
      deliveriesMax === undefined
        ? part
        : { ...part, deliveries: deliveriesMax + 1, death: { attempts: deliveries, stack } },
    )
    if (isDead) this.deadCount += count
    else this.liveCount += count
    for (const batch of batches) {
      if (!this.#batches.has(batch)) this.bytes += batch.length
      this.#batches.add(batch)
    }
  }

  /**
   * Waits until all lease operations that this request proposed to Raft are committed.
   * @throws BrokerError if one of them may not have been committed
   */
  async committed(): Promise<void> {
    const planned = this.#planned.splice(0)
    const outcomes = await Promise.allSettled(planned.map(({ decided }) => decided))
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') throw outcome.reason
      const { from, to } = planned[i]!
      invariant(
        outcome.value.from === from && outcome.value.to === to,
        'a lease is applied as it was planned',
      )
    }
  }

  respond(): LeaseResponse {
    const { lastWaits } = this
    const response = { parts: this.#parts, skipped: this.#skipped, lastWaits, batches: [...this.#batches] }
    return this.hasMore ? { ...response, hasMore: true } : response
  }
}
