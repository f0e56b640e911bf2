import type { CursorGrant, CursorRow } from './rows.js'

/** Ids of one load balancer differ at their ends, and those of clients everywhere. */
const HASHED_DIGITS = 7

/**
 * The row of a consumer that reads on and has nothing released, with a hash of each grant's request id.
 *
 * Every consume call asks, on every replica, whether the row has a grant for it or a released one, and nearly always it
 * has neither. The hashes answer that without a visit to each grant. They are private, so a copy of the row, or its JSON,
 * is a plain row, which is searched grant by grant.
 */
export class IndexedCursor implements CursorRow {
  readonly consumerId: number
  readonly cursor: number
  readonly grants: readonly CursorGrant[]
  /** One for each grant, in the same order. */
  readonly #hashes: readonly number[]

  private constructor({ consumerId, cursor, grants }: CursorRow, hashes: readonly number[]) {
    this.consumerId = consumerId
    this.cursor = cursor
    this.grants = grants
    this.#hashes = hashes
  }

  /** @param row has no released grant */
  static of(row: CursorRow): IndexedCursor {
    if (row instanceof IndexedCursor) return row
    return new IndexedCursor(
      row,
      row.grants.map(({ requestId }) => hashOf(requestId)),
    )
  }

  /** False when no grant has this id; true when one may have it. */
  mayHave(requestId: string): boolean {
    return this.#hashes.includes(hashOf(requestId))
  }

  /** The row with one more grant, behind which the cursor is now, and without so many of the oldest ones. */
  advance(grant: CursorGrant, forgottenCount: number): IndexedCursor {
    const grants = this.grants.slice(forgottenCount)
    const hashes = this.#hashes.slice(forgottenCount)
    grants.push(grant)
    hashes.push(hashOf(grant.requestId))
    return new IndexedCursor({ consumerId: this.consumerId, cursor: grant.to, grants }, hashes)
  }
}

/** A small integer, which V8 keeps in an array without an object. */
function hashOf(requestId: string): number {
  let hash = 0
  for (let at = Math.max(requestId.length - HASHED_DIGITS, 0); at < requestId.length; at++)
    hash = (hash * 61 + requestId.charCodeAt(at)) & 0x3fff_ffff
  return hash
}
