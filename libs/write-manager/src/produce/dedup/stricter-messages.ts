import type { DedupUntil } from '@sluice/domain'
import type { PublishContext } from '../part.js'
import { dedupUntilOf } from '../request-identity.js'

/** An option with a higher number makes a publish the duplicate of more jobs. */
const STRICTNESS: Readonly<Record<DedupUntil, number>> = { finished: 0, window: 1, removed: 2 }

/**
 * Returns the indexes of the messages that a later one with the same dedup key and a less strict option follows, in one
 * list for each option. Such a message can be the duplicate of a finished job, while the later one must be stored.
 */
export function stricterMessages({ request: { messages } }: PublishContext): readonly (readonly number[])[] {
  const until = dedupUntilOf(messages[0]!)
  if (messages.every((one) => dedupUntilOf(one) === until)) return []
  const lists: number[][] = [[], [], []]
  const lowest = new Map<string, number>()
  for (let index = messages.length - 1; index >= 0; index--) {
    const { dedupKey } = messages[index]!
    if (dedupKey === undefined) continue
    const strictness = STRICTNESS[dedupUntilOf(messages[index]!)]
    if (strictness > (lowest.get(dedupKey) ?? Infinity)) lists[strictness]!.push(index)
    else lowest.set(dedupKey, strictness)
  }
  return lists.filter((indexes) => indexes.length > 0)
}
