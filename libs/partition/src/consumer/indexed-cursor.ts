import type { CursorDelivery, CursorRow } from '../rows.js'

/** Only the last digits are hashed: ids from one load balancer differ at the end, and client ids differ everywhere. */
const HASHED_DIGITS = 7

/**
 * A cursor row without requeued messages, plus a hash of each delivery's request id.
 *
 * For every consume request, each replica checks whether the row has a delivery with that id or any requeued messages.
 * It nearly always has neither, and the hashes show this without visiting each delivery.
 * The hashes are private, so a copy or JSON form of the row is a plain row, which is searched linearly.
 */
export class IndexedCursor implements CursorRow {
  readonly consumerId: number
  readonly cursor: number
  readonly grants: readonly CursorDelivery[]
  /** One hash per delivery, in the same order. */
  readonly #hashes: readonly number[]

  private constructor({ consumerId, cursor, grants: deliveries }: CursorRow, hashes: readonly number[]) {
    this.consumerId = consumerId
    this.cursor = cursor
    this.grants = deliveries
    this.#hashes = hashes
  }

  /** @param row a row without requeued messages */
  static of(row: CursorRow): IndexedCursor {
    if (row instanceof IndexedCursor) return row
    return new IndexedCursor(
      row,
      row.grants.map(({ requestId }) => hashOf(requestId)),
    )
  }

  /** Returns false if no delivery has this request id, and true if one might. */
  mayHave(requestId: string): boolean {
    return this.#hashes.includes(hashOf(requestId))
  }

  /** Returns the row with a new delivery added, the cursor moved past it, and the oldest `forgottenCount` evicted. */
  advance(delivery: CursorDelivery, forgottenCount: number): IndexedCursor {
    const deliveries = this.grants.slice(forgottenCount)
    const hashes = this.#hashes.slice(forgottenCount)
    deliveries.push(delivery)
    hashes.push(hashOf(delivery.requestId))
    return new IndexedCursor({ consumerId: this.consumerId, cursor: delivery.to, grants: deliveries }, hashes)
  }
}

/** A small integer, which V8 keeps in an array without an object. */
function hashOf(requestId: string): number {
  let hash = 0
  for (let at = Math.max(requestId.length - HASHED_DIGITS, 0); at < requestId.length; at++)
    hash = (hash * 61 + requestId.charCodeAt(at)) & 0x3fff_ffff
  return hash
}
