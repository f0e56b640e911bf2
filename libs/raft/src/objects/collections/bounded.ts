import { ReplicatedDecodeError } from '../errors.js'

/** Number of items of a replicated collection that are encoded together, as one part of a snapshot. */
const PART_ITEMS = 1000

/** Splits a replicated collection's items into snapshot parts that are small enough to encode quickly. */
export function* partsOf<T>(items: readonly T[]): Iterable<readonly T[]> {
  for (let at = 0; at < items.length; at += PART_ITEMS) yield items.slice(at, at + PART_ITEMS)
}

/**
 * Joins the snapshot parts that `partsOf` produced back into a collection's list of items.
 * @throws ReplicatedDecodeError
 */
export function itemsOf(parts: readonly unknown[]): unknown[] {
  return parts.flatMap((part) => {
    if (!Array.isArray(part))
      throw new ReplicatedDecodeError("the snapshot is corrupt: a collection's items are not an array")
    return part as unknown[]
  })
}

/** The replicated collection has reached its item limit. Nothing was changed. */
class ContainerFullError extends Error {
  override readonly name = 'ContainerFullError'
}

/** An argument to a replicated collection is invalid. Nothing was changed. */
export class ArgumentError extends Error {
  override readonly name = 'ArgumentError'
}

/** The key, value or index does not exist in the replicated collection. Nothing was changed. */
export class MissingError extends Error {
  override readonly name = 'MissingError'
}

/** Default maximum number of items in a replicated collection. */
export const ITEMS_MAX = 10_000_000

export function checkRoom(count: number, more: number, max: number): void {
  if (count + more > max) throw new ContainerFullError(`the container is full: it holds at most ${max} items`)
}
