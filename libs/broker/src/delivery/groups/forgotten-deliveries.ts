import type { CursorDelivery } from '@sluice/partition'
import { consumerKey } from '../ids.js'

/** How many deliveries are kept across all partitions. It is far more than the consume requests in flight at any time. */
const DELIVERIES_MAX = 20_000

/** The deliveries by partition and consumer, and then by request id. */
type Deliveries = Map<string, Map<string, CursorDelivery>>

interface Attempt {
  readonly consumerId: number
  readonly requestId: string
  readonly attempt: number
  /** Also matches the delivery to an earlier attempt. */
  readonly orEarlier: boolean
}

/**
 * Remembers the deliveries that were evicted from the replicated state, so that they can still be requeued: when many
 * workers share a consumer, a disconnect may be noticed only after the eviction. A leader change loses them.
 */
export class ForgottenDeliveries {
  #newer: Deliveries = new Map()
  #older: Deliveries = new Map()
  #newerCount = 0

  add(raftGroupId: number, consumerId: number, delivery: CursorDelivery): void {
    // A delivery without an attempt number cannot be requeued.
    if (delivery.holder === undefined) return
    const key = consumerKey(raftGroupId, consumerId)
    let known = this.#newer.get(key)
    if (known === undefined) this.#newer.set(key, (known = new Map<string, CursorDelivery>()))
    known.set(delivery.requestId, delivery)
    this.#newerCount++
    if (this.#newerCount < DELIVERIES_MAX / 2) return
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerCount = 0
  }

  /** Returns the attempt that holds a request's delivery. */
  holderOf(
    raftGroupId: number,
    { consumerId, requestId }: Pick<Attempt, 'consumerId' | 'requestId'>,
  ): number | undefined {
    const key = consumerKey(raftGroupId, consumerId)
    return (this.#newer.get(key)?.get(requestId) ?? this.#older.get(key)?.get(requestId))?.holder
  }

  /**
   * Removes and returns a request's delivery if this attempt holds it, or, with `orEarlier`, if an earlier attempt
   * does.
   */
  take(
    raftGroupId: number,
    { consumerId, requestId, attempt, orEarlier }: Attempt,
  ): CursorDelivery | undefined {
    const key = consumerKey(raftGroupId, consumerId)
    for (const deliveries of [this.#newer, this.#older]) {
      const known = deliveries.get(key)
      const delivery = known?.get(requestId)
      if (delivery === undefined) continue
      if (delivery.holder !== attempt && !(orEarlier && delivery.holder! < attempt)) return undefined
      known!.delete(requestId)
      return delivery
    }
    return undefined
  }

  /** Forgets a consumer's deliveries after a seek, because they can no longer be requeued. */
  moved(raftGroupId: number, consumerId: number): void {
    const key = consumerKey(raftGroupId, consumerId)
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}
