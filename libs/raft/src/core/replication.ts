import { BLANK } from './message.js'
import type { NodeState } from './node-state.js'
import { Progress } from './progress.js'
import { isQuorum, meetsEveryMajorityOf, quorumValue } from './quorum.js'
import { type LogIndex, MessageKind, type NodeId, type RaftMessage } from './types.js'

/** Replicates the leader's log to its peers during one term, and tracks their progress. */
export class Replication {
  #peers: readonly Progress[] = []
  readonly #state: NodeState
  /** Index of the first log entry whose replication is deferred, or Infinity if none is. */
  #heldFrom: LogIndex = Infinity
  #heldTicks = 0
  #defersWrite = false

  constructor(state: NodeState) {
    this.#state = state
    this.reconfigure(state.log.lastIndex + 1)
  }

  get peers(): readonly Progress[] {
    return this.#peers
  }

  /**
   * Probes new members and drops removed ones. The others keep their progress.
   * @param next the entry to probe with. It must exist, or new members are sent nothing.
   */
  reconfigure(next: LogIndex): void {
    const { limits, membership } = this.#state
    const window = { messagesMax: limits.inflightMessagesMax, bytesMax: limits.inflightBytesMax }
    this.#peers = membership.peers.map((id) => this.progress(id) ?? new Progress(id, next, window))
  }

  progress(peer: NodeId): Progress | undefined {
    // A group has few peers, so a linear search is faster than a map and needs no memory.
    for (const progress of this.#peers) if (progress.id === peer) return progress
    return undefined
  }

  /** Returns true if the leader may now be able to send or commit more entries. */
  receiveResponse(response: RaftMessage): boolean {
    const progress = this.progress(response.from)
    if (progress === undefined) return false
    progress.heard()
    if (!response.reject) {
      if (response.index > this.#state.log.lastIndex) return false
      progress.acknowledge(response.index)
      return true
    }
    const agreement = this.#state.log.conflictBackOff({ index: response.hint, term: response.hintTerm })
    return progress.recordRejection(response.index, agreement.index)
  }

  /** Returns true if a member has yet to be sent an entry, or a commit index that is not deferred. */
  hasNewsFor(peer: NodeId): boolean {
    const { next, commitSent } = this.progress(peer)!
    const { log, commit, defersCommits } = this.#state
    return next <= log.lastIndex || (!defersCommits && commitSent < commit)
  }

  /**
   * Advances the leader's commit index as far as the Raft paper allows, and returns true if it moved.
   * "If there exists an N such that N > commitIndex, a majority of matchIndex[i] ≥ N, and
   * log[N].term == currentTerm: set commitIndex = N" (figure 2; the term because of figure 8).
   */
  advanceCommit(): boolean {
    const { log, commit, term, membership } = this.#state
    const index = quorumValue(membership.configuration, (voter) => this.#durableOn(voter))
    if (index <= commit || log.knownTerm(index) !== term) return false
    return this.#state.commitTo(index)
  }

  /**
   * Returns true if every possible majority that includes `peer` also includes another voter whose log is durable up to
   * `index`. `peer` is counted as a voter even if it is not one now.
   */
  isStoredWithout(peer: NodeId, index: LogIndex): boolean {
    const { configuration } = this.#state.membership
    return meetsEveryMajorityOf(peer, configuration, (voter) => this.#durableOn(voter) >= index)
  }

  /** The leader counts as having acknowledged `lastRound`. */
  majorityReadRound(lastRound: number): number {
    const { id, membership } = this.#state
    return quorumValue(membership.configuration, (voter) =>
      voter === id ? lastRound : this.progress(voter)!.readRound,
    )
  }

  /**
   * Returns true if the leader has heard from a quorum, counting itself, since the last call, or still awaits
   * it. Resets each peer's activity flag.
   */
  takeQuorumActive(): boolean {
    const { id, membership, limits } = this.#state
    for (const peer of this.#peers)
      peer.silentTicks = peer.recentActive ? 0 : peer.silentTicks + limits.electionTicks
    const active = isQuorum(membership.configuration, (voter) => {
      if (voter === id) return true
      const { recentActive, silentTicks } = this.progress(voter)!
      return recentActive || this.#state.awaits(voter, silentTicks)
    })
    for (const peer of this.#peers) peer.recentActive = false
    return active
  }

  smallestMatch(): LogIndex {
    let smallest = this.#state.log.durableIndex
    for (const peer of this.#peers) smallest = Math.min(smallest, peer.match)
    return smallest
  }

  /** True while all entries that the leader has not written yet may wait for `release`. */
  get defersWrite(): boolean {
    return this.#defersWrite
  }

  /** Defers replication from this index on, until `release`. */
  hold(from: LogIndex, defersWrite: boolean): void {
    // Entries that are written at once are due at the first tick.
    if (!defersWrite) this.#heldTicks = 1
    this.#heldFrom = Math.min(this.#heldFrom, from)
    this.#defersWrite = defersWrite
  }

  /** Counts a tick, and returns true if deferred entries are now due. */
  tickHold(): boolean {
    return this.#heldFrom !== Infinity && ++this.#heldTicks > 1
  }

  /** Returns true if any entries had been deferred. */
  release(): boolean {
    const held = this.#heldFrom !== Infinity
    this.#heldFrom = Infinity
    this.#heldTicks = 0
    this.#defersWrite = false
    return held
  }

  /** @param tellsCommit also sends the commit index to peers that have all entries */
  flush(tellsCommit: boolean): void {
    for (const peer of this.#peers) this.#flushTo(peer, tellsCommit)
  }

  get #lastToSend(): LogIndex {
    return Math.min(this.#state.log.lastIndex, this.#heldFrom - 1)
  }

  #durableOn(voter: NodeId): LogIndex {
    return voter === this.#state.id ? this.#state.log.durableIndex : this.progress(voter)!.match
  }

  #flushTo(peer: Progress, tellsCommit: boolean): void {
    const { log, commit, outgoing } = this.#state
    if (peer.state === 'snapshot' || peer.isHeldBack) return
    if (peer.next <= log.compactedIndex) {
      if (peer.state === 'probe' && peer.paused) return
      peer.needSnapshot()
      outgoing.askForSnapshot(peer.id)
      return
    }
    const news = peer.nudged || (tellsCommit && peer.commitSent < commit)
    peer.nudged = false
    let sent = false
    for (; peer.next <= this.#lastToSend && peer.maySend; sent = true) this.#sendAppend(peer)
    if (!sent && news && peer.state === 'replicate') this.#send(peer, peer.next - 1)
  }

  #sendAppend(peer: Progress): void {
    const { log, limits } = this.#state
    const lastIndex = this.#lastToSend
    let last = peer.next
    let bytes = log.costBytes(last)
    while (last < lastIndex) {
      const more = bytes + log.costBytes(last + 1)
      if (more > limits.appendBytesMax) break
      bytes = more
      last++
    }
    this.#send(peer, last)
    peer.sent(last, bytes)
  }

  /** Sends the entries [peer.next, last], which may be none. */
  #send(peer: Progress, last: LogIndex): void {
    const { id, term, commit, log, outgoing } = this.#state
    const previous = peer.next - 1
    peer.commitSent = commit
    outgoing.send({
      ...BLANK,
      kind: MessageKind.APPEND,
      from: id,
      to: peer.id,
      term,
      index: previous,
      logTerm: log.knownTerm(previous),
      commit,
      count: last - previous,
    })
  }
}
