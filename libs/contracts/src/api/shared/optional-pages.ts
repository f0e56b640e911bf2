/* Pagination for the lists that are returned whole by default. */
import Type from 'typebox'
import { optional } from '../../definition/fields.js'
import { Nullable, Text } from '../../definition/response.js'
import { integer, nonEmptyString } from '../../definition/value-types.js'

export interface PageRequest {
  readonly limit: number | undefined
  readonly after: string | undefined
}

export const pageFields = {
  limit: optional(
    integer({ min: 1, max: 10_000 }),
    'Maximum number of rows in a page. By default, the whole list is returned.',
  ),
  after: optional(nonEmptyString(300), 'The `next_after` of the previous page.'),
}

export const NextAfter = Type.Optional(
  Nullable(
    Text(
      'Pass this as `after` to get the next page. It is `null` on the last page, and absent without `limit`.',
    ),
  ),
)

/**
 * Selects a page of a list. Without `limit` and `after`, the rows keep their order.
 * @param cursorOf returns a unique string that never changes, by which pages are sorted
 */
export function pageOf<Row>(
  rows: readonly Row[],
  { limit, after }: PageRequest,
  cursorOf: (row: Row) => string,
): { readonly rows: readonly Row[]; readonly next_after?: string | null } {
  if (limit === undefined && after === undefined) return { rows }
  const rest = rows
    .map((row) => ({ row, cursor: cursorOf(row) }))
    .filter(({ cursor }) => after === undefined || cursor > after)
    .sort((a, b) => (a.cursor < b.cursor ? -1 : 1))
  const page = rest.slice(0, limit)
  return {
    rows: page.map(({ row }) => row),
    ...(limit !== undefined && { next_after: rest.length > limit ? page.at(-1)!.cursor : null }),
  }
}

/** Returns a page cursor that sorts rows by creation time. */
export function creationCursor(createdAt: number, id: string | number): string {
  return `${String(createdAt).padStart(15, '0')}-${id}`
}
