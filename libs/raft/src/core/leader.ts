import { invariant } from '@sluice/foundation'
import {
  type ConfigurationChange,
  encodeConfiguration,
  isJoint,
  nextConfiguration,
  promoted,
  rejectionOf,
  sameConfiguration,
  withoutOutgoing,
} from './configuration.js'
import { BLANK, QUIESCE } from './message.js'
import type { NodeState } from './node-state.js'
import type { Progress } from './progress.js'
import { RaftLog } from './raft-log.js'
import { type Reader, ReadQueue } from './read-queue.js'
import { respondToRecovery } from './recovery.js'
import { Replication } from './replication.js'
import {
  type Configuration,
  EntryKind,
  type LogIndex,
  MessageKind,
  type NodeId,
  type RaftMessage,
  type Term,
} from './types.js'

export interface Proposal {
  readonly kind: typeof EntryKind.COMMAND | typeof EntryKind.NOOP
  readonly data: Uint8Array
}

export interface ProposeOptions {
  /**
   * Allows the leader to delay replicating the proposed entries. They are sent with the next urgent operation (such as
   * another proposal or a read), on a call to `replicate`, or on the next tick.
   */
  readonly mayWait: boolean
  /**
   * With `mayWait`, also delays the leader's own write, until the second tick at the latest. If a write is due anyway,
   * the entries join it and do not wait.
   */
  readonly defersWrite?: boolean
}

export type ProposeResult =
  | { readonly kind: 'accepted'; readonly firstIndex: LogIndex; readonly term: Term }
  | { readonly kind: 'not-leader'; readonly leader: NodeId | 0 }
  | { readonly kind: 'overloaded' }
  | { readonly kind: 'transferring' }

/**
 * Result of a request to change a group's membership. `change-pending` means that an earlier change, or the leader's
 * first entry of this term, is not committed yet. `invalid` gives the reason why the configuration is invalid.
 */
export type ConfigurationResult =
  | Exclude<ProposeResult, { readonly kind: 'overloaded' }>
  | { readonly kind: 'change-pending' }
  | { readonly kind: 'unchanged' }
  | { readonly kind: 'invalid'; readonly reason: string }

const NO_DATA = new Uint8Array(0)

/** Created on election and discarded on step-down, so no state carries over between terms. */
export class Leader {
  readonly #state: NodeState
  readonly #replication: Replication
  #reads: ReadQueue | undefined
  /** The leader's first entry in this term. Committing it also commits all earlier entries. */
  readonly #noopIndex: LogIndex
  #uncommittedBytes = 0
  #heartbeatElapsed = 0
  #quorumElapsed = 0
  #idleTicks = 0
  #transferee: Progress | undefined
  #transferElapsed = 0
  #needsFlush = true
  /** Makes the next `flush` send the commit index to up-to-date peers, despite `defersCommits`. */
  #tellsCommit = false

  constructor(state: NodeState) {
    this.#state = state
    this.#replication = new Replication(state)
    // The first entry of a log is the initial configuration, because nodes that join later can only learn it from the
    // log.
    if (state.log.lastIndex > 0) state.log.appendOwn(state.term, EntryKind.NOOP, NO_DATA)
    else {
      state.log.appendOwn(state.term, EntryKind.CONFIGURATION, state.membership.at(0))
    }
    this.#noopIndex = state.log.lastIndex
    for (let i = state.commit + 1; i <= this.#noopIndex; i++) this.#uncommittedBytes += state.log.costBytes(i)
  }

  get needsFlush(): boolean {
    return this.#needsFlush
  }

  get defersWrite(): boolean {
    return this.#replication.defersWrite
  }

  /** True once a configuration in which this node is not a voter is committed. */
  get isRemoved(): boolean {
    const { membership, commit } = this.#state
    return !membership.isVoter && membership.index <= commit && commit >= this.#noopIndex
  }

  progress(peer: NodeId): Progress | undefined {
    return this.#replication.progress(peer)
  }

  smallestMatch(): LogIndex {
    return this.#replication.smallestMatch()
  }

  /** Returns `quorum-lost` if no majority responded within an election timeout. */
  tick(missedTicks: number): 'leads' | 'quorum-lost' {
    const { limits } = this.#state
    if (this.#replication.tickHold()) this.replicate()
    if (this.#transferee !== undefined && ++this.#transferElapsed >= limits.electionTicks)
      this.#transferee = undefined
    if (++this.#quorumElapsed >= limits.electionTicks) {
      this.#quorumElapsed = 0
      if (!this.#replication.takeQuorumActive()) return 'quorum-lost'
    }
    this.#promoteLearner()
    if (this.#quiesces()) return 'leads'
    this.#heartbeatElapsed += 1 + missedTicks
    if (this.#heartbeatElapsed >= limits.heartbeatTicks) {
      this.#heartbeatElapsed = 0
      for (const peer of this.#replication.peers) {
        this.#sendHeartbeat(peer)
        peer.heartbeatSent()
      }
    }
    return 'leads'
  }

  /** Every peer gets a heartbeat on the next tick. */
  wake(): void {
    this.#idleTicks = 0
    this.#quorumElapsed = 0
    this.#heartbeatElapsed = this.#state.limits.heartbeatTicks
  }

  replicate(): void {
    if (this.#replication.release()) this.#needsFlush = true
  }

  admit(bytes: number): ProposeResult {
    if (this.#transferee !== undefined) return { kind: 'transferring' }
    const { log, term, limits } = this.#state
    const uncommitted = this.#uncommittedBytes
    if (uncommitted > 0 && uncommitted + bytes > limits.uncommittedBytesMax) return { kind: 'overloaded' }
    return { kind: 'accepted', firstIndex: log.lastIndex + 1, term }
  }

  propose(proposals: readonly Proposal[], options?: ProposeOptions): ProposeResult {
    let bytes = 0
    for (const { data } of proposals) bytes += RaftLog.proposalCostBytes(data.length)
    const outcome = this.admit(bytes)
    if (outcome.kind !== 'accepted') return outcome
    const { log } = this.#state
    const { firstIndex, term } = outcome
    const defersWrite = options?.defersWrite === true
    const joinsWrite = defersWrite && log.hasPending && !this.defersWrite
    for (const { kind, data } of proposals) log.appendOwn(term, kind, data)
    this.#uncommittedBytes += bytes
    if (options?.mayWait === true && !joinsWrite) this.#replication.hold(firstIndex, defersWrite)
    else {
      this.#replication.release()
      this.#needsFlush = true
    }
    return outcome
  }

  /**
   * Only one change may be pending, and none may start before an entry of this term is committed. Otherwise an earlier
   * leader's uncommitted change could still take effect alongside the new one (the bug in Raft thesis §4.1 that was
   * found in 2015).
   */
  changeConfiguration(change: ConfigurationChange): ConfigurationResult {
    if (this.#transferee !== undefined) return { kind: 'transferring' }
    if (this.#changePending) return { kind: 'change-pending' }
    const present = this.#state.membership.configuration
    const next = nextConfiguration(present, change)
    const reason = rejectionOf(next)
    if (reason !== undefined) return { kind: 'invalid', reason }
    if (sameConfiguration(present, withoutOutgoing(next))) return { kind: 'unchanged' }
    return this.#appendConfiguration(next)
  }

  receiveAppendResponse(response: RaftMessage): void {
    if (!this.#replication.receiveResponse(response)) return
    if (this.#replication.hasNewsFor(response.from)) this.#needsFlush = true
    this.#advanceCommit()
    if (response.from === this.#transferee?.id) this.#handOver(this.#transferee)
  }

  receiveHeartbeatResponse(response: RaftMessage): void {
    const peer = this.#replication.progress(response.from)
    if (peer === undefined || response.context > (this.#reads?.lastRound ?? 0)) return
    if (peer.heartbeatAcknowledged()) this.#needsFlush = true
    if (response.context <= peer.readRound) return
    peer.readRound = response.context
    this.#confirmReads()
  }

  /** Only durable entries count towards the quorum. */
  ownLogPersisted(): void {
    this.#advanceCommit()
  }

  /**
   * Handles a recovery request from a peer that lost its disk, and so forgot the entries it acknowledged and the votes
   * it granted. The leader appends a new entry. A candidate that the peer voted for before the loss started its
   * election without that entry. Once enough other voters have the entry, they reject such a candidate, so the
   * forgotten vote cannot elect it, and the peer may rejoin. See `docs/lost-data.md`.
   *
   * @param question the peer's RECOVERY message, which it resends periodically
   * @returns the log index of the appended entry, or 0 until enough other voters have it
   */
  recovers({ from, context, index }: RaftMessage): LogIndex {
    const peer = this.#replication.progress(from)
    if (peer === undefined) return 0
    if (peer.recovery !== context) {
      const { log, term } = this.#state
      log.appendOwn(term, EntryKind.NOOP, NO_DATA)
      const rejoinIndex = log.lastIndex
      this.#uncommittedBytes += log.costBytes(rejoinIndex)
      peer.recovers(context, { rejoinIndex, next: Math.min(index + 1, rejoinIndex) })
      this.#replication.release()
      this.#needsFlush = true
    }
    return peer.isHeldBack ? 0 : peer.rejoinIndex
  }

  unreachable(peer: NodeId): void {
    this.#replication.progress(peer)?.lostLink()
  }

  reachable(peer: NodeId): void {
    const progress = this.#replication.progress(peer)
    if (progress !== undefined) progress.isLost = false
  }

  /** The leader probes the peer again, and sends another snapshot if it still needs one. */
  snapshotFailed(peer: NodeId): void {
    const progress = this.#replication.progress(peer)
    if (progress?.state !== 'snapshot') return
    progress.probe()
    this.#needsFlush = true
  }

  /** Reads wait until an entry of this term is committed. Returns false if too many are pending. */
  askRead(reader: Reader): boolean {
    this.#replication.release()
    this.#needsFlush = true
    this.#reads ??= new ReadQueue(this.#state.limits.readsMax, (of, index) => this.#settleRead(of, index))
    return this.#reads.ask(reader)
  }

  receiveReadRequest(request: RaftMessage): void {
    const reader = { from: request.from, token: request.context }
    if (!this.askRead(reader)) this.#settleRead(reader, undefined)
  }

  /** Proposals are rejected until `to` takes over or an election timeout elapses. */
  transfer(to: NodeId): boolean {
    const peer = this.#replication.progress(to)
    const mayLead = this.#state.membership.configuration.voters.includes(to)
    if (peer === undefined || !mayLead || peer.state === 'snapshot') return false
    if (peer === this.#transferee) return true
    this.#transferee = peer
    this.#transferElapsed = 0
    this.#replication.release()
    this.#needsFlush = true
    this.#handOver(peer)
    return true
  }

  /** Sends the accumulated entries, the commit index, and the heartbeats for pending reads. */
  flush(): void {
    if (!this.#needsFlush) return
    this.#needsFlush = false
    this.#replication.flush(this.#tellsCommit || !this.#state.defersCommits)
    this.#tellsCommit = false
    if (this.#reads?.hasAsked === true && this.#state.commit >= this.#noopIndex) this.#openReadRound()
  }

  /** A removed leader sends the final commit index, and tells the most up-to-date voter to start an election. */
  leave(): void {
    this.#replication.release()
    this.#replication.flush(true)
    const { voters } = this.#state.membership.configuration
    const candidates = this.#replication.peers.filter(({ id }) => voters.includes(id))
    // Prefer the target of a transfer in progress, because a second candidate would compete with it.
    const transferee = candidates.find((peer) => peer === this.#transferee)
    const successor = transferee ?? candidates.toSorted((a, b) => b.match - a.match)[0]
    if (successor !== undefined) this.#sendTimeoutNow(successor)
  }

  /** Rejects the pending reads on step-down, because another node may be the leader. */
  abandon(): void {
    this.#reads?.rejectAll()
  }

  get #changePending(): boolean {
    const { membership, commit } = this.#state
    return commit < this.#noopIndex || membership.index > commit || isJoint(membership.configuration)
  }

  #appendConfiguration(next: Configuration): ConfigurationResult & { readonly kind: 'accepted' } {
    const { log, term } = this.#state
    log.appendOwn(term, EntryKind.CONFIGURATION, encodeConfiguration(next))
    const firstIndex = log.lastIndex
    this.#uncommittedBytes += log.costBytes(firstIndex)
    this.#replication.reconfigure(firstIndex)
    this.#replication.release()
    for (const learner of next.promotable) this.#startRound(this.#replication.progress(learner))
    // A read round may be waiting for members that were just removed, in which case no response would complete it.
    this.#confirmReads()
    this.#needsFlush = true
    return { kind: 'accepted', firstIndex, term }
  }

  /**
   * A learner has caught up if, within an election timeout, it reaches the index at which the leader's log ended when
   * the round began (Raft thesis §4.2.1).
   */
  #promoteLearner(): void {
    const { configuration } = this.#state.membership
    if (configuration.promotable.length === 0 || this.#changePending || this.#transferee !== undefined) return
    for (const id of configuration.promotable) {
      const learner = this.#replication.progress(id)
      if (learner === undefined) continue
      if (learner.roundTarget === 0) this.#startRound(learner)
      learner.roundTicks++
      if (learner.match < learner.roundTarget || learner.isLost) continue
      if (learner.roundTicks <= this.#state.limits.electionTicks) {
        this.#appendConfiguration(promoted(configuration, id))
        return
      }
      this.#startRound(learner)
    }
  }

  #startRound(learner: Progress | undefined): void {
    if (learner === undefined) return
    learner.roundTarget = this.#state.log.lastIndex
    learner.roundTicks = 0
  }

  /**
   * Quiesces the group once it has been idle long enough and every reachable peer is up to date. Returns true if it
   * did. A peer that misses the quiesce message starts a pre-vote, which wakes the group.
   */
  #quiesces(): boolean {
    const state = this.#state
    if (state.limits.quiesceTicks === 0 || !this.#isIdle()) {
      this.#idleTicks = 0
      return false
    }
    if (++this.#idleTicks < state.limits.quiesceTicks) return false
    this.#idleTicks = 0
    for (const peer of this.#replication.peers) if (!peer.isLost) this.#sendHeartbeat(peer, QUIESCE)
    state.isQuiesced = true
    return true
  }

  #isIdle(): boolean {
    const { log, commit, applied, membership } = this.#state
    const last = log.lastIndex
    if (applied !== last || commit !== last || log.durableIndex !== last) return false
    if (this.#transferee !== undefined || this.#reads?.isEmpty === false || isJoint(membership.configuration))
      return false
    return this.#replication.peers.every((peer) => peer.match === last || peer.isLost)
  }

  #openReadRound(): void {
    this.#reads?.open(this.#state.commit)
    const { membership } = this.#state
    for (const peer of this.#replication.peers)
      if (membership.isVotingPeer(peer.id)) this.#sendHeartbeat(peer)
    this.#confirmReads()
  }

  #confirmReads(): void {
    const reads = this.#reads
    reads?.confirm(this.#replication.majorityReadRound(reads.lastRound))
  }

  #settleRead(reader: Reader, index: LogIndex | undefined): void {
    const { id, term, outgoing } = this.#state
    if (reader.from === id) {
      if (index === undefined) outgoing.rejectRead(reader.token)
      else outgoing.respondToRead(reader.token, index)
      return
    }
    outgoing.send({
      ...BLANK,
      kind: MessageKind.READ_INDEX_RESPONSE,
      from: id,
      to: reader.from,
      term,
      index: index ?? 0,
      reject: index === undefined,
      context: reader.token,
    })
    // The follower must apply up to the read index before it serves the read, so it needs the commit index now.
    if (index !== undefined) this.#tellCommit()
  }

  #tellCommit(): void {
    this.#tellsCommit = true
    this.#needsFlush = true
  }

  #admitRecovering(): void {
    for (const peer of this.#replication.peers) {
      if (!peer.isHeldBack || !this.#replication.isStoredWithout(peer.id, peer.rejoinIndex)) continue
      peer.isHeldBack = false
      respondToRecovery(this.#state, { to: peer.id, recovery: peer.recovery, rejoinIndex: peer.rejoinIndex })
      this.#needsFlush = true
    }
  }

  #advanceCommit(): void {
    this.#admitRecovering()
    const { log, membership } = this.#state
    const before = this.#state.commit
    if (before === log.lastIndex || !this.#replication.advanceCommit()) return
    for (let i = before + 1; i <= this.#state.commit; i++) this.#uncommittedBytes -= log.costBytes(i)
    invariant(this.#uncommittedBytes >= 0, 'the count of uncommitted bytes must not be negative')
    // Reads may be waiting for the first commit of the term.
    if (!this.#state.defersCommits || this.#reads?.hasAsked === true) this.#needsFlush = true
    // Members act on a configuration once it is committed, so send them the commit index immediately.
    if (membership.index > before) this.#tellCommit()
    const { configuration } = membership
    if (isJoint(configuration) && membership.index <= this.#state.commit)
      this.#appendConfiguration(withoutOutgoing(configuration))
  }

  #handOver(peer: Progress): void {
    if (peer.match === this.#state.log.lastIndex) this.#sendTimeoutNow(peer)
  }

  #sendTimeoutNow(peer: Progress): void {
    const { id, term, outgoing } = this.#state
    outgoing.send({ ...BLANK, kind: MessageKind.TIMEOUT_NOW, from: id, to: peer.id, term })
  }

  #sendHeartbeat(peer: Progress, hint = 0): void {
    const { id, term, commit, log, outgoing } = this.#state
    const peerCommit = Math.min(peer.match, commit)
    outgoing.send({
      ...BLANK,
      kind: MessageKind.HEARTBEAT,
      from: id,
      to: peer.id,
      term,
      index: Math.min(this.#replication.smallestMatch(), commit),
      logTerm: log.term(peerCommit) ?? 0,
      commit: peerCommit,
      hint,
      context: this.#reads?.openRound ?? 0,
    })
  }
}
