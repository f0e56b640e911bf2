import type { LogIndex, NodeId, Term } from '../../core/types.js'
import { holds, type InvariantCheck } from './invariant-check.js'

interface Seen {
  readonly opening: number
  readonly term: Term
  readonly commit: LogIndex
  readonly applied: LogIndex
}

/**
 * Invariant I3. Raft paper, figure 2: the term, commit index and applied index increase monotonically, and a vote never
 * changes within its term. Across a crash, this holds for their durable values.
 */
export function nothingGoesBack(): InvariantCheck {
  const seen = new Map<NodeId, Seen>()
  return {
    stepped({ node, opening, term, commit, applied }) {
      const before = seen.get(node)
      if (before?.opening === opening) {
        holds(
          term >= before.term,
          'the term never decreases',
          () => `node ${node} went from term ${before.term} to ${term}`,
        )
        holds(
          commit >= before.commit,
          'the commit index never decreases',
          () => `node ${node} went from commit index ${before.commit} to ${commit}`,
        )
        holds(
          applied >= before.applied,
          'the applied index never decreases',
          () => `node ${node} went from applied index ${before.applied} to ${applied}`,
        )
      }
      seen.set(node, { opening, term, commit, applied })
    },
    opened({ node, term, commit, applied, hardState, disk: { hardState: durable } }) {
      holds(
        term >= durable.term,
        'a restart keeps the term',
        () => `node ${node} went from term ${durable.term} to ${term}`,
      )
      if (term === durable.term)
        holds(
          durable.vote === 0 || hardState.vote === durable.vote,
          'a restart keeps the vote',
          () => `node ${node} changed its vote in term ${term} from ${durable.vote} to ${hardState.vote}`,
        )
      holds(commit >= durable.commit, 'a restart keeps the commit', () => {
        return `node ${node} went from commit index ${durable.commit} to ${commit}`
      })
      holds(
        applied <= commit,
        'applied entries are committed',
        () => `node ${node} has applied index ${applied}, but commit index ${commit}`,
      )
    },
  }
}
