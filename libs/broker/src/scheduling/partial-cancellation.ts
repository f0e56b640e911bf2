import {
  cancelledAtFor,
  type CancelledFor,
  delayedMatcher,
  type FilterJson,
  keyHashOfName,
  scheduledName,
  type ScheduleEntry,
  ticketOf,
} from '@sluice/domain'
import { awaitedGroups, lineageOf, type MetadataState, runnerChoices, runnersOf } from '@sluice/metadata'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'

interface Canceller {
  readonly state: MetadataState
  readonly topic: string
  readonly consumerIds: readonly number[]
  readonly at: number
}

/**
 * Returns the entries that cancel delayed jobs for some consumers. Each message is removed and added again with its
 * sequence, so that the other groups receive it in the same order. A unique job gives up its dedup key once the groups
 * that it waits for have cancelled it.
 */
export function partialCancellation(
  messages: readonly IndexedMessage[],
  canceller: Canceller,
): { readonly entries: readonly ScheduleEntry[]; readonly freed: readonly string[] } {
  const added = Object.fromEntries(canceller.consumerIds.map((id) => [id, canceller.at]))
  const isFinished = finishedTest(canceller)
  const freed: string[] = []
  const entries = messages.flatMap((known): ScheduleEntry[] => {
    const cancelledFor = { ...known.details.cancelledFor, ...added }
    const message = { ...known, details: { ...known.details, cancelledFor } }
    const { sequence, name = '' } = known
    const removal = { kind: 'remove', key: scheduledKeyOf(known) } as const
    const hash = keyHashOfName(name)
    if (hash === undefined || !isFinished(known, cancelledFor))
      return [removal, { kind: 'add', message, sequence }]
    const addition = { kind: 'add', message: withoutKey(message), sequence } as const
    // A cancelled key still finds its job by its position, which is the job's ticket unless it was moved.
    if (known.details.firstTicket === undefined) return [{ kind: 'cancel', name }, addition]
    freed.push(hash)
    return [removal, addition]
  })
  return { entries, freed }
}

/** Its id then finds it like a moved job without a dedup key. */
function withoutKey(message: IndexedMessage): IndexedMessage {
  const firstTicket = ticketOf(message)
  return {
    ...message,
    name: scheduledName('moved', firstTicket),
    details: { ...message.details, firstTicket, isKeyFreed: true },
  }
}

/** Returns a test for the unique jobs that are cancelled for every group that they wait for. */
function finishedTest({
  state,
  topic,
}: Canceller): (message: IndexedMessage, cancelledFor: CancelledFor) => boolean {
  const choicesOf = memoized((group: string) =>
    runnerChoices(state, topic, [...awaitedGroups(state, topic, group).values()]),
  )
  const matcherOf = memoized((filter: FilterJson) => delayedMatcher(undefined, filter))
  return (message, cancelledFor) => {
    const { dedupGroup } = message.details
    if (dedupGroup === undefined) return false
    const runners = runnersOf(choicesOf(dedupGroup), (filter) => matcherOf(filter)(message))
    return (
      runners.length > 0 &&
      runners.every(({ id }) => cancelledAtFor(cancelledFor, lineageOf(state.consumer(id)!)) !== undefined)
    )
  }
}

function memoized<Key, Value extends object>(compute: (key: Key) => Value): (key: Key) => Value {
  const known = new Map<Key, Value>()
  return (key) => known.get(key) ?? known.set(key, compute(key)).get(key)!
}
