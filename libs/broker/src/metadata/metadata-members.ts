import { betterSpread, type FailureDomain, leastCrowded } from '@sluice/metadata'
import type { Configuration, ConfigurationChange, NodeId } from '@sluice/raft'

/** More voters would slow down every commit without a useful gain in safety. */
export const METADATA_VOTERS_MAX = 5

export interface MemberCandidate extends FailureDomain {
  readonly id: number
  /** True if the broker is alive, or not yet known to be dead. */
  readonly isFit: boolean
  /** True if the broker has disappeared while it was joining, and so is no reason to add voters. */
  readonly isAbsent?: boolean
  /** True if the broker is about to be removed and has no partition replicas left. */
  readonly isGoing: boolean
}

export interface MetadataGroupView {
  readonly configuration: Configuration
  /** True if no configuration change is in progress. */
  readonly isCommitted: boolean
  readonly leader: number
  /** The members whose logs have reached the commit index of the previous check. */
  readonly caughtUp: ReadonlySet<number>
}

export type MembersStep =
  | { readonly kind: 'none' }
  | { readonly kind: 'change'; readonly to: ConfigurationChange }
  /** The leader is about to stop being a voter. */
  | { readonly kind: 'hand-over'; readonly to: NodeId }

const NONE: MembersStep = { kind: 'none' }

/**
 * Returns the next configuration change for the metadata Raft group. Every broker should be a member, with an odd
 * number of voters, at most five.
 * A voter is replaced if it is dead, or if another broker would spread the voters over more racks or hosts. The
 * replacement happens only after that broker has caught up.
 */
export function nextMembersStep(group: MetadataGroupView, brokers: readonly MemberCandidate[]): MembersStep {
  const { configuration, isCommitted, leader, caughtUp } = group
  if (!isCommitted || configuration.votersOutgoing.length > 0) return NONE
  const { voters, learners } = configuration
  const going = new Set(brokers.filter(({ isGoing }) => isGoing).map(({ id }) => id))
  const staying = brokers.filter(({ isGoing }) => !isGoing).map(({ id }) => id as NodeId)
  if (staying.length === 0) return NONE
  const wanted = wantedVoters(group, brokers)
  if (wanted.every((id) => voters.includes(id) || (learners.includes(id) && caughtUp.has(id)))) {
    const change = { voters: wanted, learners: staying.filter((id) => !wanted.includes(id)) }
    if (sameSet(wanted, voters) && sameSet(change.learners, learners)) return NONE
    if (wanted.includes(leader as NodeId)) return { kind: 'change', to: change }
    // The leader is removed last, after handing over to a broker that is already a voter.
    const successor = wanted.find((id) => voters.includes(id) && caughtUp.has(id))
    if (successor !== undefined) return { kind: 'hand-over', to: successor }
  }
  // Every new member starts as a learner, including future voters.
  const learning = staying.filter((id) => !voters.includes(id))
  const keep = learners.filter((id) => !going.has(id) && staying.includes(id))
  if (learning.every((id) => keep.includes(id)) && keep.length === learners.length) return NONE
  return { kind: 'change', to: { voters, learners: learning } }
}

function wantedVoters(group: MetadataGroupView, brokers: readonly MemberCandidate[]): readonly NodeId[] {
  const voters: readonly number[] = group.configuration.voters
  const staying = brokers.filter(({ isGoing }) => !isGoing)
  const count = voterCount(
    staying.filter(({ id, isAbsent }) => isAbsent !== true || voters.includes(id)).length,
  )
  const current = voters.flatMap((voter) => staying.filter(({ id }) => id === voter))
  const wanted = current.filter(({ isFit }) => isFit)
  const spare = (): readonly MemberCandidate[] => staying.filter((it) => it.isFit && !wanted.includes(it))
  while (wanted.length < count) {
    const next = leastCrowded(spare(), wanted) ?? current.find((it) => !wanted.includes(it))
    if (next === undefined) break
    wanted.push(next)
  }
  // Voters are swapped for a better spread only when no other change is pending. The leader is swapped last.
  const isSettled =
    wanted.length === voters.length && wanted.every(({ id, isFit }) => isFit && voters.includes(id))
  const swap = isSettled
    ? betterSpread(
        wanted.toSorted((a, b) => Number(a.id === group.leader) - Number(b.id === group.leader)),
        spare().filter(({ id }) => group.caughtUp.has(id)),
      )
    : undefined
  return wanted.map((voter) => (voter === swap?.from ? swap.to : voter).id as NodeId)
}

/**
 * The count is odd, because one more voter would tolerate no more failures. In a cluster of two brokers both vote, to
 * keep two copies.
 */
function voterCount(brokerCount: number): number {
  const odd = brokerCount % 2 === 0 ? brokerCount - 1 : brokerCount
  return brokerCount <= 2 ? brokerCount : Math.min(METADATA_VOTERS_MAX, odd)
}

function sameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id))
}
