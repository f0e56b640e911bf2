import type { ResolvedFailure, ResolveFailuresRequest } from '@sluice/contracts'

/** Resolves dead letters in one group. */
type Resolver = (request: ResolveFailuresRequest) => Promise<readonly ResolvedFailure[]>
type Letter = ResolveFailuresRequest['letters'][number]

/**
 * Discards or claims the jobs of a replaced group, first in its successors, because a redrive would reopen them there.
 * A discard is `done`, tallied and attributed to its call only if none of the groups had recorded it.
 */
export async function markInLineage(
  request: ResolveFailuresRequest,
  successors: readonly Resolver[],
  replaced: Resolver,
): Promise<readonly ResolvedFailure[]> {
  const outcomes = new Map<Letter, ResolvedFailure>()
  const untallied = { ...request, tallyId: undefined }
  let { letters } = request
  for (const resolve of successors) {
    const rejected = new Set<Letter>()
    for (const [i, result] of (await resolve({ ...untallied, letters })).entries()) {
      if (result === 'done') continue
      outcomes.set(letters[i]!, result)
      if (request.action !== 'discard' || result !== 'discarded') rejected.add(letters[i]!)
    }
    letters = letters.filter((letter) => !rejected.has(letter))
  }
  const repeated = letters.filter((letter) => outcomes.has(letter))
  const first = letters.filter((letter) => !outcomes.has(letter))
  for (const [i, result] of (await replaced({ ...request, letters: first })).entries())
    outcomes.set(first[i]!, result)
  const unattributed = repeated.map((letter) => ({ ...letter, callId: undefined }))
  if (repeated.length > 0)
    for (const [i, result] of (await replaced({ ...untallied, letters: unattributed })).entries())
      if (result !== 'done') outcomes.set(repeated[i]!, result)
  return request.letters.map((letter) => outcomes.get(letter)!)
}
