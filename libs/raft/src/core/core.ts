import { invariant, unreachable } from '@sluice/foundation'
import type { CoreConfig } from './config.js'
import { ConfigurationError, type ConfigurationChange, decodeConfiguration } from './configuration.js'
import { appendForced, type ForcedConfiguration, type ForceResult, rejectionToForce } from './forced.js'
import { Election, type ElectionKind } from './election.js'
import {
  acknowledge,
  receiveAppend,
  receiveHeartbeat,
  rejectStaleLeader,
  restoreSnapshot,
} from './follower.js'
import { ForwardedReads } from './forwarded-reads.js'
import {
  type ConfigurationResult,
  Leader,
  type Proposal,
  type ProposeOptions,
  type ProposeResult,
} from './leader.js'
import { BLANK, BY_TRANSFER } from './message.js'
import { RaftLog } from './raft-log.js'
import { respondToRecovery, Recovery } from './recovery.js'
import { NodeState } from './node-state.js'
import type { PeerProgress } from './progress.js'
import {
  type Configuration,
  type Entry,
  EntryKind,
  type HardState,
  type LogIndex,
  MessageKind,
  type NodeId,
  type RaftGroupId,
  type RaftMessage,
  type RaftOutput,
  Role,
  type SnapshotMeta,
  type Term,
} from './types.js'
import { respondToVoteRequest, rejectVoteRequest } from './voter.js'

export type ReadIndexResult =
  | { readonly kind: 'accepted' }
  | { readonly kind: 'not-leader'; readonly leader: NodeId | 0 }
  | { readonly kind: 'overloaded' }

/**
 * The Raft algorithm for one node in one Raft group. It is deterministic and has no timers, clock or I/O. Its caller,
 * the host, writes to disk and sends over the network what `take` returns.
 *
 *                 timeout                won                    won, own vote durable
 *     follower ───────────▶ pre-candidate ───▶ candidate ──────────────────▶ leader
 *        ▲ ◀── leader heard, later term, lost ──┘  │                          │
 *        └─────────────────────────────────────────┴── later term, no quorum ─┘
 *
 * After a storage error, the host must not call the core again or send any of its pending messages.
 */
export class RaftCore {
  readonly id: NodeId
  readonly group: RaftGroupId
  readonly #state: NodeState
  /** The linearizable reads that this node has forwarded to the Raft leader. Created on the first forwarded read. */
  #forwardedReads: ForwardedReads | undefined
  #leader: Leader | undefined
  #recovery: Recovery | undefined
  #election: Election | undefined
  #persistId = 0
  /**
   * Last index of the Raft log entries that the caller is applying to the state machine. Equals `applied` when no
   * entries are being applied.
   */
  #applyingTo: LogIndex

  constructor(config: CoreConfig) {
    this.#state = new NodeState(config)
    this.id = config.id
    this.group = config.group
    this.#applyingTo = config.applied
    if (config.isRecovering === true) this.#recovery = new Recovery(this.#state)
  }

  get role(): Role {
    return this.#state.role
  }

  get term(): Term {
    return this.#state.term
  }

  get vote(): NodeId | 0 {
    return this.#state.vote
  }

  /** Node id of the current Raft leader, or 0 if it is unknown. */
  get leader(): NodeId | 0 {
    return this.#state.leader
  }

  /** The active Raft membership configuration: the latest one in the log, whether or not it is committed. */
  get configuration(): Configuration {
    return this.#state.membership.configuration
  }

  /** Maximum number of pending linearizable reads. */
  get readsMax(): number {
    return this.#state.limits.readsMax
  }

  /** Log index of the entry that holds the active Raft membership configuration, or 0 for the initial configuration. */
  get configurationIndex(): LogIndex {
    return this.#state.membership.index
  }

  /**
   * Returns the encoded membership configuration at Raft log index `index`, for a snapshot. The index must not be
   * before the log's truncation point.
   */
  configurationAt(index: LogIndex): Uint8Array {
    return this.#state.membership.at(index)
  }

  /**
   * True if the Raft group is quiesced: it is idle and sends no heartbeats, and timer ticks have no effect until it is
   * woken.
   */
  get isQuiesced(): boolean {
    return this.#state.isQuiesced && this.#recovery === undefined
  }

  /**
   * True in the first phase of recovery from data loss, in which this node sends and processes no Raft messages except
   * recovery requests and responses.
   */
  get isSilent(): boolean {
    return this.#recovery?.isAsking === true
  }

  /**
   * The Raft group's members that have not yet responded to this node's request to recover from data loss. Empty once
   * enough have responded.
   */
  get unanswered(): readonly NodeId[] {
    return this.#recovery?.unanswered ?? []
  }

  /**
   * True if this node may accept log entries from the Raft leader. False while it is recovering from data loss and the
   * leader has not yet allowed it to rejoin.
   */
  get takesLog(): boolean {
    return this.#recovery?.isUnknown !== true
  }

  /**
   * True until this node has recovered the Raft state that its disk lost. Until then it cannot lead, and withholds its
   * vote.
   */
  get isRecovering(): boolean {
    return this.#recovery !== undefined
  }

  get commit(): LogIndex {
    return this.#state.commit
  }

  /** Last Raft log index that the state machine has applied, as reported through `appliedTo`. */
  get applied(): LogIndex {
    return this.#state.applied
  }

  /** Highest index up to which this node's Raft log is durable. */
  get durableIndex(): LogIndex {
    return this.#state.log.durableIndex
  }

  /** Advances the logical clock, which drives Raft's election and heartbeat timers, by one tick. */
  tick(): void {
    const state = this.#state
    if (this.isQuiesced) return
    this.#forwardedReads?.tick()
    if (this.#recovery !== undefined) {
      state.electionElapsed++
      this.#recovery.tick()
      return
    }
    if (this.#leader !== undefined) {
      if (this.#leader.tick() === 'quorum-lost') this.#follow(state.term, 0)
      return
    }
    state.electionElapsed++
    if (state.electionDue) this.#startElection('pre-vote')
    else if (state.leaderIsMissed) this.#wakeOthers()
    else this.#election?.tick()
  }

  /** Starts a Raft election immediately, beginning with a pre-vote. Has no effect on a leader or a learner. */
  campaign(): void {
    this.wake()
    if (this.#leader === undefined && this.#maySeekVotes) this.#startElection('pre-vote')
  }

  /**
   * Processes a Raft message from a peer. `entries` are the log entries of an APPEND message. Messages may be delayed,
   * duplicated or reordered. An invalid message is dropped and never causes an exception.
   */
  step(message: RaftMessage, entries: readonly Entry[]): void {
    const state = this.#state
    if (message.to !== state.id || message.from === state.id) return
    if (this.#recovers(message, entries)) return
    // A removed node that does not know of its removal may keep looking for a leader. That must not wake the group.
    if (message.kind === MessageKind.HEARTBEAT_RESPONSE && !state.membership.peers.includes(message.from))
      return
    this.wake(message.from)
    if (message.term < state.term) {
      this.#respondToEarlierTerm(message)
      return
    }
    if (message.term > state.term && !this.#enterLaterTerm(message)) return
    this.#receive(message, entries)
  }

  /**
   * Appends proposals to the Raft log if this node is the leader. The caller must not modify their bytes afterwards.
   */
  propose(proposals: readonly Proposal[], options?: ProposeOptions): ProposeResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    this.wake()
    return this.#leader.propose(proposals, options)
  }

  /**
   * Returns the result that `propose` would give now for one command of this size, without appending anything to the
   * Raft log.
   */
  admit(sizeBytes: number): ProposeResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    return this.#leader.admit(RaftLog.proposalCostBytes(sizeBytes))
  }

  /**
   * Sends the followers the log entries whose replication was deferred with `mayWait`, if this node is the Raft leader.
   */
  replicate(): void {
    this.#leader?.replicate()
  }

  /**
   * Starts a membership change if this node is the Raft leader. The change is complete once the final (non-joint)
   * configuration is committed.
   */
  changeConfiguration(change: ConfigurationChange): ConfigurationResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    this.wake()
    return this.#leader.changeConfiguration(change)
  }

  /**
   * UNSAFE. Changes the Raft group's membership without consensus, for an operator who knows that a majority of its
   * members is permanently lost; see `forced.ts`. Changes nothing unless the result is `forced`.
   */
  forceConfiguration(forced: ForcedConfiguration): ForceResult {
    const state = this.#state
    const rejection = rejectionToForce(state, forced, { isRecovering: this.#recovery !== undefined })
    if (rejection !== undefined) return rejection
    this.wake()
    this.#follow(forced.term, 0)
    return appendForced(state, forced)
  }

  /**
   * Requests a read index: the Raft log index that must be applied before a linearizable read is served. `take` returns
   * the result in `reads` or `readsRefused`. A follower forwards the request to the leader. The caller chooses the
   * token that identifies the read, and must not reuse it.
   */
  readIndex(token: number): ReadIndexResult {
    const { id, leader } = this.#state
    if (leader === 0) return { kind: 'not-leader', leader }
    this.wake()
    const asked = this.#leader?.askRead({ from: id, token }) ?? this.#forwardRead(token)
    return { kind: asked ? 'accepted' : 'overloaded' }
  }

  /**
   * Transfers Raft leadership to node `to` once that node's log is up to date. Proposals are rejected until the
   * transfer completes or an election timeout elapses. Returns false if this node is not the leader or `to` cannot
   * become leader.
   */
  transferLeadership(to: NodeId): boolean {
    this.wake()
    return this.#leader?.transfer(to) ?? false
  }

  /** Wakes a quiesced (idle) Raft group, so that its heartbeat and election timers run again. */
  wake(by: NodeId | 0 = 0): void {
    const state = this.#state
    const { id, leader, term } = state
    if (!state.isQuiesced) return
    state.isQuiesced = false
    if (this.#leader !== undefined) {
      this.#leader.wake()
      return
    }
    state.restartElectionTimer()
    // Wake the leader too. Otherwise this node would wait for heartbeats in vain and start an election.
    const kind = MessageKind.HEARTBEAT_RESPONSE
    if (leader !== 0 && leader !== by) state.outgoing.send({ ...BLANK, kind, from: id, to: leader, term })
  }

  /**
   * Reports that the connection to `peer` broke. In-flight messages may be lost. If the peer is the Raft leader, an
   * election starts early.
   */
  unreachable(peer: NodeId): void {
    if (this.#leader !== undefined) {
      this.#leader.unreachable(peer)
    } else if (peer !== 0 && peer === this.#state.leader) {
      this.wake()
      this.#forwardedReads?.rejectAll()
      this.#state.forgetLeader()
    }
  }

  /**
   * Reports that `peer` is reachable again, so that the Raft leader does not quiesce (stop its heartbeats) until the
   * peer has caught up.
   */
  reachable(peer: NodeId): void {
    this.#leader?.reachable(peer)
  }

  /**
   * Resets the Raft log to a snapshot that the state machine has restored, unless the log already covers the snapshot.
   * The snapshot may come from any leader of this Raft group. Has no effect on a leader, whose log is complete.
   */
  restoreSnapshot(snapshot: SnapshotMeta): void {
    const state = this.#state
    if (this.#leader !== undefined || !this.takesLog) return
    this.wake()
    // The snapshot may be the first sign of a later term. It also shows that another node leads, so an election under
    // an older configuration is pointless.
    if (snapshot.term > state.term) this.#follow(snapshot.term, 0)
    else if (this.#election !== undefined && snapshot.index > state.commit) this.#follow(state.term, 0)
    restoreSnapshot(state, snapshot)
    if (state.leader !== 0) acknowledge(state, { from: state.leader }, Math.max(snapshot.index, state.commit))
  }

  /**
   * Reports that a snapshot that the Raft core asked to send (`snapshotTo`) did not reach the peer. Call this method
   * after a delay, because the core then asks to send the snapshot again.
   */
  snapshotFailed(peer: NodeId): void {
    this.#leader?.snapshotFailed(peer)
  }

  /**
   * Cancels recovery from data loss because the Raft group is new, so this node cannot have lost any of the group's
   * state. Valid only on a node whose log is empty and that has not taken part in the group.
   */
  beginAnew(): void {
    if (this.#recovery === undefined) return
    const { term, log } = this.#state
    invariant(
      this.isSilent && term === 0 && log.lastIndex === 0,
      'only a node with no Raft term and an empty log can skip recovery from data loss',
    )
    this.#recovery = undefined
    this.#state.restartElectionTimer()
  }

  /**
   * Reports that all Raft log writes returned by `take`, up to and including the one with this `persistId`, are
   * durable.
   */
  persisted(persistId: number): void {
    invariant(
      persistId <= this.#persistId,
      'a log write reported as durable must have been returned by take()',
    )
    this.#state.log.persisted(persistId)
    this.#leader?.ownLogPersisted()
    this.#leaveIfRemoved()
    this.#election?.persisted(persistId)
    this.#settleElection()
  }

  /**
   * Reports that the state machine has applied all Raft log entries up to `index`, which must be within the range that
   * `take` returned.
   */
  appliedTo(index: LogIndex): void {
    invariant(
      index <= this.#applyingTo,
      'the applied log index must be within the range that take() returned',
    )
    this.#state.appliedTo(index)
  }

  /**
   * Returns the highest index up to which the Raft log can be truncated: every member has that entry, and this node has
   * applied it.
   */
  compactionLimit(): LogIndex {
    const heldByAll = this.#leader?.smallestMatch() ?? this.#state.heldByAll
    return Math.min(heldByAll, this.#state.applied)
  }

  /**
   * Returns the Raft leader's replication progress for a peer, or `undefined` on a non-leader and for this node itself.
   */
  progress(peer: NodeId): PeerProgress | undefined {
    return this.#leader?.progress(peer)
  }

  hasOutput(): boolean {
    const state = this.#state
    return (
      state.hardStateChanged ||
      state.changed ||
      state.log.hasPending ||
      !state.outgoing.isEmpty ||
      this.#leader?.needsFlush === true ||
      this.#forwardedReads?.hasAsked === true ||
      this.#recovery?.isDone === true ||
      this.#mayApply
    )
  }

  /**
   * Returns the Raft core's pending output: log writes, messages to send and entries to apply. The caller must process
   * all of it, in field order.
   */
  take(): RaftOutput {
    const state = this.#state
    this.#endRecovery()
    this.#leader?.flush()
    this.#forwardedReads?.flush()
    const stores = state.hardStateChanged || state.log.hasPending
    const persistId = stores ? ++this.#persistId : 0
    if (stores) this.#election?.handedOut(persistId)
    const hardState = stores ? state.takeHardState() : undefined
    const { snapshot, truncateFrom, entries } = state.log.handOut(persistId)
    if (snapshot !== undefined) this.#applyingTo = snapshot.index
    const applyFrom = this.#applyingTo + 1
    if (this.#mayApply) this.#applyingTo = this.#applyLimit()
    return {
      persistId,
      hardState,
      snapshot,
      truncateFrom,
      entries,
      sendNow: state.outgoing.takeNow(),
      sendAfterPersist: state.outgoing.takeAfterPersist(),
      applyFrom,
      applyTo: this.#applyingTo,
      snapshotTo: state.outgoing.takeSnapshotTo(),
      reads: state.outgoing.takeReads(),
      readsRefused: state.outgoing.takeReadsRejected(),
      stateChanged: state.takeChanged(),
    }
  }

  /**
   * Returns the Raft term, vote and commit index to store, or `undefined` if the commit index was already passed to
   * storage. Call it after `take` to persist the commit index when there is nothing else to write.
   */
  takeCommit(): HardState | undefined {
    return this.#state.takeHardState()
  }

  #forwardRead(token: number): boolean {
    this.#forwardedReads ??= new ForwardedReads(this.#state)
    return this.#forwardedReads.ask(token)
  }

  /** True if there are committed Raft log entries to apply, and no earlier entries are still being applied. */
  get #mayApply(): boolean {
    const { applied, commit, log } = this.#state
    return this.#applyingTo === applied && applied < Math.min(commit, log.durableIndex)
  }

  /**
   * Returns the last log index of the next batch of entries to apply: at least one entry, and more up to the size
   * limit.
   */
  #applyLimit(): LogIndex {
    const { applied, commit, log, limits } = this.#state
    const limit = Math.min(commit, log.durableIndex)
    let last = applied + 1
    let bytes = log.costBytes(last)
    while (last < limit && (bytes += log.costBytes(last + 1)) <= limits.appendBytesMax * 4) last++
    return last
  }

  /** Rejects a request from an earlier Raft term, so that the stale leader or candidate learns the current term. */
  #respondToEarlierTerm(message: RaftMessage): void {
    switch (message.kind) {
      case MessageKind.APPEND:
      case MessageKind.HEARTBEAT:
        rejectStaleLeader(this.#state, message)
        break
      case MessageKind.PRE_VOTE:
      case MessageKind.VOTE:
        rejectVoteRequest(this.#state, message)
        break
      default:
    }
  }

  /**
   * Handles a message from a later Raft term, usually by becoming a follower in that term. Returns true if the message
   * should then be processed.
   */
  #enterLaterTerm(message: RaftMessage): boolean {
    const state = this.#state
    switch (message.kind) {
      case MessageKind.PRE_VOTE:
        return !state.hearsLeader
      case MessageKind.PRE_VOTE_RESPONSE:
        // A granted pre-vote carries the proposed term, which no node has entered yet.
        if (message.reject) this.#follow(message.term, 0)
        return !message.reject
      case MessageKind.VOTE:
        if (state.hearsLeader && message.hint !== BY_TRANSFER) return false
        this.#follow(message.term, 0)
        return true
      case MessageKind.APPEND:
      case MessageKind.HEARTBEAT:
        this.#follow(message.term, message.from)
        return true
      default:
        this.#follow(message.term, 0)
        return true
    }
  }

  /** Processes a message of the current Raft term, or a pre-vote request or response. */
  #receive(message: RaftMessage, entries: readonly Entry[]): void {
    switch (message.kind) {
      case MessageKind.PRE_VOTE:
      case MessageKind.VOTE:
        if (this.#recovery?.mayVoteFor(message.from) === false) rejectVoteRequest(this.#state, message)
        else respondToVoteRequest(this.#state, message)
        break
      case MessageKind.PRE_VOTE_RESPONSE:
      case MessageKind.VOTE_RESPONSE:
        this.#receiveVote(message)
        break
      case MessageKind.APPEND:
        if (this.#hearLeader(message.from) && this.takesLog) receiveAppend(this.#state, message, entries)
        break
      case MessageKind.HEARTBEAT:
        if (this.#hearLeader(message.from)) receiveHeartbeat(this.#state, this.#asFarAsKnown(message))
        // A quiesced group gets no ticks, so forwarded reads whose requests were lost would never time out.
        if (this.#state.isQuiesced) this.#forwardedReads?.rejectAll()
        break
      case MessageKind.APPEND_RESPONSE:
        this.#leader?.receiveAppendResponse(message)
        this.#leaveIfRemoved()
        break
      case MessageKind.HEARTBEAT_RESPONSE:
        this.#leader?.receiveHeartbeatResponse(message)
        break
      case MessageKind.TIMEOUT_NOW:
        this.#takeOver(message.from)
        break
      case MessageKind.READ_INDEX:
        this.#leader?.receiveReadRequest(message)
        break
      case MessageKind.READ_INDEX_RESPONSE:
        this.#forwardedReads?.receive(message)
        break
      case MessageKind.RECOVERY:
      case MessageKind.RECOVERY_RESPONSE:
        break
      default:
        unreachable(message.kind)
    }
  }

  /**
   * Counts a vote or pre-vote response. "If votes received from majority of servers: become leader" (Raft paper, figure
   * 2).
   */
  #receiveVote(message: RaftMessage): void {
    const election = this.#election
    const preVote = message.kind === MessageKind.PRE_VOTE_RESPONSE
    if (election === undefined || preVote !== (election.kind === 'pre-vote')) return
    // A rejected pre-vote carries the current term, and a granted one carries the proposed term.
    if (preVote && message.term !== this.#state.term + (message.reject ? 0 : 1)) return
    election.recordResponse(message)
    this.#settleElection()
  }

  /**
   * Records the sender of a message as leader of the current Raft term. Returns false if the term already has another
   * leader.
   */
  #hearLeader(from: NodeId): boolean {
    const state = this.#state
    if (this.#leader !== undefined || (state.leader !== 0 && state.leader !== from)) return false
    if (this.#election !== undefined || state.leader === 0) this.#follow(state.term, from)
    else state.electionElapsed = 0
    return true
  }

  #takeOver(leader: NodeId): void {
    const state = this.#state
    if (!this.#maySeekVotes || this.#leader !== undefined || state.role === Role.CANDIDATE) return
    if (state.leader === 0 || state.leader === leader) this.#startElection('transfer')
  }

  get #maySeekVotes(): boolean {
    return this.#state.mayLead && this.#recovery === undefined
  }

  /**
   * Handles the messages of the protocol by which a node recovers from data loss, whatever their Raft term. Returns
   * true if the message was handled here, or was dropped because this node is recovering.
   */
  #recovers(message: RaftMessage, entries: readonly Entry[]): boolean {
    if (message.kind === MessageKind.RECOVERY) this.#respondToRecovery(message)
    else if (message.kind === MessageKind.RECOVERY_RESPONSE) this.#receiveRecoveryResponse(message, entries)
    else if (this.isSilent) this.#recovery?.hears(message.from)
    else return false
    return true
  }

  #respondToRecovery(question: RaftMessage): void {
    if (this.#recovery !== undefined) return
    this.wake(question.from)
    const rejoinIndex = this.#leader?.recovers(question) ?? 0
    respondToRecovery(this.#state, { to: question.from, recovery: question.context, rejoinIndex })
  }

  #receiveRecoveryResponse(response: RaftMessage, entries: readonly Entry[]): void {
    const configuration = configurationIn(entries)
    if (this.#recovery === undefined || configuration === undefined) return
    const term = this.#recovery.receive(response, configuration)
    if (term === undefined) return
    this.#follow(term, 0)
    this.#state.forgoVote()
  }

  /**
   * Returns a received heartbeat, with `commit` and `index` set to 0 if this node lost its log and the Raft leader has
   * not yet allowed it to rejoin. The leader may not know of the loss, so those indexes may refer to entries that this
   * node no longer has.
   */
  #asFarAsKnown(heartbeat: RaftMessage): RaftMessage {
    return !this.takesLog ? { ...heartbeat, commit: 0, index: 0 } : heartbeat
  }

  #endRecovery(): void {
    if (this.#recovery?.isDone !== true) return
    this.#recovery = undefined
    this.#state.restartElectionTimer()
  }

  /**
   * Steps down if this leader is no longer a voter. "The leader steps down (returns to follower state) once it has
   * committed the C_new log entry" (Raft paper §6).
   */
  #leaveIfRemoved(): void {
    if (this.#leader?.isRemoved !== true) return
    this.#leader.leave()
    this.#follow(this.#state.term, 0)
  }

  /**
   * Wakes the other members of a quiesced (idle) Raft group when this node, a learner, hears no leader. A learner
   * cannot start an election, so it sends each peer a heartbeat response instead.
   */
  #wakeOthers(): void {
    const { id, term, membership, outgoing } = this.#state
    this.#state.restartElectionTimer()
    const kind = MessageKind.HEARTBEAT_RESPONSE
    for (const to of membership.peers) outgoing.sendAfterPersist({ ...BLANK, kind, from: id, to, term })
  }

  #startElection(kind: ElectionKind): void {
    this.#forwardedReads?.rejectAll()
    if (kind === 'pre-vote') this.#state.becomePreCandidate()
    else this.#state.becomeCandidate()
    this.#election = new Election(this.#state, kind)
    this.#settleElection()
  }

  #settleElection(): void {
    const election = this.#election
    if (election === undefined) return
    const outcome = election.outcome
    if (outcome === 'lost') this.#follow(this.#state.term, 0)
    else if (outcome === 'won' && election.kind === 'pre-vote') this.#startElection('vote')
    else if (outcome === 'won') this.#lead()
  }

  #lead(): void {
    this.#election = undefined
    this.#state.becomeLeader()
    this.#leader = new Leader(this.#state)
  }

  #follow(term: Term, leader: NodeId | 0): void {
    this.#leader?.abandon()
    this.#leader = undefined
    this.#election = undefined
    this.#forwardedReads?.rejectAll()
    this.#state.becomeFollower(term, leader)
  }
}

/**
 * Decodes the Raft membership configuration that a peer attached to its response to a recovering node. Returns
 * `undefined` if the configuration is missing or invalid.
 */
function configurationIn(entries: readonly Entry[]): Configuration | undefined {
  const entry = entries[0]
  if (entries.length !== 1 || entry?.kind !== EntryKind.CONFIGURATION) return undefined
  try {
    return decodeConfiguration(entry.data)
  } catch (error) {
    if (error instanceof ConfigurationError) return undefined
    throw error
  }
}
