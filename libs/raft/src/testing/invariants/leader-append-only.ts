import { type LogIndex, type NodeId, Role, type Term } from '../../core/types.js'
import { holds, type InvariantCheck } from './invariant-check.js'

/**
 * Invariant I4. Raft paper, figure 3: "a leader never overwrites or deletes entries in its log; it only appends new
 * entries."
 */
export function leaderAppendOnly(): InvariantCheck {
  const leading = new Map<NodeId, { opening: number; term: Term; lastIndex: LogIndex }>()
  return {
    settled({ node, opening, role, term, changedFrom, log: { lastIndex } }) {
      if (role !== Role.LEADER) {
        leading.delete(node)
        return
      }
      const before = leading.get(node)
      if (before?.opening === opening && before.term === term)
        holds(
          changedFrom > before.lastIndex && lastIndex >= before.lastIndex,
          'leader append-only',
          () =>
            `leader ${node} of term ${term} changed its log from index ${changedFrom}, although it ended at ${before.lastIndex}`,
        )
      leading.set(node, { opening, term, lastIndex })
    },
  }
}
