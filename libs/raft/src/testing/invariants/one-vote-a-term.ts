import { MessageKind, type NodeId, type Term } from '../../core/types.js'
import { holds, type InvariantCheck } from './invariant-check.js'

/**
 * Invariant I2. Raft paper §5.2: "Each server will vote for at most one candidate in a given term", even across
 * crashes. A vote counts once it is sent. One that was neither durable nor sent may be lost.
 */
export function oneVoteATerm(): InvariantCheck {
  const votes = new Map<string, NodeId>()
  const stored = new Map<NodeId, { opening: number; term: Term; vote: NodeId | 0 }>()
  return {
    sent({ node }, message) {
      let candidate: NodeId
      if (message.kind === MessageKind.VOTE) candidate = node
      else if (message.kind === MessageKind.VOTE_RESPONSE && !message.reject) candidate = message.to
      else return
      const key = `node ${node} in term ${message.term}`
      const before = votes.get(key) ?? candidate
      holds(before === candidate, 'one vote per term', () => `${key} voted for ${before} and ${candidate}`)
      votes.set(key, candidate)
    },
    stepped({ node, opening, hardState: { term, vote } }) {
      const before = stored.get(node)
      if (before?.opening === opening && before.term === term && before.vote === vote) return
      if (before?.opening === opening && before.term === term && before.vote !== 0)
        holds(
          before.vote === vote,
          'one vote per term',
          () => `node ${node} changed its vote in term ${term}`,
        )
      stored.set(node, { opening, term, vote })
    },
  }
}
