import type { Configuration, LogIndex, NodeId } from './types.js'

/** Returns the size of a majority of `voterCount` voters. */
export function quorumSize(voterCount: number): number {
  return (voterCount >> 1) + 1
}

/**
 * Returns the highest value that a majority of voters has reached (Raft paper §5.3). To commit such a match index, the
 * leader must also check that the entry is from its own term (§5.4.2, figure 8).
 *
 * @param values one value per voter, including this node, in any order. Must not be empty. Sorted in place.
 */
export function majorityValue(values: LogIndex[]): LogIndex {
  for (let i = 1; i < values.length; i++) {
    const value = values[i]!
    let at = i
    for (; at > 0 && values[at - 1]! > value; at--) values[at] = values[at - 1]!
    values[at] = value
  }
  return values[values.length - quorumSize(values.length)]!
}

/** Returns the highest value that a quorum has reached. A joint configuration needs both majorities (Raft paper §6). */
export function quorumValue(configuration: Configuration, valueOf: (voter: NodeId) => LogIndex): LogIndex {
  const { voters, votersOutgoing } = configuration
  const value = majorityValue(voters.map(valueOf))
  return votersOutgoing.length === 0 ? value : Math.min(value, majorityValue(votersOutgoing.map(valueOf)))
}

/** Returns true if the voters selected by `isIn` form a quorum. */
export function isQuorum(configuration: Configuration, isIn: (voter: NodeId) => boolean): boolean {
  return quorumValue(configuration, (voter) => (isIn(voter) ? 1 : 0)) === 1
}

/**
 * Returns true if the voters selected by `isIn` include another member of every majority that `self` can have been in.
 * At least one of them then knows about each decision that `self` took part in.
 */
export function meetsEveryMajorityOf(
  self: NodeId,
  configuration: Configuration,
  isIn: (voter: NodeId) => boolean,
): boolean {
  const { voters, votersOutgoing } = configuration
  return [voters, votersOutgoing].every((list) => {
    if (list.length === 0) return true
    const others = list.filter((id) => id !== self)
    const voterCount = others.length + 1
    return others.filter(isIn).length > voterCount - quorumSize(voterCount)
  })
}

export type Tally = 'won' | 'lost' | 'pending'

/** Counts the votes of an election. It is lost as soon as the remaining voters cannot form a majority. */
export function tally(votes: {
  readonly granted: number
  readonly refused: number
  readonly voterCount: number
}): Tally {
  const quorum = quorumSize(votes.voterCount)
  if (votes.granted >= quorum) return 'won'
  return votes.voterCount - votes.refused < quorum ? 'lost' : 'pending'
}

/** Counts the votes under a configuration. A joint election needs both majorities, and is lost if either is lost. */
export function electionTally(configuration: Configuration, responses: ReadonlyMap<NodeId, boolean>): Tally {
  const present = tallyOf(configuration.voters, responses)
  if (configuration.votersOutgoing.length === 0) return present
  const outgoing = tallyOf(configuration.votersOutgoing, responses)
  if (present === 'lost' || outgoing === 'lost') return 'lost'
  return present === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

function tallyOf(voters: readonly NodeId[], responses: ReadonlyMap<NodeId, boolean>): Tally {
  let granted = 0
  let rejected = 0
  for (const voter of voters) {
    const response = responses.get(voter)
    if (response === true) granted++
    else if (response === false) rejected++
  }
  return tally({ granted, refused: rejected, voterCount: voters.length })
}
