import type { CursorDelivery, CursorRow } from '../rows.js'

/**
 * The number of a request id's last digits that are hashed. They suffice, because ids from one load balancer differ at
 * the end, and ids from clients differ everywhere.
 */
const HASHED_DIGITS = 4

/**
 * A `CursorRow` with a hash of each delivery's request id, used only while no messages are requeued.
 *
 * For every consume request, each replica looks for an earlier delivery and for requeued messages. There are almost
 * never any, and this class says so without reading the deliveries. The hashes are private, so a copy or the JSON form
 * is a plain `CursorRow`, which is searched linearly.
 */
export class IndexedCursor implements CursorRow {
  readonly consumerId: number
  readonly cursor: number
  readonly grants: readonly CursorDelivery[]
  /** The hash of each delivery's request id, in the same order as the deliveries. */
  readonly #hashes: readonly number[]

  private constructor({ consumerId, cursor, grants: deliveries }: CursorRow, hashes: readonly number[]) {
    this.consumerId = consumerId
    this.cursor = cursor
    this.grants = deliveries
    this.#hashes = hashes
  }

  /** @param row must have no requeued messages */
  static of(row: CursorRow): IndexedCursor {
    if (row instanceof IndexedCursor) return row
    return new IndexedCursor(
      row,
      row.grants.map(({ requestId }) => hashOf(requestId)),
    )
  }

  mayHave(requestId: string): boolean {
    return this.#hashes.includes(hashOf(requestId))
  }

  /** Returns the state after a delivery, without the earlier one at the index `evicted`. */
  advance(delivery: CursorDelivery, evicted?: number): IndexedCursor {
    const grants = appended(this.grants, delivery, evicted)
    const hashes = appended(this.#hashes, hashOf(delivery.requestId), evicted)
    return new IndexedCursor({ consumerId: this.consumerId, cursor: delivery.to, grants }, hashes)
  }
}

/**
 * Returns a copy of the items with one more. It copies them only once, whereas a `push` onto a copy would copy them
 * again.
 */
function appended<T>(items: readonly T[], item: T, dropped: number | undefined): readonly T[] {
  const copy = items.toSpliced(items.length, 0, item)
  if (dropped === 0) copy.shift()
  else if (dropped !== undefined) copy.splice(dropped, 1)
  return copy
}

/** Hashes a request id to a small integer, which V8 stores in an array without allocating. */
function hashOf(requestId: string): number {
  let hash = 0
  for (let at = Math.max(requestId.length - HASHED_DIGITS, 0); at < requestId.length; at++)
    hash = (hash * 61 + requestId.charCodeAt(at)) & 0x3fff_ffff
  return hash
}
