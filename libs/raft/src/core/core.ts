import { invariant, unreachable } from '@sluice/foundation'
import { ApplyWindow } from './apply-window.js'
import type { CoreConfig } from './config.js'
import { ConfigurationError, type ConfigurationChange, decodeConfiguration } from './configuration.js'
import { appendForced, type ForcedConfiguration, type ForceResult, rejectionToForce } from './forced.js'
import { Election, type ElectionKind, type ElectionProgress } from './election.js'
import { acknowledge, receiveHeartbeat, rejectStaleLeader, restoreSnapshot, showsLoss } from './follower.js'
import { ForwardedReads } from './forwarded-reads.js'
import {
  type ConfigurationResult,
  Leader,
  type Proposal,
  type ProposeOptions,
  type ProposeResult,
} from './leader.js'
import { BLANK, BY_TRANSFER } from './message.js'
import { NO_WRITE, RaftLog } from './raft-log.js'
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
  readonly #applying: ApplyWindow
  #forwardedReads: ForwardedReads | undefined
  #leader: Leader | undefined
  #recovery: Recovery | undefined
  #election: Election | undefined
  /** The last term in which this node gave up a pre-vote for a rival. */
  #yieldedTerm = -1
  #persistId = 0
  #persistedId = 0

  constructor(config: CoreConfig) {
    this.#state = new NodeState(config)
    this.id = config.id
    this.group = config.group
    this.#applying = new ApplyWindow(this.#state)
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

  /** 0 if the leader is unknown. */
  get leader(): NodeId | 0 {
    return this.#state.leader
  }

  /** The latest configuration in the log, whether or not it is committed. */
  get configuration(): Configuration {
    return this.#state.membership.configuration
  }

  get readsMax(): number {
    return this.#state.limits.readsMax
  }

  /** 0 for the initial configuration. */
  get configurationIndex(): LogIndex {
    return this.#state.membership.index
  }

  /** `index` must not be before the log's truncation point. */
  configurationAt(index: LogIndex): Uint8Array {
    return this.#state.membership.at(index)
  }

  /** While true, ticks have no effect. */
  get isQuiesced(): boolean {
    return this.#state.isQuiesced && this.#recovery === undefined
  }

  /** True in the first phase of recovery, in which only recovery messages are sent and processed. */
  get isSilent(): boolean {
    return this.#recovery?.isAsking === true
  }

  /** The members that have not responded to the recovery request. Empty once enough have. */
  get unanswered(): readonly NodeId[] {
    return this.#recovery?.unanswered ?? []
  }

  /** False during recovery, until the leader allows this node to rejoin. */
  get takesLog(): boolean {
    return this.#recovery?.isUnknown !== true
  }

  /** While true, this node cannot lead, and withholds its vote. */
  get isRecovering(): boolean {
    return this.#recovery !== undefined
  }

  get election(): ElectionProgress {
    return { candidacyCount: this.#state.candidacyCount, responses: new Map(this.#election?.responses) }
  }

  get commit(): LogIndex {
    return this.#state.commit
  }

  get applied(): LogIndex {
    return this.#state.applied
  }

  get durableIndex(): LogIndex {
    return this.#state.log.durableIndex
  }

  /** @param missedTicks passed while this process was not running. They only make a leader's heartbeat due. */
  tick(missedTicks = 0): void {
    const state = this.#state
    if (this.isQuiesced) return
    this.#applying.stopDeferring()
    this.#forwardedReads?.tick()
    if (this.#recovery !== undefined) {
      state.electionElapsed++
      this.#recovery.tick()
      return
    }
    if (this.#leader !== undefined) {
      if (this.#leader.tick(missedTicks) === 'quorum-lost') this.#follow(state.term, 0)
      return
    }
    // Votes and requests for votes wait for the disk. A new election would only add a write, and discard those votes.
    if (state.leader === 0 && this.#persistedId < this.#persistId) {
      state.waitedForDisk()
      return
    }
    state.electionElapsed++
    if (state.electionDue) this.#startElection('pre-vote')
    else if (state.leaderIsMissed) this.#wakeOthers()
    else this.#election?.tick()
  }

  /** Starts an election immediately, beginning with a pre-vote. Has no effect on a leader or a learner. */
  campaign(): void {
    this.wake()
    if (this.#leader === undefined && this.#maySeekVotes) this.#startElection('pre-vote')
  }

  /** Messages may be delayed, duplicated or reordered. An invalid message is dropped and never causes an exception. */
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

  /** The caller must not modify the proposals' bytes afterwards. */
  propose(proposals: readonly Proposal[], options?: ProposeOptions): ProposeResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    this.wake()
    return this.#leader.propose(proposals, options)
  }

  /** Returns what `propose` would return for one command of this size, without appending. */
  admit(sizeBytes: number): ProposeResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    return this.#leader.admit(RaftLog.proposalCostBytes(sizeBytes))
  }

  /** Sends the entries that were deferred with `mayWait`. */
  replicate(): void {
    this.#leader?.replicate()
  }

  /** The change is complete once the final (non-joint) configuration is committed. */
  changeConfiguration(change: ConfigurationChange): ConfigurationResult {
    if (this.#leader === undefined) return { kind: 'not-leader', leader: this.#state.leader }
    this.wake()
    return this.#leader.changeConfiguration(change)
  }

  /**
   * UNSAFE: bypasses consensus, so use it only if a majority is permanently lost; see `forced.ts`. Changes nothing
   * unless the result is `forced`.
   */
  forceConfiguration(forced: ForcedConfiguration): ForceResult {
    const state = this.#state
    const rejection = rejectionToForce(state, forced, { isRecovering: this.#recovery !== undefined })
    if (rejection !== undefined) return rejection
    this.#recovery = undefined
    this.wake()
    this.#follow(forced.term, 0)
    return appendForced(state, forced)
  }

  /**
   * Requests the index that must be applied before a linearizable read. `take` returns the result in `reads` or
   * `readsRefused`. A follower forwards the request to the leader. The caller must not reuse the token.
   */
  readIndex(token: number): ReadIndexResult {
    const { id, leader } = this.#state
    if (leader === 0) return { kind: 'not-leader', leader }
    this.wake()
    const asked = this.#leader?.askRead({ from: id, token }) ?? this.#forwardRead(token)
    return { kind: asked ? 'accepted' : 'overloaded' }
  }

  /**
   * Transfers leadership to node `to` once that node's log is up to date. Proposals are rejected until the transfer
   * completes or an election timeout elapses. Returns false if this node is not the leader or `to` cannot become
   * leader.
   */
  transferLeadership(to: NodeId): boolean {
    this.wake()
    return this.#leader?.transfer(to) ?? false
  }

  /** Restarts the timers of a quiesced group. */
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
   * Reports that the connection to `peer` broke. In-flight messages may be lost. If the peer is the leader, an election
   * starts early.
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

  /** Keeps the leader from quiescing until the peer has caught up. */
  reachable(peer: NodeId): void {
    this.#leader?.reachable(peer)
  }

  /**
   * Resets the log to a snapshot that the state machine has restored, unless the log already covers the snapshot. The
   * snapshot may come from any leader of this group. Has no effect on a leader, whose log is complete.
   */
  restoreSnapshot(snapshot: SnapshotMeta): void {
    const state = this.#state
    if (this.#leader !== undefined) return
    this.wake()
    // The snapshot may be the first sign of a later term. It also shows that another node leads, so an election under
    // an older configuration is pointless.
    if (snapshot.term > state.term) this.#follow(snapshot.term, 0)
    else if (this.#election !== undefined && snapshot.index > state.commit) this.#follow(state.term, 0)
    this.#applying.stopDeferring()
    restoreSnapshot(state, snapshot)
    if (state.leader !== 0 && this.takesLog)
      acknowledge(state, { from: state.leader }, Math.max(snapshot.index, state.commit))
  }

  /** Call it after a delay, because the core then asks for the snapshot to be sent again. */
  snapshotFailed(peer: NodeId): void {
    this.#leader?.snapshotFailed(peer)
  }

  /**
   * Starts recovery, or starts it again, because this node turns out to have lost durable state. The log is kept. The
   * caller must drop the messages that it has taken but not sent.
   */
  recover(): void {
    const state = this.#state
    state.isQuiesced = false
    this.#follow(state.term, 0)
    state.outgoing.dropMessages()
    this.#recovery = new Recovery(state)
  }

  /**
   * Cancels recovery, because the group is new and nothing can have been lost. Valid only on a node whose log is empty
   * and that has not taken part in the group.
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

  /** Reports that all writes up to and including `persistId` are durable. */
  persisted(persistId: number): void {
    invariant(
      persistId <= this.#persistId,
      'a log write reported as durable must have been returned by take()',
    )
    this.#persistedId = persistId
    this.#state.log.persisted(persistId)
    this.#leader?.ownLogPersisted()
    this.#leaveIfRemoved()
    this.#election?.persisted(persistId)
    this.#settleElection()
  }

  /** `index` must be within the range that `take` returned. */
  appliedTo(index: LogIndex): void {
    invariant(
      index <= this.#applying.end,
      'the applied log index must be within the range that take() returned',
    )
    this.#state.appliedTo(index)
  }

  /** Returns the highest index that every member has and that this node has applied. */
  compactionLimit(): LogIndex {
    const heldByAll = this.#leader?.smallestMatch() ?? this.#state.heldByAll
    return Math.min(heldByAll, this.#state.applied)
  }

  /** Returns `undefined` on a non-leader, and for this node itself. */
  progress(peer: NodeId): PeerProgress | undefined {
    return this.#leader?.progress(peer)
  }

  hasOutput(): boolean {
    const state = this.#state
    return (
      state.hardStateChanged ||
      state.changed ||
      this.#hasLogWrite ||
      !state.outgoing.isEmpty ||
      this.#leader?.needsFlush === true ||
      this.#forwardedReads?.hasAsked === true ||
      this.#recovery?.isDone === true ||
      this.#applying.mayAdvance
    )
  }

  /** The caller must process all of the output, in field order. */
  take(): RaftOutput {
    const state = this.#state
    this.#endRecovery()
    this.#leader?.flush()
    this.#forwardedReads?.flush()
    const stores = state.hardStateChanged || this.#hasLogWrite
    const persistId = stores ? ++this.#persistId : 0
    if (stores) this.#election?.handedOut(persistId)
    const hardState = stores ? state.takeHardState() : undefined
    const { snapshot, truncateFrom, entries } = stores ? state.log.handOut(persistId) : NO_WRITE
    const applyFrom = this.#applying.advance(snapshot)
    return {
      persistId,
      hardState,
      snapshot,
      truncateFrom,
      entries,
      sendNow: state.outgoing.takeNow(),
      sendAfterPersist: state.outgoing.takeAfterPersist(),
      applyFrom,
      applyTo: this.#applying.end,
      snapshotTo: state.outgoing.takeSnapshotTo(),
      reads: state.outgoing.takeReads(),
      readsRefused: state.outgoing.takeReadsRejected(),
      stateChanged: state.takeChanged(),
    }
  }

  /** Call it after `take` to persist a new commit index, if any, when there is nothing else to write. */
  takeCommit(): HardState | undefined {
    return this.#state.takeHardState()
  }

  #forwardRead(token: number): boolean {
    this.#forwardedReads ??= new ForwardedReads(this.#state)
    return this.#forwardedReads.ask(token)
  }

  get #hasLogWrite(): boolean {
    return this.#state.log.hasPending && this.#leader?.defersWrite !== true
  }

  /** Rejects a request from an earlier term, so that the stale leader or candidate learns the current term. */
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

  /** Usually becomes a follower in the message's term. Returns true if the message should then be processed. */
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

  #receive(message: RaftMessage, entries: readonly Entry[]): void {
    if (message.kind !== MessageKind.APPEND) this.#applying.stopDeferring()
    switch (message.kind) {
      case MessageKind.PRE_VOTE:
      case MessageKind.VOTE:
        if (this.#recovery?.mayVoteFor(message.from) === false) rejectVoteRequest(this.#state, message)
        else respondToVoteRequest(this.#state, message)
        this.#yieldToRival(message)
        break
      case MessageKind.PRE_VOTE_RESPONSE:
      case MessageKind.VOTE_RESPONSE:
        this.#receiveVote(message)
        break
      case MessageKind.APPEND:
        if (this.#hearLeader(message.from) && this.takesLog)
          this.#applying.receiveAppend(message, entries, this.#recovery !== undefined)
        break
      case MessageKind.HEARTBEAT:
        if (this.#recovery === undefined && showsLoss(this.#state, message)) this.recover()
        else if (this.#hearLeader(message.from)) receiveHeartbeat(this.#state, this.#asFarAsKnown(message))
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
        this.#applying.expectRead(message.index)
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
   * Two nodes whose pre-votes cross would both become candidates, and split the vote. One of them therefore gives up,
   * chosen by the Raft group id so that each wins half of the groups. It does so only once per term, because the rival
   * may be unable to win.
   */
  #yieldToRival({ kind, from, term, index, logTerm }: RaftMessage): void {
    const state = this.#state
    if (kind !== MessageKind.PRE_VOTE || this.#election?.kind !== 'pre-vote') return
    if (term !== state.term + 1 || this.#yieldedTerm === state.term) return
    const outranks = this.group % 2 === 0 ? from > this.id : from < this.id
    if (!outranks || !state.log.isUpToDate({ index, term: logTerm })) return
    this.#yieldedTerm = state.term
    this.#follow(state.term, 0)
  }

  /** "If votes received from majority of servers: become leader" (Raft paper, figure 2). */
  #receiveVote(message: RaftMessage): void {
    const election = this.#election
    const preVote = message.kind === MessageKind.PRE_VOTE_RESPONSE
    if (election === undefined || preVote !== (election.kind === 'pre-vote')) return
    // A rejected pre-vote carries the current term, and a granted one carries the proposed term.
    if (preVote && message.term !== this.#state.term + (message.reject ? 0 : 1)) return
    election.recordResponse(message)
    this.#settleElection()
  }

  /** Returns false if the term already has another leader. */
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

  /** Handles recovery messages of any term. Returns true if the message was handled, or dropped during recovery. */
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
   * Clears `commit` and `index` until the leader has allowed this recovering node to rejoin. The leader may not know of
   * the loss, so they may refer to entries that this node no longer has.
   */
  #asFarAsKnown(heartbeat: RaftMessage): RaftMessage {
    return !this.takesLog ? { ...heartbeat, commit: 0, index: 0 } : heartbeat
  }

  #endRecovery(): void {
    if (this.#recovery?.isDone !== true) return
    this.#recovery = undefined
    this.#state.restartElectionTimer()
  }

  /** "The leader steps down (returns to follower state) once it has committed the C_new log entry" (Raft paper §6). */
  #leaveIfRemoved(): void {
    if (this.#leader?.isRemoved !== true) return
    this.#leader.leave()
    this.#follow(this.#state.term, 0)
  }

  /** A learner that hears no leader cannot start an election, so it wakes its peers with a heartbeat response. */
  #wakeOthers(): void {
    const { id, term, membership, outgoing } = this.#state
    this.#state.restartElectionTimer()
    const kind = MessageKind.HEARTBEAT_RESPONSE
    for (const to of membership.peers) outgoing.sendAfterPersist({ ...BLANK, kind, from: id, to, term })
  }

  #startElection(kind: ElectionKind): void {
    this.#applying.stopDeferring()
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

/** Returns `undefined` if a recovery response has no valid configuration. */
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
