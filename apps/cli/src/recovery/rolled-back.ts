import type { GroupView, RecoveryView } from '@sluice/contracts'

/** Returns the members that are recovering in a Raft group, or will be once they learn that it exists. */
export function recoveringMembers(
  views: readonly RecoveryView[],
  groupId: number,
  members: readonly number[],
): readonly number[] {
  return members.filter((id) => {
    const view = views.find(({ broker_id }) => broker_id === id)
    return (view?.groups.find(({ group_id }) => group_id === groupId) ?? view)?.is_recovering === true
  })
}

/**
 * Returns true if `other` has committed an entry that the chosen log contradicts. That happens if reverted brokers elect
 * a leader before a peer notices their rollback. Raft never replaces a committed entry, so the two would stay different.
 */
export function hasDiverged(chosen: GroupView, other: GroupView): boolean {
  const { terms = chosen.tail } = chosen
  const committedTerm = other.tail[0]![1]
  const term = terms.findLast(([from]) => from <= other.commit)?.[1]
  // Terms never decrease, which also limits those of the truncated entries.
  return term === undefined ? committedTerm > terms[0]![1] : committedTerm !== term
}
