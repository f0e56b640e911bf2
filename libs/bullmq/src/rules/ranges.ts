/** Redis also accepts a numeric string, such as the parameter of a URL. */
type Index = number | string

/** A page of one of BullMQ's lists. `end` is inclusive, and a negative index counts from the end of the list. */
export interface Range {
  readonly start: Index
  readonly end: Index
  readonly isAscending: boolean
}

/** Returns the items from `start` to `end` inclusive. A negative index counts from the end of the list. */
export function rangeOf<Item>(items: readonly Item[], start: Index, end: Index): Item[] {
  return items.slice(Number(start), Number(end) === -1 ? undefined : Number(end) + 1)
}

/**
 * Reads a range of a list: from its front if neither index is negative, and from its back if both are. Otherwise, the
 * whole list is read.
 *
 * @param read returns the items of one direction from `start` up to, but without, `end`
 */
export async function readRange<Item>(
  range: Range,
  read: (isAscending: boolean, start: number, end: number) => Promise<Item[]>,
): Promise<Item[]> {
  const [start, end, isAscending] = [Number(range.start), Number(range.end), range.isAscending]
  if (start < 0 !== end < 0) return rangeOf(await read(isAscending, 0, Infinity), start, end)
  if (start > end) return []
  return start < 0
    ? (await read(!isAscending, -end - 1, -start)).reverse()
    : read(isAscending, start, end + 1)
}
