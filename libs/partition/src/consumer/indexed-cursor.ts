import type { CursorDelivery, CursorRow } from '../rows.js'

/**
 * Number of trailing hex digits of a request id that are hashed. That is enough, because ids from one load balancer
 * differ at the end, and ids from clients differ everywhere.
 */
const HASHED_DIGITS = 7

/**
 * A consumer's offset (cursor) and recent deliveries in one partition, plus a hash of each delivery's request id.
 *
 * For every consume request, each replica checks whether the consumer has a delivery with that request id, and whether
 * it has requeued messages. Both results are nearly always no, and this class gives them without reading the delivery
 * objects: the hashes rule out the request id, and the class is used only while no messages are requeued. The hashes
 * are private, so a copy or JSON form of this object is a plain `CursorRow`, which is searched linearly.
 */
export class IndexedCursor implements CursorRow {
  readonly consumerId: number
  readonly cursor: number
  readonly grants: readonly CursorDelivery[]
  /** The hash of the request id of each of the consumer's recent deliveries, in the same order as the deliveries. */
  readonly #hashes: readonly number[]

  private constructor({ consumerId, cursor, grants: deliveries }: CursorRow, hashes: readonly number[]) {
    this.consumerId = consumerId
    this.cursor = cursor
    this.grants = deliveries
    this.#hashes = hashes
  }

  /** Indexes a consumer's recent deliveries by request id. @param row must have no requeued messages */
  static of(row: CursorRow): IndexedCursor {
    if (row instanceof IndexedCursor) return row
    return new IndexedCursor(
      row,
      row.grants.map(({ requestId }) => hashOf(requestId)),
    )
  }

  /** Returns false if none of the consumer's recent deliveries has this request id, and true if one might. */
  mayHave(requestId: string): boolean {
    return this.#hashes.includes(hashOf(requestId))
  }

  /**
   * Returns the consumer's state after a delivery of messages: the delivery is remembered, the cursor is moved past it,
   * and the `forgottenCount` oldest deliveries are evicted.
   */
  advance(delivery: CursorDelivery, forgottenCount: number): IndexedCursor {
    const deliveries = this.grants.slice(forgottenCount)
    const hashes = this.#hashes.slice(forgottenCount)
    deliveries.push(delivery)
    hashes.push(hashOf(delivery.requestId))
    return new IndexedCursor({ consumerId: this.consumerId, cursor: delivery.to, grants: deliveries }, hashes)
  }
}

/** Hashes a request id to a 30-bit integer, which V8 can store in an array without allocating an object. */
function hashOf(requestId: string): number {
  let hash = 0
  for (let at = Math.max(requestId.length - HASHED_DIGITS, 0); at < requestId.length; at++)
    hash = (hash * 61 + requestId.charCodeAt(at)) & 0x3fff_ffff
  return hash
}
