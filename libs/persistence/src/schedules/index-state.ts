import type { PublishRound } from '@sluice/domain'
import { type RawBuilder, sql } from 'kysely'

/** How far the index of a schedule log has been built. */
export interface ScheduleIndexState {
  readonly id: number
  /** The index reflects the log's entries before this offset. */
  readonly indexedTo: number
  /** The leader epoch of the last indexed batch. */
  readonly leaderEpoch: number
  /** The number of messages in the index, including those of `round`. */
  readonly messageCount: number
  readonly round: PublishRound | undefined
}

/** Thrown when the database no longer has the index in the expected state, for example after it crashed. */
export class StaleIndexError extends Error {
  override readonly name = 'StaleIndexError'

  constructor({ id, indexedTo }: ScheduleIndexState) {
    super(`the schedule index ${id} is no longer at offset ${indexedTo}`)
  }
}

/** Returns the condition on `schedule_indexes` that the index is still in this state. */
export function isAt({ id, indexedTo }: ScheduleIndexState): RawBuilder<boolean> {
  return sql`id = ${id} AND indexed_to = ${indexedTo} AND group_id IS NOT NULL`
}

/** The rows of an index differ from its outline. `IndexOutlines` reports it as damage. */
export class IndexMismatch extends Error {}

export function checkIndex(isIntact: boolean): void {
  if (!isIntact) throw new IndexMismatch()
}
