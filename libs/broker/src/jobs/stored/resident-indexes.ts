import { FIRST_OUTCOME_SEQUENCE } from '@sluice/domain'
import {
  byState,
  type ConsumerLeases,
  type FinalState,
  finalStateOf,
  OutcomeIndex,
  type OutcomeIndexes,
} from '@sluice/partition'

const INDEXED_MAX = 100_000

/** Indexes the outcomes that a consumer without an `OutcomeLog` keeps in memory, as feature level 6 stored them, for one count. */
export function residentIndexes({ residentOutcomes }: ConsumerLeases): OutcomeIndexes {
  const found: Record<FinalState, number[]> = byState(() => [])
  let [to, count] = [Infinity, 0]
  for (const outcome of residentOutcomes?.startingAt(0) ?? []) {
    if (++count > INDEXED_MAX) {
      to = outcome.offset
      break
    }
    found[finalStateOf(outcome)].push(outcome.offset)
  }
  return byState((state) => {
    const index = new OutcomeIndex(state)
    const outcomes = found[state].map((offset) => ({ offset, sequence: FIRST_OUTCOME_SEQUENCE }))
    index.extend(outcomes, to, [])
    return index
  })
}
