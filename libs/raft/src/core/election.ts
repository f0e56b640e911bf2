import { BLANK, BY_TRANSFER } from './message.js'
import type { NodeState } from './node-state.js'
import { electionTally, type Tally } from './quorum.js'
import { MessageKind, type NodeId, type RaftMessage } from './types.js'

/**
 * A pre-vote checks whether an election could be won, without changing any node's state (Raft thesis §9.6). An election
 * after a leadership transfer skips the pre-vote, and voters respond even if they have a live leader.
 */
export type ElectionKind = 'pre-vote' | 'vote' | 'transfer'

/** A node's progress towards leading, for diagnostics. */
export interface ElectionProgress {
  /** The number of terms in which this node was a candidate since it last knew a leader. */
  readonly candidacyCount: number
  /** The responses in the current round, including this node's own: true if the vote or pre-vote was granted. */
  readonly responses: ReadonlyMap<NodeId, boolean>
}

/** One election round. The node must already be a candidate or pre-candidate. */
export class Election {
  readonly kind: ElectionKind
  readonly #state: NodeState
  readonly #responses = new Map<NodeId, boolean>()
  /** 0 until the write of this candidate's own vote is issued. */
  #ownVotePersistId = 0

  constructor(state: NodeState, kind: ElectionKind) {
    this.kind = kind
    this.#state = state
    // A sole member sends no messages, so it need not wait: the term is persisted with its first entry.
    if (kind === 'pre-vote' || state.membership.peers.length === 0) this.#responses.set(state.id, true)
    this.#askAll()
  }

  get responses(): ReadonlyMap<NodeId, boolean> {
    return this.#responses
  }

  get outcome(): Tally {
    const result = electionTally(this.#state.membership.configuration, this.#responses)
    // A candidate must not lead before its own term and vote are durable, even with a majority of other votes. After a
    // crash it could otherwise lead the same term again, with different entries.
    return result === 'won' && !this.#responses.has(this.#state.id) ? 'pending' : result
  }

  /**
   * Resends the vote request to voters that have not responded. The request may have been lost, or may have arrived
   * before the peer opened the group.
   */
  tick(): void {
    // The first vote requests are not sent until this node's own vote is durable.
    if (this.#responses.has(this.#state.id)) this.#askAll()
  }

  recordResponse(message: RaftMessage): void {
    const voter = message.from
    if (!this.#state.membership.isVotingPeer(voter) || this.#responses.get(voter) === true) return
    this.#responses.set(voter, !message.reject)
  }

  handedOut(persistId: number): void {
    if (this.kind !== 'pre-vote' && this.#ownVotePersistId === 0) this.#ownVotePersistId = persistId
  }

  persisted(persistId: number): void {
    if (this.#ownVotePersistId > 0 && persistId >= this.#ownVotePersistId)
      this.#responses.set(this.#state.id, true)
  }

  #askAll(): void {
    const state = this.#state
    const log = state.log
    const preVote = this.kind === 'pre-vote'
    for (const peer of state.membership.peers) {
      if (!state.membership.isVotingPeer(peer) || this.#responses.has(peer)) continue
      const request: RaftMessage = {
        ...BLANK,
        kind: preVote ? MessageKind.PRE_VOTE : MessageKind.VOTE,
        from: state.id,
        to: peer,
        term: preVote ? state.term + 1 : state.term,
        index: log.lastIndex,
        logTerm: log.lastTerm,
        hint: this.kind === 'transfer' ? BY_TRANSFER : 0,
      }
      state.outgoing.sendAfterPersist(request)
    }
  }
}
