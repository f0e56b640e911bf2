import { BrokerError, type Durability } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'

/** The outcome for the messages of a request that were sent in one batch. */
export type PartOutcome =
  | {
      readonly kind: 'stored'
      readonly partition: string
      readonly places: readonly number[]
      readonly baseOffset: number
      readonly durability: Durability
    }
  | {
      readonly kind: 'failed'
      readonly partition: string
      readonly places: readonly number[]
      readonly error: unknown
    }

const PLACES_SHOWN_MAX = 20

/**
 * Builds the error for a partly failed request. It lists which messages are stored, are not stored, and may be stored.
 */
export function partialFailure(outcomes: readonly PartOutcome[], messageCount: number): unknown {
  const failed = outcomes.filter((outcome) => outcome.kind === 'failed')
  const first = failed.find(({ error }) => isOpen(error)) ?? failed[0]!
  if (!(first.error instanceof BrokerError)) return first.error
  const storedCount = outcomes.reduce(
    (sum, outcome) => sum + (isCertain(outcome) ? outcome.places.length : 0),
    0,
  )
  const parts = outcomes.map((outcome) => {
    const which = `messages[${placesText(outcome.places)}]`
    if (outcome.kind === 'stored') {
      const by = outcome.durability === 'leader' ? ' (on the leader only)' : ''
      return `${which} stored in ${outcome.partition}${by} from offset ${outcome.baseOffset}`
    }
    const fate = isOpen(outcome.error) ? 'may be stored' : 'not stored'
    return `${which} ${fate} in ${outcome.partition}: ${messageOf(outcome.error)}`
  })
  return new BrokerError(
    first.error.code,
    `${storedCount} of ${messageCount} messages are certainly stored; ${parts.join('; ')}`,
    {
      component: first.error.component,
      field: first.error.field,
      outcome:
        failed.length < outcomes.length || failed.some(({ error }) => isOpen(error)) ? 'unknown' : 'no',
      cause: first.error,
    },
  )
}

/**
 * Returns whether messages are certainly stored, which means on a quorum of replicas. Messages that only the leader has
 * may still be lost.
 */
function isCertain(outcome: PartOutcome): boolean {
  return outcome.kind === 'stored' && outcome.durability === 'quorum'
}

function isOpen(error: unknown): boolean {
  return !(error instanceof BrokerError) || error.outcome === 'unknown'
}

/** Formats the indexes of messages in a request as ranges, such as `0-4,7`, and truncates a long list. */
function placesText(places: readonly number[]): string {
  const runs: string[] = []
  for (let i = 0; i < places.length;) {
    let end = i
    while (end + 1 < places.length && places[end + 1] === places[end]! + 1) end++
    runs.push(end === i ? String(places[i]) : `${places[i]!}-${places[end]!}`)
    i = end + 1
  }
  return runs.length > PLACES_SHOWN_MAX ? `${runs.slice(0, PLACES_SHOWN_MAX).join(',')},…` : runs.join(',')
}
