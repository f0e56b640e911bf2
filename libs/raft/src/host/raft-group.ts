import { invariant } from '@sluice/foundation'
import { type ConfigurationChange, encodeConfiguration } from '../core/configuration.js'
import type { RaftCore } from '../core/core.js'
import type { ForcedConfiguration, ForceResult } from '../core/forced.js'
import type { ConfigurationResult, ProposeOptions, ProposeResult } from '../core/leader.js'
import type { PeerProgress } from '../core/progress.js'
import {
  type Configuration,
  EntryKind,
  type LogIndex,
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

/** What the host does for its groups. */
export interface GroupHost {
  markDirty(group: RaftGroup): void
  /** The peer's next entries are compacted here. */
  sendSnapshot(group: RaftGroup, peer: NodeId): void
  /** Who is in the group may have changed. */
  membersChanged(group: RaftGroup): void
  /** What the disk had lost is there again. */
  recovered(group: RaftGroup): void
  fatal(error: Error): void
}

/** Sends that wait until everything handed to the log before them is durable. */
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

/** Of the thousands of groups that wait for nothing; never written to. */
const NONE: never[] = []

/** One group of a process: its core, its log and its state machine, without any timer of its own. */
export class RaftGroup {
  readonly id: RaftGroupId
  /** A number that tells it from other groups that had its id. */
  readonly incarnation: number
  readonly log: GroupStorage
  readonly machine: StateMachine
  readonly #core: RaftCore
  readonly #host: GroupHost
  readonly #sender: AppendSender
  readonly #applier: Applier
  readonly #keepsCommit: boolean
  /** Made for the first read. */
  #reads: WaitingReads | undefined
  /** Made for the first `onPersisted` of a leadership, and dropped with it. */
  #writes: WaitingWrites | undefined
  /** The entry that was accepted and is not in the log yet. */
  #reservation: Reservation | undefined

  #output: RaftOutput | undefined
  /** Writes that are not durable yet. */
  #outstanding: Completion[] = NONE
  #isRecovering: boolean
  /** The last that the host was told of. */
  #configuration: Configuration
  #closed = false

  constructor(parts: {
    readonly core: RaftCore
    readonly log: GroupStorage
    readonly machine: StateMachine
    /** See `GroupSettings`. */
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

  get isLeader(): boolean {
    return !this.#closed && this.#core.role === Role.LEADER
  }

  /** That in which this node leads now, if it does. */
  get leadingTerm(): Term | undefined {
    return this.isLeader ? this.#core.term : undefined
  }

  get isClosed(): boolean {
    return this.#closed
  }

  /** Something was decided that the next turn hands out. */
  get hasOutput(): boolean {
    return this.#reservation !== undefined || this.#core.hasOutput()
  }

  /** Some of what it handed to the log is not durable yet. */
  get isWriting(): boolean {
    return this.#outstanding.length > 0
  }

  /** No ticks are needed until something else happens. */
  get isQuiesced(): boolean {
    return this.#core.isQuiesced
  }

  get commit(): LogIndex {
    return this.#core.commit
  }

  get applied(): LogIndex {
    return this.#core.applied
  }

  /** In force here: the latest in the log, committed or not. */
  get configuration(): Configuration {
    return this.#core.configuration
  }

  /** True when this node alone decides: no other leader can exist, so it need not wait for one before `campaign()`. */
  get isSoleVoter(): boolean {
    const { voters, votersOutgoing } = this.configuration
    return voters.length === 1 && voters[0] === this.#core.id && votersOutgoing.length === 0
  }

  get configurationBytes(): Uint8Array {
    return encodeConfiguration(this.#core.configuration)
  }

  /** What the disk lost is not here again yet. */
  get isRecovering(): boolean {
    return this.#core.isRecovering
  }

  /** See `RaftCore.unanswered`. */
  get unanswered(): readonly NodeId[] {
    return this.#core.unanswered
  }

  /** False while a change of the configuration is on its way. */
  get isConfigurationCommitted(): boolean {
    return this.#core.configurationIndex <= this.#core.commit
  }

  /** The configuration at an entry from the compacted end on, encoded: part of a snapshot of it. */
  configurationAt(index: LogIndex): Uint8Array {
    return this.#core.configurationAt(index)
  }

  /** What the leader knows of a member; `undefined` on others. */
  progress(peer: NodeId): PeerProgress | undefined {
    return this.#core.progress(peer)
  }

  /** The log may be compacted up to here without leaving a member behind. */
  compactionLimit(): LogIndex {
    return this.#core.compactionLimit()
  }

  /** Appends commands to the log, if this node leads. The bytes must not change afterwards. */
  propose(commands: readonly Uint8Array[], options?: ProposeOptions): ProposeResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const proposals = commands.map((data) => ({ kind: EntryKind.COMMAND, data }))
    const outcome = this.#completed().propose(proposals, options)
    this.#host.markDirty(this)
    return outcome
  }

  /**
   * Accepts a command whose bytes come later, so that the calls of one turn can share an entry. Accepted, it has its index
   * as after `propose`.
   * @param complete gives at most `bytesMax` bytes, and neither throws nor calls the group. It is called once, before
   * anything else changes the group and in the next turn at the latest; never when the group is closed before.
   */
  reserve(bytesMax: number, complete: () => Uint8Array): ProposeResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const outcome = this.#completed().admit(bytesMax)
    if (outcome.kind === 'accepted') this.#reservation = { index: outcome.firstIndex, bytesMax, complete }
    this.#host.markDirty(this)
    return outcome
  }

  /** Sends the entries that were allowed to wait, if this node leads. */
  replicate(): void {
    if (this.#closed) return
    this.#completed().replicate()
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  /**
   * Calls back once an entry is on the disk of this leader, which has proposed it: perhaps before it is committed, so
   * that it may be lost yet. Never calls back when this node stops leading before that.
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
   * Changes who is in the group, if this node leads. Accepted, it is in force; it is done when
   * `isConfigurationCommitted` and the configuration is not joint any more.
   */
  changeConfiguration(change: ConfigurationChange): ConfigurationResult {
    if (this.#closed) return { kind: 'not-leader', leader: 0 }
    const outcome = this.#completed().changeConfiguration(change)
    this.#host.markDirty(this)
    return outcome
  }

  /** UNSAFE: see `RaftCore.forceConfiguration`. An election follows; done when somebody leads. */
  forceConfiguration(forced: ForcedConfiguration): ForceResult {
    if (this.#closed) return { kind: 'invalid', reason: 'the group is closed' }
    const outcome = this.#completed().forceConfiguration(forced)
    if (outcome.kind === 'forced') this.#completed().campaign()
    this.#host.markDirty(this)
    return outcome
  }

  /** Calls back once everything that was committed before the call is applied here (Raft thesis §6.4). */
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

  /** Ends a recovery for which there is no reason: see `RaftCore.beginAnew`. */
  beginAnew(): void {
    this.#completed().beginAnew()
    this.#isRecovering = false
    this.#host.markDirty(this)
  }

  /** Closes the group to everything and answers what waits. */
  close(): void {
    this.#closed = true
    this.#reservation = undefined
    this.#applier.close()
    this.#reads?.close()
    this.#writes = undefined
  }

  // What follows is for the host and for the parts of the group.

  sentLater(): void {
    this.#host.markDirty(this)
  }

  failed(error: Error): void {
    this.#host.fatal(error)
  }

  tick(): void {
    this.#completed().tick()
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  wake(): void {
    this.#completed().wake()
    this.#host.markDirty(this)
  }

  receive(message: RaftMessage, entries: readonly Entry[]): void {
    if (this.#closed) return
    this.#completed().step(message, entries)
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

  /** Takes a snapshot that another member sent, unless the log has got as far by itself. */
  async restore(source: SnapshotSource): Promise<void> {
    const { meta } = source
    const mayTake = !this.#closed && !this.isLeader && this.#core.takesLog
    const isNews = mayTake && meta.index > this.#core.commit
    if (isNews) await this.#applier.restore(source)
    else await source.close()
    if (this.#closed) return
    // What the machine did not take, the log must not follow: a leader may have become none meanwhile.
    if (!isNews && meta.index > this.#core.commit) return
    this.#completed().restoreSnapshot(meta)
    this.#applier.resume()
    this.#host.markDirty(this)
  }

  /**
   * First half of a turn: takes what the core wants and hands out what must be stored. Nothing else
   * happens until the log has the writes, so that the core is not called before its log is current.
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

  /** Second half: sends, answers reads, applies. The log has the writes, though not yet on disk. */
  carryOut(): void {
    const output = this.#output
    if (output === undefined) return
    this.#output = undefined
    for (const message of output.sendNow) this.#sender.send(message)
    // A machine that another group's entry has closed in this very turn takes nothing more.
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

  persisted(completion: Completion): void {
    const first = this.#outstanding.shift()
    invariant(first === completion, 'the log completes writes in the order it got them')
    if (this.#outstanding.length === 0) this.#outstanding = NONE
    if (this.#closed) return
    this.#completed().persisted(completion.persistId)
    for (const message of completion.messages) this.#sender.send(message)
    this.#dropStaleWrites()
    this.#writes?.persistedTo(this.#core.durableIndex)
    this.#host.markDirty(this)
  }

  /** The state machine has everything up to `index`. */
  appliedTo(index: LogIndex): void {
    if (this.#closed) return
    this.#completed().appliedTo(index)
    this.#reads?.appliedTo(index)
    if (this.#core.hasOutput()) this.#host.markDirty(this)
  }

  /** The core, with the reserved entry in its log. Every call that may append an entry or end the leadership asks for it. */
  #completed(): RaftCore {
    const reservation = this.#reservation
    if (reservation === undefined) return this.#core
    this.#reservation = undefined
    const data = reservation.complete()
    invariant(data.length <= reservation.bytesMax, 'a command takes no more bytes than were reserved')
    const outcome = this.#core.propose([{ kind: EntryKind.COMMAND, data }])
    invariant(
      outcome.kind === 'accepted' && outcome.firstIndex === reservation.index,
      'a reserved entry gets its index',
    )
    return this.#core
  }

  /** A node that does not lead any more in their term may have other entries in their place. */
  #dropStaleWrites(): void {
    if (this.#writes !== undefined && this.#writes.term !== this.leadingTerm) this.#writes = undefined
  }
}
