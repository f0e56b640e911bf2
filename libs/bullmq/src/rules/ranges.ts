/** A page of one of BullMQ's lists. `end` is inclusive, and a negative index counts from the end of the list. */
export interface Range {
  readonly start: number
  readonly end: number
  readonly isAscending: boolean
}

/** Returns the items from `start` to `end`, which count as in a `Range`. */
export function rangeOf<Item>(items: readonly Item[], start: number, end: number): Item[] {
  return items.slice(start, end === -1 ? undefined : end + 1)
}

/** Returns how many jobs of a type must be read to select the range. */
export function countToRead(type: string, { start, end, isAscending }: Range): number {
  return start >= 0 && end >= 0 && isReadInOrder(type, isAscending) ? end + 1 : Infinity
}

/** Selects a range from ids that are in the order of reading, and returns it in the order that BullMQ expects. */
export function selectRange(
  type: string,
  ids: readonly string[],
  { start, end, isAscending }: Range,
): string[] {
  const selected = rangeOf(isReadInOrder(type, isAscending) ? ids : ids.toReversed(), start, end)
  // BullMQ reverses an ascending range of these types, because they are lists in Redis.
  return isAscending && (isWaitingType(type) || type === 'active') ? selected.reverse() : selected
}

/** Returns whether the type is one of BullMQ's two names for waiting jobs. */
export function isWaitingType(type: string): boolean {
  return type === 'wait' || type === 'waiting'
}

/**
 * Returns whether jobs of this type are read in the requested order. Waiting jobs can be read from either end. Finished
 * jobs are read in descending order, and the other types in ascending order.
 */
function isReadInOrder(type: string, isAscending: boolean): boolean {
  if (isWaitingType(type)) return true
  return isAscending === (type === 'active' || type === 'delayed' || type === 'prioritized')
}
