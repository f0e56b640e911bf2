import type { CursorDelivery } from '@sluice/partition'

/** Limit across all partitions. It is far more than the number of requests in flight at any time. */
const DELIVERIES_MAX = 20_000

/** Deliveries by partition and consumer, then by request id. */
type Deliveries = Map<string, Map<string, CursorDelivery>>

interface Attempt {
  readonly consumerId: number
  readonly requestId: string
  readonly attempt: number
  /** If true, a delivery made to an earlier attempt also matches. */
  readonly orEarlier: boolean
}

/**
 * Remembers deliveries that newer ones have evicted from the replicated partition state, so that they can still be
 * requeued. When many workers share a consumer, a disconnected client may be noticed only after its delivery was
 * evicted.
 *
 * This record is kept in memory only, and is lost when the leader changes.
 */
export class ForgottenDeliveries {
  #newer: Deliveries = new Map()
  #older: Deliveries = new Map()
  #newerCount = 0

  add(groupId: number, consumerId: number, delivery: CursorDelivery): void {
    // A delivery without an attempt number cannot be requeued.
    if (delivery.holder === undefined) return
    const key = keyOf(groupId, consumerId)
    let known = this.#newer.get(key)
    if (known === undefined) this.#newer.set(key, (known = new Map<string, CursorDelivery>()))
    known.set(delivery.requestId, delivery)
    this.#newerCount++
    if (this.#newerCount < DELIVERIES_MAX / 2) return
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerCount = 0
  }

  /** Removes and returns a request's delivery, unless it belongs to a later attempt. */
  take(groupId: number, { consumerId, requestId, attempt, orEarlier }: Attempt): CursorDelivery | undefined {
    const key = keyOf(groupId, consumerId)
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

  /** Drops a consumer's deliveries after a seek, so that they cannot be requeued. */
  moved(groupId: number, consumerId: number): void {
    const key = keyOf(groupId, consumerId)
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}

function keyOf(groupId: number, consumerId: number): string {
  return `${groupId}/${consumerId}`
}
