import type { Random } from '@sluice/foundation'

/** @param items must not be empty */
export function pick<const Item>(random: Random, items: readonly Item[]): Item {
  return items[random.below(items.length)]!
}
