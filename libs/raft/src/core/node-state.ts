import { invariant, type Random } from '@sluice/foundation'
import { type CoreConfig, type CoreLimits, initialConfiguration, limitsOf } from './config.js'
import { Membership } from './membership.js'
import { Outgoing } from './outgoing.js'
import { RaftLog } from './raft-log.js'
import { type HardState, type LogIndex, type NodeId, type RaftGroupId, Role, type Term } from './types.js'

/** A reluctant node waits this many more election timeouts, in which any other node that can win usually does. */
const RELUCTANT_TIMEOUTS = 3
/** A candidate waits for votes for at most this many election timeouts. */
const CANDIDATE_TIMEOUTS_MAX = 32
/** A voter may have to finish one write before it can start that of its vote, and its disk may be slower. */
const VOTER_WRITES = 3

/** The state that a node has in every role. */
export class NodeState {
  readonly id: NodeId
  readonly group: RaftGroupId
  readonly membership: Membership
  readonly limits: CoreLimits
  readonly log: RaftLog
  readonly defersCommits: boolean
  readonly appliesInBulk: boolean
  readonly outgoing = new Outgoing()

  /** Ticks since this node last heard from a leader, granted a vote or started an election. */
  electionElapsed = 0
  /** Highest committed log index that every member of the group has, as reported by leaders. Never decreases. */
  heldByAll: LogIndex = 0
  /** True while the group is idle: the leader sends no heartbeats, and followers do not expect any. */
  isQuiesced = false

  readonly #random: Random
  readonly #isReluctant: (() => boolean) | undefined
  readonly #timeoutsFor: ((peer: NodeId) => number) | undefined
  #role: Role
  #term: Term
  #vote: NodeId | 0
  #leader: NodeId | 0 = 0
  #commit: LogIndex
  #applied: LogIndex
  #electionTimeout = 0
  #candidacyCount = 0
  #changed = false
  #hardStateChanged = false
  #commitHandedOut: LogIndex

  constructor(config: CoreConfig) {
    invariant(
      config.applied >= config.log.compactedIndex,
      'the applied index must not be below the log truncation point',
    )
    invariant(
      config.applied <= config.log.lastIndex,
      'the applied index is beyond the end of the log: the disk has lost data',
    )
    this.limits = config.limits ?? limitsOf({})
    this.id = config.id
    this.group = config.group
    this.defersCommits = config.defersCommits ?? false
    this.appliesInBulk = config.appliesInBulk ?? false
    this.membership = new Membership(
      config.id,
      initialConfiguration(config),
      config.log,
      config.configurations,
    )
    this.log = new RaftLog(config.log, this.membership)
    this.#random = config.random
    this.#isReluctant = config.isReluctant
    this.#timeoutsFor = config.timeoutsFor
    this.#role = this.#passiveRole
    this.#term = config.hardState.term
    this.#vote = config.hardState.vote
    this.#commit = Math.max(Math.min(config.hardState.commit, config.log.lastIndex), config.applied)
    this.#commitHandedOut = config.hardState.commit
    this.#applied = config.applied
    invariant(this.#term >= this.log.lastTerm, 'the last log term must not exceed the current term')
    this.restartElectionTimer()
  }

  get role(): Role {
    return this.#role
  }

  get term(): Term {
    return this.#term
  }

  get vote(): NodeId | 0 {
    return this.#vote
  }

  /** 0 if the leader is unknown or the connection to it broke. */
  get leader(): NodeId | 0 {
    return this.#leader
  }

  get commit(): LogIndex {
    return this.#commit
  }

  get applied(): LogIndex {
    return this.#applied
  }

  get hardStateChanged(): boolean {
    return this.#hardStateChanged
  }

  /** True if this node's role, term or leader changed since the last call of `takeChanged`. */
  get changed(): boolean {
    return this.#changed
  }

  /** The number of terms in which this node was a candidate since it last knew a leader. */
  get candidacyCount(): number {
    return this.#candidacyCount
  }

  get electionDue(): boolean {
    const overdueTicks = this.electionElapsed - this.#electionTimeout
    if (overdueTicks < 0 || !this.mayLead || this.awaits(this.#leader, this.electionElapsed)) return false
    return !this.isReluctant || overdueTicks >= RELUCTANT_TIMEOUTS * this.limits.electionTicks
  }

  get isReluctant(): boolean {
    return this.#isReluctant?.() === true
  }

  /** True on a learner that has heard no leader for an election timeout. The other members may have quiesced. */
  get leaderIsMissed(): boolean {
    return this.electionElapsed >= this.#electionTimeout && this.membership.isLearner
  }

  get mayLead(): boolean {
    return this.membership.mayLead(this.#commit)
  }

  /**
   * True if this node has a live leader, in which case it ignores vote requests (Raft thesis §4.2.3). Always true on
   * the leader itself, which steps down if it loses contact with a quorum.
   */
  get hearsLeader(): boolean {
    if (this.#role === Role.LEADER) return true
    if (this.#leader === 0) return false
    return this.electionElapsed < this.limits.electionTicks || this.awaits(this.#leader, this.electionElapsed)
  }

  /** Returns true if a peer that has been silent in this group for so long may have a message on its way. */
  awaits(peer: NodeId | 0, silentTicks: number): boolean {
    return peer !== 0 && silentTicks < (this.#timeoutsFor?.(peer) ?? 1) * this.limits.electionTicks
  }

  /** A node that is not a voter becomes a learner. */
  becomeFollower(term: Term, leader: NodeId | 0): void {
    if (this.#role !== this.#passiveRole || leader !== 0) this.restartElectionTimer()
    this.#enter({ role: this.#passiveRole, term, leader })
  }

  becomePreCandidate(): void {
    this.restartElectionTimer()
    this.#enter({ role: Role.PRE_CANDIDATE, term: this.#term, leader: 0 })
  }

  /**
   * "To begin an election, a follower increments its current term … It then votes for itself" (Raft paper §5.2). Each
   * further candidacy waits twice as long, because no fixed timeout suits every disk and network.
   */
  becomeCandidate(): void {
    this.restartElectionTimer()
    this.#waitForVotes(this.#electionTimeout * 2 ** this.#candidacyCount++)
    this.#enter({ role: Role.CANDIDATE, term: this.#term + 1, leader: 0 })
    this.castVote(this.id)
  }

  /** Counts a tick in which this node waited for its own disk. A candidate expects the voters' disks to be as slow. */
  waitedForDisk(): void {
    if (this.#role === Role.CANDIDATE) this.#waitForVotes(this.#electionTimeout + VOTER_WRITES)
  }

  becomeLeader(): void {
    invariant(this.#role === Role.CANDIDATE, 'only a candidate can become leader')
    this.electionElapsed = 0
    this.#enter({ role: Role.LEADER, term: this.#term, leader: this.id })
  }

  castVote(candidate: NodeId): void {
    invariant(this.#vote === 0 || this.#vote === candidate, 'a node can vote only once per term')
    if (this.#vote === candidate) return
    this.#vote = candidate
    this.#hardStateChanged = true
  }

  /** Gives up the vote in this term, because this node may have granted one and lost the record of it. */
  forgoVote(): void {
    if (this.#vote === 0) this.castVote(this.id)
  }

  /**
   * Advances the commit index, and returns true if it moved. It never moves backwards: "If leaderCommit > commitIndex,
   * set commitIndex" (Raft paper, figure 2).
   */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#commit) return false
    invariant(index <= this.log.lastIndex, 'the commit index must not exceed the last log index')
    this.#commit = index
    return true
  }

  appliedTo(index: LogIndex): void {
    invariant(index >= this.#applied, 'the applied index must not decrease')
    this.#applied = index
  }

  /** Makes the election timer expire soon, unless a message from the leader resets it. */
  forgetLeader(): void {
    this.#enter({ role: this.#role, term: this.#term, leader: 0 })
    const soon = this.#electionTimeout - 1 - this.#random.below(3)
    this.electionElapsed = Math.max(this.electionElapsed, soon)
  }

  refreshRole(): void {
    if (this.#role !== Role.FOLLOWER && this.#role !== Role.LEARNER) return
    if (this.#role !== this.#passiveRole)
      this.#enter({ role: this.#passiveRole, term: this.#term, leader: this.#leader })
  }

  restoredTo(index: LogIndex): void {
    invariant(index > this.#commit, 'an installed snapshot must be ahead of the commit index')
    this.#commit = index
  }

  /** Returns a random number below 2^48, for request ids that this node is unlikely to have used before a restart. */
  drawNumber(): number {
    return this.#random.below(0x1_0000) * 0x1_0000_0000 + this.#random.below(0x1_0000_0000)
  }

  restartElectionTimer(): void {
    this.electionElapsed = 0
    this.#electionTimeout = this.limits.electionTicks + this.#random.below(this.limits.electionTicks)
  }

  takeChanged(): boolean {
    const changed = this.#changed
    this.#changed = false
    return changed
  }

  /** Returns `undefined` if nothing changed. A new commit index alone does not trigger a write. */
  takeHardState(): HardState | undefined {
    if (!this.#hardStateChanged && this.#commit === this.#commitHandedOut) return undefined
    this.#hardStateChanged = false
    this.#commitHandedOut = this.#commit
    return { term: this.#term, vote: this.#vote, commit: this.#commit }
  }

  get #passiveRole(): Role {
    return this.membership.isVoter ? Role.FOLLOWER : Role.LEARNER
  }

  /** The limit keeps a random part, so that two candidates that reach it do not time out together. */
  #waitForVotes(ticks: number): void {
    const { electionTicks } = this.limits
    const ticksMax = CANDIDATE_TIMEOUTS_MAX * electionTicks
    this.#electionTimeout = ticks <= ticksMax ? ticks : ticksMax - this.#random.below(ticksMax / 2)
  }

  #enter(next: { readonly role: Role; readonly term: Term; readonly leader: NodeId | 0 }): void {
    invariant(next.term >= this.#term, 'the term must not decrease')
    if (next.term !== this.#term) {
      this.#term = next.term
      this.#vote = 0
      this.#hardStateChanged = true
      this.#changed = true
    }
    if (next.role !== this.#role || next.leader !== this.#leader) this.#changed = true
    this.#role = next.role
    this.#leader = next.leader
    if (next.leader !== 0) this.#candidacyCount = 0
  }
}
