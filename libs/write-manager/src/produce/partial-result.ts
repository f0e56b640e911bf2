import type { ProduceRequest } from '@sluice/contracts'
import type { Durability } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import type { TopicRules } from '@sluice/metadata'
import { type Published, publishedOf } from './published.js'
import type { Storing } from './stored-part.js'

/** Returns the messages that are stored within `waitMs`. All others are pending, including those that have failed. */
export async function partialResult(
  request: ProduceRequest,
  storing: readonly Storing[],
  { waitMs, rules }: { readonly waitMs: number; readonly rules: TopicRules },
): Promise<{ readonly messages: readonly Published[]; readonly durability: Durability }> {
  const messages = new Array<Published>(request.messages.length)
  let durability: Durability = 'quorum'
  const record = async ({ part, stored }: Storing): Promise<void> => {
    for (const place of part.places) messages[place] = { partition: part.partition.name, pending: true }
    const done = await stored
    if (done.stored.durability === 'leader') durability = 'leader'
    for (const [i, one] of publishedOf(request, part, done, rules).entries()) messages[part.places[i]!] = one
  }
  await endedWithin(storing.map(record), waitMs)
  // A copy, because pending parts may still be stored.
  return { messages: [...messages], durability }
}
