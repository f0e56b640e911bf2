import { membersOf } from '../../core/configuration.js'
import { type Configuration, type LogIndex, type NodeId, Role, type Term } from '../../core/types.js'
import { holds, type InvariantCheck, type ObservedGroup, type ObservedReplica } from './invariant-check.js'

/**
 * Invariant I11. A Raft log's indexes are ordered truncated ≤ applied ≤ commit ≤ last, and only locally durable entries
 * are applied. On a leader, each follower's match index is below its next index, and at most the leader's last index. A
 * match index never decreases within a term (Raft paper, figure 2: "increases monotonically"), unless the peer lost
 * data. If logs are retained for the slowest member, no member ever needs a snapshot.
 */
export function indexOrder(group: Pick<ObservedGroup, 'keepsLogs' | 'hasLost'>): InvariantCheck {
  const leaderships = new Map<
    NodeId,
    { opening: number; term: Term; configuration: Configuration; matches: Map<NodeId, LogIndex> }
  >()

  function matchesOf({ node, opening, term, configuration }: ObservedReplica): Map<NodeId, LogIndex> {
    const known = leaderships.get(node)
    // After a configuration change, a member may have left and rejoined since the last check.
    if (known?.opening === opening && known.term === term && known.configuration === configuration)
      return known.matches
    const matches = new Map<NodeId, LogIndex>()
    leaderships.set(node, { opening, term, configuration, matches })
    return matches
  }

  function checkPeer(replica: ObservedReplica, peer: NodeId, matches: Map<NodeId, LogIndex>): void {
    const progress = replica.progress(peer)
    if (progress === undefined) {
      // A member that left and rejoined starts from scratch.
      matches.delete(peer)
      return
    }
    const { match, next, state } = progress
    const about = (): string =>
      `leader ${replica.node} of term ${replica.term} has match index ${match} and next index ${next} for node ${peer}`
    holds(match < next, 'match < next', about)
    holds(match <= replica.log.lastIndex, 'match ≤ last', about)
    if (!group.hasLost(peer)) holds(match >= (matches.get(peer) ?? 0), 'a match never decreases', about)
    if (group.keepsLogs) holds(state !== 'snapshot', 'entries that a member needs are not truncated', about)
    matches.set(peer, match)
  }

  return {
    stepped({ node, applied, commit, log }) {
      holds(
        log.compactedIndex <= applied,
        'truncated ≤ applied',
        () =>
          `node ${node} has truncated up to index ${log.compactedIndex}, but applied only up to ${applied}`,
      )
      holds(
        applied <= commit,
        'applied ≤ commit',
        () => `node ${node} has applied index ${applied}, but commit index ${commit}`,
      )
    },
    settled(replica) {
      const { node, applied, commit, log, disk, role } = replica
      holds(
        commit <= log.lastIndex,
        'commit ≤ last',
        () => `node ${node} has commit index ${commit}, but its log ends at ${log.lastIndex}`,
      )
      holds(
        applied <= disk.log.lastIndex || applied <= log.compactedIndex,
        'applied ≤ durable',
        () => `node ${node} has applied index ${applied}, but its durable log ends at ${disk.log.lastIndex}`,
      )
      if (role !== Role.LEADER) return
      const matches = matchesOf(replica)
      for (const peer of membersOf(replica.configuration))
        if (peer !== node) checkPeer(replica, peer, matches)
      for (const peer of matches.keys()) if (replica.progress(peer) === undefined) matches.delete(peer)
    },
  }
}
