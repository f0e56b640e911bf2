import Type from 'typebox'
import { optional, type ValuesOf } from '../../definition/fields.js'
import { Count } from '../../definition/response.js'
import { integer } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'

export interface AgeSelection {
  readonly olderThanMs?: number | undefined
  /** The latest finish or publish time that is selected. It is absent until an operation has fixed it. */
  readonly cutoffAt?: number | undefined
}

/** A cursor's numbers have at most 15 digits. */
const MILLISECONDS = integer({ min: 0, max: 10 ** 15 - 1 })

export const ageFields = {
  older_than_ms: optional(
    MILLISECONDS,
    "Selects the jobs that are at least this old at the first request, by the cluster's clock. The age counts from `finished_at` for a finished job, and otherwise from `published_at`. A job without that time, such as a delayed one, is not selected.",
  ),
  cutoff_at: optional(
    MILLISECONDS,
    'With `older_than_ms`: the `cutoff_at` of a response for another topic, so that both topics use the same one. It never selects a younger job.',
  ),
}

export const CutoffAt = Type.Optional(
  Count('With `older_than_ms`: the latest time that is selected, in milliseconds since the epoch.'),
)

/** @throws BrokerError INVALID_REQUEST */
export function toAgeSelection(
  { older_than_ms: olderThanMs, cutoff_at: cutoffAt }: ValuesOf<typeof ageFields>,
  after: Pick<AgeSelection, 'cutoffAt'> | undefined,
): AgeSelection {
  if (olderThanMs === undefined && cutoffAt !== undefined)
    throw invalidField('cutoff_at', 'needs older_than_ms')
  if (after !== undefined && (after.cutoffAt === undefined) !== (olderThanMs === undefined))
    throw invalidField('after', 'must be the value of `next` in the previous response to the same request')
  return { olderThanMs, cutoffAt: after?.cutoffAt ?? cutoffAt }
}

/** Omits `delayed` from a selection by age. @throws BrokerError INVALID_REQUEST if no state remains */
export function selectableStates<State extends string>(
  states: readonly State[],
  { olderThanMs }: AgeSelection,
): readonly State[] {
  if (olderThanMs === undefined) return states
  const aged = states.filter((state) => state !== 'delayed')
  if (aged.length === 0)
    throw invalidField(
      'older_than_ms',
      'cannot select delayed jobs, which have no publish time until they are due; select them without an age',
    )
  return aged
}
