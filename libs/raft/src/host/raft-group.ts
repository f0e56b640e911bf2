import { invariant } from '@sluice/foundation'
import { type ConfigurationChange, encodeConfiguration, membersOf } from '../core/configuration.js'
import type { RaftCore } from '../core/core.js'
import type { ElectionProgress } from '../core/election.js'
import type { ForcedConfiguration, ForceResult } from '../core/forced.js'
import type { ConfigurationResult, ProposeOptions, ProposeResult } from '../core/leader.js'
import { BLANK } from '../core/message.js'
import type { PeerProgress } from '../core/progress.js'
import {
  type Configuration,
  EntryKind,
  type LogIndex,
  MessageKind,
  type NodeId,
  type RaftGroupId,
  type RaftMessage,
  type RaftOutput,
  Role,
  type Entry,
  type Term,
} from '../core/types.js'
import type { GroupStorage, LogWrite } from '../storage/log-store.js'
import { AppendSender } from './append-sender.js'
import { Applier } from './applier.js'
import { incarnationOf } from './codec.js'
import type { Outbox } from './outbox.js'
import type { GroupState, SnapshotSource, StateMachine } from './state-machine.js'
import { type ReadOutcome, WaitingReads } from './waiting-reads.js'
import { WaitingWrites } from './waiting-writes.js'

export interface GroupHost {
  markDirty(group: RaftGroup): void
  /** Schedules a flush of the outbox. */
  sentLater(): void
  sendSnapshot(group: RaftGroup, peer: NodeId): void
  /** Called when the group's membership may have changed. */
  membersChanged(group: RaftGroup): void
  recovered(group: RaftGroup): void
  /** Called when a message has shown that the group's log lacks an entry that this node acknowledged. */
  rolledBack(evidence: string): void
  fatal(error: Error): void
}

/** An in-flight log write, with the messages to send once the write is durable. */
export interface Completion {
  readonly group: RaftGroup
  readonly persistId: number
  readonly messages: RaftMessage[]
}

interface Reservation {
  readonly index: LogIndex
  readonly bytesMax: number
  readonly complete: () => Uint8Array
}

/** Shared by all groups without an in-flight write, to save memory. Never modified. */
const NONE: never[] = []

/**
 * This process's replica of one Raft group: its Raft algorithm (`RaftCore`), log and state machine. `RaftHost` drives
 * its timers.
 */
export class RaftGroup {
  readonly id: RaftGroupId
  /** A number derived from the group's UUID, which distinguishes the group from earlier ones with the same id. */
  readonly incarnation: number
  readonly log: GroupStorage
  readonly machine: StateMachine
  readonly #core: RaftCore
  readonly #host: GroupHost
  readonly #sender: AppendSender
  readonly #applier: Applier
  readonly #keepsCommit: boolean
  #reads: WaitingReads | undefined
  /** Created by a term's first `onPersisted`, and dropped on step-down. */
  #writes: WaitingWrites | undefined
  #reservation: Reservation | undefined

  #output: RaftOutput | undefined
  #outstanding: Completion[] = NONE
  #isRecovering: boolean
  #configuration: Configuration
  #closed = false

  constructor(parts: {
    readonly core: RaftCore
    readonly log: GroupStorage
    readonly machine: StateMachine
    /** If true, each new commit index is written to the log, even if there is nothing else to write. */
    readonly keepsCommit: boolean
    readonly host: GroupHost
    readonly outbox: Outbox
  }) {
    const { core, log, machine, keepsCommit, host, outbox } = parts
    this.id = core.group
    this.incarnation = incarnationOf(log.uuid)
    this.log = log
    this.machine = machine
    this.#core = core
    this.#host = host
    this.#keepsCommit = keepsCommit
    this.#isRecovering = core.isRecovering
    this.#configuration = core.configuration
    this.#sender = new AppendSender(this, outbox)
    this.#applier = new Applier(this)
  }

  get state(): GroupState {
    return { role: this.#core.role, term: this.#core.term, leader: this.#core.leader }
  }

  get election(): ElectionProgress {
    return this.#core.election
  }

  get isLeader(): boolean {
    return !this.#closed && this.#core.role === Role.LEADER
  }

  /** The current term if this node is the leader, otherwise `undefined`. */
  get leadingTerm(): Term | undefined {
    return this.isLeader ? this.#core.term : undefined
  }

  get isClosed(): boolean {
    return this.#closed
  }

  /** True if the group has log writes, messages or committed entries for its `RaftHost` to process. */
  get hasOutput(): boolean {
    return this.#reservation !== undefined || this.#core.hasOutput()
  }

  /** True while a log write of this group is not durable yet. */
  get isWriting(): boolean {
    return this.#outstanding.length > 0
  }

  /** True if the group is quiesced: it is idle, sends no heartbeats, and needs no ticks until it is woken. */
  get isQuiesced(): boolean {
    return this.#core.isQuiesced
  }

  get commit(): LogIndex {
    return this.#core.commit
  }

  get applied(): LogIndex {
    return this.#core.applied
  }

  /** The active configuration: the latest one in the log, whether or not it is committed. */
  get configuration(): Configuration {
    return this.#core.configuration
  }

  /**
   * True if this node is the group's only voter. No other leader can exist, so the caller can start an election with
   * `campaign()` immediately.
   */
  get isSoleVoter(): boolean {
    const { voters, votersOutgoing } = this.configuration
    return voters.length === 1 && voters[0] === this.#core.id && votersOutgoing.length === 0
  }

  get configurationBytes(): Uint8Array {
    return encodeConfiguration(this.#core.configuration)
  }

  /** True until this node has recovered the Raft state that its disk lost. */
  get isRecovering(): boolean {
    return this.#core.isRecovering
  }

  /**
   * The group's members that have not yet responded to this node's request to recover from data loss. Empty once enough
   * have responded.
   */
  get unanswered(): readonly NodeId[] {
    return this.#core.unanswered
  }

  /** False while the latest membership change in the log is uncommitted. */
  get isConfigurationCommitted(): boolean {
    return this.#core.configurationIndex <= this.#core.commit
  }

  /**
   * Returns the encoded configuration at log index `index`, for a snapshot. The index must not be before the log's
   * truncation point.
   */
  configurationAt(index: LogIndex): Uint8Array {
    return this.#core.configurationAt(index)
  }

  /** Returns the leader's replication progress for a peer, or `undefined` if this node is not the leader. */
  progress(peer: NodeId): PeerProgress | undefined {
    return this.#core.progress(peer)
  }

  /** Returns the highest index up to which the log can be truncated without any member needing a snapshot. */
  compactionLimit(): LogIndex {
    return this.#core.compactionLimit()
  }

  /** Appends commands to the log if this node is the leader. The caller must not modify their bytes afterwards. */
  propose(commands: readonly Uint8Array[], options?: ProposeOptions): ProposeResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const proposals = commands.map((data) => ({ kind: EntryKind.COMMAND, data }))
    const outcome = this.#completed().propose(proposals, options)
    this.#host.markDirty(this)
    return outcome
  }

  /**
   * Reserves a log index for a command whose bytes are supplied later, so that the requests of one event loop iteration
   * can share a log entry. The result is the same as for `propose`.
   * @param complete returns the command, of at most `bytesMax` bytes. It must not throw or call the group. It is called
   * once, before anything else changes the group and no later than the host's next batch of log writes. It is not
   * called if the group is closed first.
   */
  reserve(bytesMax: number, complete: () => Uint8Array): ProposeResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const outcome = this.#completed().admit(bytesMax)
    if (outcome.kind === 'accepted') this.#reservation = { index: outcome.firstIndex, bytesMax, complete }
    this.#host.markDirty(this)
    return outcome
  }

  /** Sends the followers the log entries whose replication was deferred with `mayWait`, if this node is the leader. */
  replicate(): void {
    if (this.#closed) return
    this.#completed().replicate()
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  /**
   * Calls `done` once a log entry that this leader proposed is durable on the leader's own disk. The entry may not be
   * committed yet, so it can still be lost. `done` is never called if this node steps down first.
   */
  onPersisted(index: LogIndex, done: () => void): void {
    const term = this.leadingTerm
    if (term === undefined) return
    if (index <= this.#core.durableIndex) {
      done()
      return
    }
    if (this.#writes?.term !== term) this.#writes = new WaitingWrites(term)
    this.#writes.add({ index, done })
  }

  /**
   * Starts a membership change if this node is the leader. An accepted change takes effect immediately. It is complete
   * when `isConfigurationCommitted` is true and joint consensus has ended.
   */
  changeConfiguration(change: ConfigurationChange): ConfigurationResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const outcome = this.#completed().changeConfiguration(change)
    this.#host.markDirty(this)
    return outcome
  }

  /**
   * UNSAFE. Changes the group's membership without consensus, after a majority is permanently lost, and starts an
   * election. The change is complete once a leader is elected. See `RaftCore.forceConfiguration`.
   */
  forceConfiguration(forced: ForcedConfiguration): ForceResult {
    if (this.#closed) return { kind: 'invalid', reason: 'the Raft group is closed' }
    const outcome = this.#completed().forceConfiguration(forced)
    if (outcome.kind === 'forced') this.#completed().campaign()
    this.#host.markDirty(this)
    return outcome
  }

  /**
   * Calls `done` once every log entry that was committed before the call is applied on this node, so that a read is
   * linearizable (Raft thesis §6.4).
   */
  readIndex(done: (outcome: ReadOutcome) => void): void {
    if (this.#closed) {
      done({ kind: 'not-leader', leader: 0 })
      return
    }
    this.#reads ??= new WaitingReads(this.#core)
    this.#reads.ask(done)
    this.#host.markDirty(this)
  }

  transferLeadership(to: NodeId): boolean {
    const started = !this.#closed && this.#completed().transferLeadership(to)
    this.#host.markDirty(this)
    return started
  }

  campaign(): void {
    if (this.#closed) return
    this.#completed().campaign()
    this.#host.markDirty(this)
  }

  /**
   * Cancels recovery from data loss because the group is new, so this node cannot have lost any of the group's state.
   * See `RaftCore.beginAnew`.
   */
  beginAnew(): void {
    this.#completed().beginAnew()
    this.#isRecovering = false
    this.#host.markDirty(this)
  }

  /** Closes the group on this node, and rejects its pending linearizable reads. */
  close(): void {
    this.#closed = true
    this.#reservation = undefined
    this.#applier.close()
    this.#reads?.close()
    this.#writes = undefined
  }

  // The methods below are internal: only the host and the group's own components call them.

  sentLater(): void {
    this.#host.sentLater()
  }

  failed(error: Error): void {
    this.#host.fatal(error)
  }

  tick(missedTicks: number): void {
    this.#completed().tick(missedTicks)
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  wake(): void {
    this.#completed().wake()
    this.#host.markDirty(this)
  }

  receive(message: RaftMessage, entries: readonly Entry[]): void {
    if (this.#closed) return
    const wasQuiesced = this.#core.isQuiesced
    this.#completed().step(message, entries)
    if (wasQuiesced || this.#core.hasOutput()) this.#host.markDirty(this)
    if (this.#isRecovering || !this.#core.isRecovering) return
    this.#host.rolledBack(
      `node ${message.from} has this node's acknowledgement of entry ${message.commit} of ${this.log.name}, which is not in the log`,
    )
  }

  /** Starts recovery after a rollback. A sole voter continues, because no other member can restore what it has lost. */
  recover(): void {
    if (this.isSoleVoter && !this.#core.isRecovering) return
    this.#completed().recover()
    this.#isRecovering = true
    for (const { messages } of this.#outstanding) messages.length = 0
    this.#host.markDirty(this)
  }

  /** The followers of a quiesced leader monitor only its process, so they would not notice that it closed the group. */
  wakeFollowers(): void {
    const { id: from, term } = this.#core
    const kind = MessageKind.HEARTBEAT_RESPONSE
    for (const to of membersOf(this.configuration))
      if (to !== from) this.#sender.send({ ...BLANK, kind, from, to, term })
    this.#host.markDirty(this)
  }

  unreachable(peer: NodeId): void {
    this.#completed().unreachable(peer)
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  reachable(peer: NodeId): void {
    this.#completed().reachable(peer)
  }

  snapshotFailed(peer: NodeId): void {
    if (this.#closed) return
    this.#completed().snapshotFailed(peer)
    this.#host.markDirty(this)
  }

  /** True while the state machine is installing a snapshot. */
  get isRestoring(): boolean {
    return this.#applier.isRestoring
  }

  /**
   * Installs a snapshot from another member of the group, unless the log entries that it covers are already committed
   * on this node.
   */
  async restore(source: SnapshotSource): Promise<void> {
    // A slow restore can outlast the leader's delay before the next snapshot, which it sends again if it is still needed.
    if (this.isRestoring) return source.close()
    const { meta } = source
    const mayTake = !this.#closed && !this.isLeader && this.#core.takesLog
    const isNews = mayTake && meta.index > this.#core.commit
    if (isNews) await this.#applier.restore(source)
    else await source.close()
    if (this.#closed) return
    // The log must not be reset to a snapshot that the state machine skipped. A leader may have stepped down meanwhile.
    if (!isNews && meta.index > this.#core.commit) return
    this.#completed().restoreSnapshot(meta)
    this.#applier.resume()
    this.#host.markDirty(this)
  }

  /**
   * Collects the log writes, and saves the other output for `carryOut`. The host must pass the writes to the store
   * before it calls this group again, so that the core never sees an outdated log.
   */
  collect(writes: LogWrite[], completions: Completion[]): void {
    if (this.#closed || !this.#completed().hasOutput()) return
    const output = this.#core.take()
    this.#output = output
    if (this.#isRecovering && !this.#core.isRecovering) {
      this.#isRecovering = false
      this.#host.recovered(this)
    }
    if (output.persistId === 0) {
      const hardState = this.#keepsCommit ? this.#core.takeCommit() : undefined
      if (hardState !== undefined) writes.push({ group: this.id, hardState })
      return
    }
    const { hardState, snapshot, truncateFrom, entries } = output
    writes.push({ group: this.id, hardState, snapshot, truncateFrom, entries })
    const completion = { group: this, persistId: output.persistId, messages: [...output.sendAfterPersist] }
    completions.push(completion)
    if (this.#outstanding.length === 0) this.#outstanding = [completion]
    else this.#outstanding.push(completion)
  }

  /** Sends, completes and applies what `collect` saved. The collected writes may not be durable yet. */
  carryOut(): void {
    const output = this.#output
    if (output === undefined) return
    this.#output = undefined
    for (const message of output.sendNow) this.#sender.send(message)
    // An entry of another group may have closed this group earlier in the same turn.
    if (this.#closed) return
    if (output.persistId === 0 && output.sendAfterPersist.length > 0) {
      const last = this.#outstanding.at(-1)
      if (last === undefined) for (const message of output.sendAfterPersist) this.#sender.send(message)
      else last.messages.push(...output.sendAfterPersist)
    }
    if (this.#core.configuration !== this.#configuration) {
      this.#configuration = this.#core.configuration
      this.#host.membersChanged(this)
    }
    if (output.stateChanged) {
      this.#dropStaleWrites()
      this.machine.stateChanged(this.state)
    }
    for (const peer of output.snapshotTo) this.#host.sendSnapshot(this, peer)
    this.#reads?.settle(output)
    if (output.snapshot !== undefined) this.appliedTo(output.snapshot.index)
    if (output.applyTo >= output.applyFrom) this.#applier.apply(output.applyFrom, output.applyTo)
  }

  /** Frees the memory of the log entries up to `index`, as far as they are durable. They can still be read from disk. */
  evictTo(index: LogIndex): void {
    if (!this.#closed) this.log.evictTo?.(Math.min(index, this.#core.durableIndex))
  }

  /** Queues the messages that waited for a write. The host must then flush its outbox. */
  persisted(completion: Completion): void {
    const first = this.#outstanding.shift()
    invariant(first === completion, 'the log must complete writes in submission order')
    if (this.#outstanding.length === 0) this.#outstanding = NONE
    if (this.#closed) return
    this.#completed().persisted(completion.persistId)
    for (const message of completion.messages) this.#sender.send(message)
    this.#dropStaleWrites()
    this.#writes?.persistedTo(this.#core.durableIndex)
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  appliedTo(index: LogIndex): void {
    if (this.#closed) return
    this.#completed().appliedTo(index)
    this.#reads?.appliedTo(index)
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  /** Appends the reserved command, if any. Every call that may append or end leadership must get the core here. */
  #completed(): RaftCore {
    const reservation = this.#reservation
    if (reservation === undefined) return this.#core
    this.#reservation = undefined
    const data = reservation.complete()
    invariant(
      data.length <= reservation.bytesMax,
      'a command must not exceed the size that was passed to reserve()',
    )
    const outcome = this.#core.propose([{ kind: EntryKind.COMMAND, data }])
    invariant(
      outcome.kind === 'accepted' && outcome.firstIndex === reservation.index,
      'a command must be appended at the log index that reserve() returned',
    )
    return this.#core
  }

  /** Drops the `onPersisted` callbacks of an earlier term, because their log entries may have been overwritten. */
  #dropStaleWrites(): void {
    if (this.#writes !== undefined && this.#writes.term !== this.leadingTerm) this.#writes = undefined
  }
}
