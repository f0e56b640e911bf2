import { invariant, type Random, toError } from '@sluice/foundation'
import { membersOf } from '../core/configuration.js'
import { ConfigurationPool } from '../core/configuration-pool.js'
import { type CoreLimits, limitsOf } from '../core/config.js'
import { RaftCore } from '../core/core.js'
import type { LogIndex, NodeId, RaftGroupId, SnapshotMeta } from '../core/types.js'
import type { GroupStorage, LogStore, LogWrite } from '../storage/log-store.js'
import { decodeFrame, epochOf, isMessageFrame } from './codec.js'
import { generationOf, nextGeneration } from './node-mark.js'
import { Outbox, type RaftTransport } from './outbox.js'
import { PeerWatch } from './peer-watch.js'
import { type Completion, type GroupHost, RaftGroup } from './raft-group.js'
import { type RollbackOptions, RollbackWatch } from './rollback-watch.js'
import type { SnapshotCarrier, SnapshotSource, StateMachine } from './state-machine.js'
import { Ticker } from './ticker.js'
import { eventLoop, type TurnScheduler } from './turn-scheduler.js'

export interface RaftTimings {
  /** Length of a tick, the unit of Raft's election and heartbeat timers, in milliseconds. Default 100. */
  readonly tickMs: number
  /** Minimum election timeout, in ticks. A random delay of up to the same length is added. Default 10. */
  readonly electionTicks: number
  /** The leader's heartbeat interval, in ticks. Default 3. */
  readonly heartbeatTicks: number
  /**
   * Number of idle ticks after which a group quiesces: it stops its heartbeats, and uses no CPU or network. 0 disables
   * quiescence. Default 10.
   */
  readonly quiesceTicks: number
  /**
   * A node sends no messages while a disk write has stalled for more than this many milliseconds, so that its groups
   * elect other leaders. Default 5000.
   */
  readonly diskStallMs: number
}

export const DEFAULT_TIMINGS: RaftTimings = {
  tickMs: 100,
  electionTicks: 10,
  heartbeatTicks: 3,
  quiesceTicks: 10,
  diskStallMs: 5000,
}

export interface RaftHostOptions {
  readonly nodeId: NodeId
  /**
   * This node's restart counter: a u32 that must increase with every start. Peers ignore messages from an earlier epoch
   * once they have seen a later one. Default 0, for a node that never restarts with the same id.
   */
  readonly epoch?: number
  readonly store: LogStore
  readonly transport: RaftTransport
  readonly random: Random
  readonly timings?: Partial<RaftTimings>
  /** Overrides the default limits on replication, uncommitted entries and pending reads, for every group. */
  readonly limits?: Pick<
    CoreLimits,
    'inflightMessagesMax' | 'inflightBytesMax' | 'appendBytesMax' | 'uncommittedBytesMax' | 'readsMax'
  >
  readonly scheduler?: TurnScheduler
  /** Transfers snapshots to and from peers. Required if any state machine uses snapshots. */
  readonly snapshots?: SnapshotCarrier
  /**
   * While it returns true, this node starts elections late, so that another node leads if one can. It still votes,
   * accepts a leadership transfer, and keeps the leaderships that it has.
   */
  readonly isReluctant?: () => boolean
  /** While it returns true, `diskStallMs` has no effect. Return true if the peers' disks are known to stall too. */
  readonly isStallShared?: () => boolean
  /**
   * Detects that this node's storage was reverted to an earlier state, usually before the node votes, and keeps that
   * knowledge across restarts. Without it, only a leader's heartbeat can show a rollback. Requires `epoch`.
   */
  readonly rollbacks?: RollbackOptions
  /** Called on an unrecoverable error. The process must exit. */
  readonly onFatal: (error: Error) => void
  /** Called when a group has recovered from data loss. */
  readonly onRecovered?: (group: RaftGroupId) => void
  /** Called when a snapshot that a peer needs could not be opened. The attempt is retried automatically. */
  readonly onSnapshotFailed?: (group: RaftGroupId, peer: NodeId, error: Error) => void
}

export interface GroupSettings {
  readonly id: RaftGroupId
  /** 16 bytes that distinguish this group from any other that ever had the same id. */
  readonly uuid: Uint8Array
  readonly name: string
  /** The group's initial voters, identical on all initial members. Empty on a node that joins later. */
  readonly voters: readonly NodeId[]
  readonly learners?: readonly NodeId[]
  /** Last log index that the state machine has already applied, for example to a database. */
  readonly applied: LogIndex
  /**
   * Set this if the disk lost all or part of the group's durable log. The node rejoins once enough other members have
   * responded to its recovery request, and cannot recover without them. Default false.
   */
  readonly isRecovering?: boolean
  /**
   * If true, each new commit index is written to the log before anything that is appended later. Use it if applying an
   * entry causes further writes to the write-ahead log, such as creating another group's log: if those writes survive a
   * crash, so does the record that the entry was committed. Default false: after a restart, the node may have to learn
   * the commit index from its peers.
   */
  readonly keepsCommit?: boolean
  /**
   * If true, followers learn of a commit, and apply the entry, only with the next append or heartbeat. This saves two
   * messages per follower and commit. Default false: followers are notified immediately.
   */
  readonly defersCommits?: boolean
  /** If true, a follower applies committed entries together, up to one tick late, unless a read is waiting. Default false. */
  readonly appliesInBulk?: boolean
  /**
   * The snapshot that the state machine was restored from. If a crash left the log older than the snapshot, the log is
   * reset to start after the snapshot.
   */
  readonly snapshot?: SnapshotMeta
  readonly machine: StateMachine
}

const INFLIGHT_MESSAGES_MAX = 64
const INFLIGHT_BYTES_MAX = 8 * 1024 * 1024
const APPEND_BYTES_MAX = 1024 * 1024
const UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024
/** Avoids thousands of simultaneous elections when a peer goes up or down. */
const WAKES_PER_TICK = 256
const SNAPSHOT_RETRY_TICKS = 10
const SNAPSHOT_RETRY_TICKS_MAX = 40

/**
 * Runs all Raft groups of a process on one timer and one write-ahead log. Events mark Raft groups as dirty. One turn
 * then processes all dirty groups, with one write, one fsync and one frame per peer. Quiesced groups get no ticks, and
 * rely on process-level heartbeats to detect failures.
 */
export class RaftHost implements GroupHost {
  readonly #options: RaftHostOptions
  readonly #timings: RaftTimings
  readonly #limits: CoreLimits
  readonly #scheduler: TurnScheduler
  readonly #outbox: Outbox
  readonly #watch: PeerWatch
  readonly #rollbacks: RollbackWatch | undefined
  readonly #configurations = new ConfigurationPool()
  readonly #groups = new Map<RaftGroupId, RaftGroup>()
  readonly #awake = new Set<RaftGroup>()
  /** The number of writes that must become durable before each group may write, send or apply anything. */
  readonly #held = new Map<RaftGroupId, number>()
  readonly #toWake = new Map<RaftGroup, NodeId>()
  /** Peers that sent a frame since the last heartbeat, but are not known members of any group. */
  readonly #unknownPeers = new Set<NodeId>()
  /** The latest epoch seen from each peer. */
  readonly #epochs = new Map<NodeId, number>()
  readonly #snapshotRetries: { readonly group: RaftGroup; readonly peer: NodeId; ticksLeft: number }[] = []
  #dirty = new Set<RaftGroup>()
  /** Set when a group closes or changes its membership. */
  #peersMayLeave = false
  #ticksToBeat = 0
  #writesInFlight = 0
  #scheduled = false
  #stopped = false
  #ticker: Ticker | undefined

  constructor(options: RaftHostOptions) {
    this.#options = options
    this.#timings = { ...DEFAULT_TIMINGS, ...options.timings }
    this.#limits = limitsOf({
      electionTicks: this.#timings.electionTicks,
      heartbeatTicks: this.#timings.heartbeatTicks,
      quiesceTicks: this.#timings.quiesceTicks,
      inflightMessagesMax: INFLIGHT_MESSAGES_MAX,
      inflightBytesMax: INFLIGHT_BYTES_MAX,
      appendBytesMax: APPEND_BYTES_MAX,
      uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
      ...options.limits,
    })
    this.#scheduler = options.scheduler ?? eventLoop
    const send: RaftTransport['send'] = (peer, frame, priority) =>
      !this.#isStalled && options.transport.send(peer, frame, priority)
    const transport: RaftTransport = { send }
    if (options.transport.sendParts !== undefined)
      transport.sendParts = (peer, parts, priority) =>
        this.#isStalled ? false : options.transport.sendParts!(peer, parts, priority)
    const { nodeId: node, epoch = 0, random, rollbacks } = options
    invariant(
      rollbacks === undefined || options.epoch !== undefined,
      'the option rollbacks requires an epoch',
    )
    this.#rollbacks = rollbacks && new RollbackWatch(rollbacks, { node, epoch, random })
    this.#outbox = new Outbox(transport, epoch, (peer, priority) =>
      this.#rollbacks?.stampFor(peer, {
        isUrgent: priority === 'urgent',
        peerEpoch: this.#epochs.get(peer) ?? 0,
      }),
    )
    this.#watch = new PeerWatch({
      silentTicksMax: this.#timings.electionTicks,
      onDown: (peer) => this.#onPeerDown(peer),
      onUp: (peer) => this.#onPeerUp(peer),
    })
  }

  start(): void {
    invariant(this.#ticker === undefined, 'a RaftHost can be started only once')
    this.#ticker = new Ticker({
      ...this.#timings,
      scheduler: this.#scheduler,
      tick: (skippedTicks) => this.#tick(skippedTicks),
    })
    const verdict = this.#rollbacks?.checkOwnMark()
    if (verdict?.kind === 'rolled-back') this.rolledBack(verdict.evidence, verdict.epoch)
  }

  /**
   * Stops all groups, and rejects their pending reads. Log writes that were already submitted are still flushed when
   * the log store is closed.
   */
  stop(): void {
    if (!this.#stopped && this.#ticker !== undefined) this.#rollbacks?.save()
    this.#stopped = true
    this.#ticker?.stop()
    for (const group of this.#groups.values()) group.close()
  }

  get isStopped(): boolean {
    return this.#stopped
  }

  group(id: RaftGroupId): RaftGroup | undefined {
    return this.#groups.get(id)
  }

  groups(): IterableIterator<RaftGroup> {
    return this.#groups.values()
  }

  /** Returns the groups that are not quiesced. */
  awakeGroups(): IterableIterator<RaftGroup> {
    return this.#awake.values()
  }

  /** Number of groups that are not quiesced. */
  get awakeCount(): number {
    return this.#awake.size
  }

  /** Returns true if a member of one of this node's groups has sent a frame within an election timeout. */
  hears(peer: NodeId): boolean {
    return this.#watch.isUp(peer)
  }

  /** Opens a group on its existing log, which must have the same UUID, or on a new, empty log. */
  openGroup(settings: GroupSettings): RaftGroup {
    const { nodeId, store, random } = this.#options
    invariant(!this.#groups.has(settings.id), `Raft group ${settings.id} is already open`)
    const log = store.group(settings.id) ?? store.createGroup(settings.id, settings.uuid, settings.name)
    const same = log.uuid.every((byte, i) => byte === settings.uuid[i])
    invariant(
      same,
      `the stored log of Raft group ${settings.id} belongs to another group with the same id: the UUIDs differ`,
    )
    if (settings.snapshot !== undefined) this.#followSnapshot(log, settings.snapshot)
    const core = new RaftCore({
      id: nodeId,
      group: settings.id,
      voters: settings.voters,
      ...(settings.learners === undefined ? {} : { learners: settings.learners }),
      limits: this.#limits,
      configurations: this.#configurations,
      random,
      log,
      hardState: log.hardState,
      applied: settings.applied,
      isReluctant: this.#options.isReluctant,
      ...(settings.isRecovering === undefined ? {} : { isRecovering: settings.isRecovering }),
      ...(settings.defersCommits === undefined ? {} : { defersCommits: settings.defersCommits }),
      appliesInBulk: settings.appliesInBulk ?? false,
    })
    const { machine, keepsCommit = false } = settings
    const group = new RaftGroup({ core, log, machine, keepsCommit, host: this, outbox: this.#outbox })
    this.#groups.set(settings.id, group)
    if (this.#options.rollbacks?.isStale?.(settings.id) === true) group.recover()
    this.#watch.add(this.#othersIn(group))
    this.markDirty(group)
    return group
  }

  /** Stops a group on this node, and keeps its log. */
  closeGroup(id: RaftGroupId): void {
    const group = this.#groups.get(id)
    if (group === undefined) return
    if (group.isLeader && group.isQuiesced) group.wakeFollowers()
    group.close()
    if (group.isWriting) this.#holdUntilDurable(id)
    this.#groups.delete(id)
    this.#awake.delete(group)
    this.#toWake.delete(group)
    this.#options.snapshots?.cancel(id)
    this.#peersMayLeave = true
  }

  /** Stops a group on this node, and deletes its log. The id may only be reused with a different UUID. */
  removeGroup(id: RaftGroupId): void {
    this.closeGroup(id)
    if (this.#options.store.group(id) !== undefined) this.#options.store.removeGroup(id)
  }

  /**
   * Processes a frame from a peer, which holds Raft messages or is part of a snapshot transfer.
   * @throws RaftDecodeError if the frame is invalid, in which case none of its messages takes effect
   */
  receive(from: NodeId, frame: Uint8Array): void {
    if (this.#stopped) return
    if (!isMessageFrame(frame)) {
      this.#hear(from)
      if (!this.#isStalled) this.#options.snapshots?.receive(from, frame)
      return
    }
    const epoch = epochOf(frame)
    const messages = decodeFrame(frame, { from, to: this.#options.nodeId })
    const verdict = this.#rollbacks?.check(messages, epoch)
    if (verdict?.kind === 'rolled-back') this.rolledBack(verdict.evidence, verdict.epoch)
    if (verdict !== undefined && verdict.kind !== 'consistent') return
    const known = this.#epochs.get(from)
    if (epoch !== known) {
      if (epoch < (known ?? 0)) return
      // The peer is recovering, and may not know its groups' members. Their leaders wake, as if it had been down.
      if (generationOf(epoch) > generationOf(known ?? epoch)) this.#watch.lost(from)
      this.#epochs.set(from, epoch)
    }
    this.#hear(from)
    for (const { group: id, incarnation, message, entries } of messages) {
      const group = this.#groups.get(id)
      if (group?.incarnation === incarnation) group.receive(message, entries)
    }
  }

  /** Reports that the connection to a peer broke, so in-flight Raft messages may be lost. */
  peerDown(peer: NodeId): void {
    if (!this.#stopped) this.#watch.lost(peer)
  }

  /** Reports that a peer has a new data directory, so its epoch (restart counter) starts again at 1. */
  peerReplaced(peer: NodeId): void {
    this.#epochs.delete(peer)
  }

  /** Installs a completely received snapshot in its group. */
  snapshotReceived(id: RaftGroupId, source: SnapshotSource): void {
    const group = this.#groups.get(id)
    if (this.#stopped || group === undefined) void source.close()
    else group.restore(source).catch((error: unknown) => this.fatal(toError(error)))
  }

  /**
   * Reports that a snapshot transfer to a peer ended, successfully or not. If the peer still needs a snapshot after a
   * delay, which grows with each attempt, one is sent again.
   */
  snapshotEnded(id: RaftGroupId, peer: NodeId): void {
    const group = this.#groups.get(id)
    if (group === undefined) return
    const retries = Math.max(0, (group.progress(peer)?.snapshotAttempts ?? 0) - 1)
    const ticksLeft = Math.min(SNAPSHOT_RETRY_TICKS * 2 ** retries, SNAPSHOT_RETRY_TICKS_MAX)
    this.#snapshotRetries.push({ group, peer, ticksLeft })
    this.#ticker?.speedUp()
  }

  /**
   * Truncates the start of a group's log up to `index`. The state machine must have durably stored its state up to that
   * index.
   */
  compact(group: RaftGroup, index: LogIndex): void {
    if (!this.#stopped && index > group.log.compactedIndex) this.#options.store.compact(group.id, index)
  }

  /** Advances the timers of all groups that are not quiesced by one tick. Called every `tickMs` after `start`. */
  tick(): void {
    this.#tick(0)
  }

  /** @param skippedTicks how many ticks passed before this one while every group was quiesced */
  #tick(skippedTicks: number): void {
    if (this.#stopped) return
    try {
      this.#reportDownPeers()
      for (const group of this.#awake) {
        group.tick()
        if (group.isQuiesced) this.#awake.delete(group)
      }
      this.#forgetPeers()
      for (let i = 0; i <= skippedTicks; i++) {
        this.#watch.tick()
        this.#rollbacks?.tick()
      }
      this.#wakeSome()
      this.#retrySnapshots()
      if (!this.#isStalled) for (let i = 0; i <= skippedTicks; i++) this.#options.snapshots?.tick()
      this.#ticksToBeat += 1 + skippedTicks
      if (this.#ticksToBeat < this.#timings.heartbeatTicks && this.#ticker?.isSlow !== true) return
      this.#ticksToBeat = 0
      if (this.#isIdle) this.#ticker?.slowDown()
      else this.#ticker?.speedUp()
      for (const peer of this.#watch.peers()) this.#outbox.beat(peer)
      this.#respondToUnknownPeers()
      if (!this.#scheduled) this.#options.transport.flush?.()
    } catch (error) {
      this.fatal(toError(error))
    }
  }

  // The methods below are internal: only the groups call them.

  markDirty(group: RaftGroup): void {
    if (group.isClosed || this.#held.has(group.id)) return
    this.#dirty.add(group)
    this.#awake.add(group)
    this.#ticker?.speedUp()
    this.#schedule()
  }

  membersChanged(group: RaftGroup): void {
    this.#watch.add(this.#othersIn(group))
    this.#peersMayLeave = true
  }

  sendSnapshot(group: RaftGroup, peer: NodeId): void {
    const carrier = this.#options.snapshots
    if (carrier === undefined || group.machine.openSnapshot === undefined) return
    const { term } = group.state
    group.machine.openSnapshot().then(
      (source) => {
        if (group.isLeader && group.state.term === term)
          carrier.offer({ group: group.id, uuid: group.log.uuid, peer, term }, source)
        else void source.close()
      },
      (error: unknown) => {
        this.#options.onSnapshotFailed?.(group.id, peer, toError(error))
        this.snapshotEnded(group.id, peer)
      },
    )
  }

  recovered(group: RaftGroup): void {
    this.#options.onRecovered?.(group.id)
  }

  /**
   * Makes every group recover, because they share the log store that went back. The node stays silent until that is
   * durable, and then continues in an epoch that its peers have not seen.
   */
  rolledBack(evidence: string, seenEpoch = 0): void {
    if (this.#outbox.isMuted) return
    for (const group of this.#groups.values()) group.recover()
    const { rollbacks } = this.#options
    const epoch = nextGeneration(Math.max(this.#outbox.epoch, seenEpoch))
    this.#outbox.mute()
    if (rollbacks === undefined) {
      this.#outbox.resume(this.#outbox.epoch)
      return
    }
    rollbacks.onDetected({ evidence, epoch }).then(
      () => {
        this.#rollbacks?.enterEpoch(epoch)
        this.#outbox.resume(epoch)
      },
      (error: unknown) => this.fatal(toError(error)),
    )
  }

  fatal(error: Error): void {
    this.#options.onFatal(error)
  }

  /**
   * True while this node must appear dead. Omitting only the periodic heartbeats is not enough: reads and proposals
   * also send messages that postpone elections, and any frame keeps the quiesced groups that this node leads asleep.
   */
  get #isStalled(): boolean {
    const { store, isStallShared } = this.#options
    return store.stalledMs > this.#timings.diskStallMs && isStallShared?.() !== true
  }

  /** True if no timer can expire before the next heartbeat, even if that is late. */
  get #isIdle(): boolean {
    const waitingCount = this.#awake.size + this.#toWake.size + this.#snapshotRetries.length
    return waitingCount === 0 && this.#watch.staysUpFor(this.#timings.heartbeatTicks + 1)
  }

  /** Resets the log to the state machine's snapshot if the log ends before the snapshot or conflicts with it. */
  #followSnapshot(log: GroupStorage, snapshot: SnapshotMeta): void {
    const { index, term } = snapshot
    if (index === 0 || log.compactedIndex > index || log.term(index) === term) return
    const { hardState } = log
    const isLater = term > hardState.term
    this.#options.store.append(
      [
        {
          group: log.id,
          hardState: {
            term: Math.max(term, hardState.term),
            vote: isLater ? 0 : hardState.vote,
            commit: Math.max(index, hardState.commit),
          },
          snapshot,
        },
      ],
      () => undefined,
    )
    this.#holdUntilDurable(log.id)
  }

  /**
   * Stops a group from writing, sending or applying anything until all submitted log writes are durable. A newly opened
   * group assumes that its whole log is durable, which is not true while earlier writes to that log are in flight.
   */
  #holdUntilDurable(id: RaftGroupId): void {
    this.#held.set(id, (this.#held.get(id) ?? 0) + 1)
    this.#options.store.append([], () => {
      const left = this.#held.get(id)! - 1
      if (left > 0) {
        this.#held.set(id, left)
        return
      }
      this.#held.delete(id)
      const group = this.#groups.get(id)
      if (group !== undefined && !this.#stopped) this.markDirty(group)
    })
  }

  /** Scans every group, so it runs once per tick instead of once per membership change. */
  #forgetPeers(): void {
    if (!this.#peersMayLeave) return
    this.#peersMayLeave = false
    const members = new Set<NodeId>()
    for (const group of this.#groups.values())
      for (const id of membersOf(group.configuration)) members.add(id)
    this.#watch.retain(members)
  }

  #othersIn(group: RaftGroup): readonly NodeId[] {
    return membersOf(group.configuration).filter((id) => id !== this.#options.nodeId)
  }

  #onPeerDown(peer: NodeId): void {
    this.#ticker?.speedUp()
    this.#options.snapshots?.peerDown(peer)
    for (const group of this.#groups.values()) {
      if (group.isQuiesced && group.state.leader === peer) this.#toWake.set(group, peer)
      else group.unreachable(peer)
    }
  }

  /**
   * A leader that was elected, or gained a member, after that peer went down has missed `#onPeerDown`. It would wait for
   * the peer to catch up, and never quiesce.
   */
  #reportDownPeers(): void {
    for (const peer of this.#watch.downPeers())
      for (const group of this.#awake) if (group.progress(peer)?.isLost === false) group.unreachable(peer)
  }

  /** Makes the leaders that had lost the peer bring it up to date. */
  #onPeerUp(peer: NodeId): void {
    for (const group of this.#groups.values()) {
      if (group.progress(peer)?.isLost !== true) continue
      if (group.isQuiesced) this.#toWake.set(group, peer)
      else group.reachable(peer)
    }
  }

  #wakeSome(): void {
    let count = 0
    for (const [group, peer] of this.#toWake) {
      if (++count > WAKES_PER_TICK) return
      this.#toWake.delete(group)
      if (group.isLeader) group.reachable(peer)
      else group.unreachable(peer)
      group.wake()
    }
  }

  #hear(from: NodeId): void {
    if (!this.#watch.heard(from, this.#ticker?.skippedTicks)) this.#unknownPeers.add(from)
  }

  /** This node may be waiting to join a group whose leader has quiesced, and must learn that this node is up. */
  #respondToUnknownPeers(): void {
    if (this.#unknownPeers.size === 0) return
    const waits = [...this.#groups.values()].some(({ configuration }) => configuration.voters.length === 0)
    if (waits) for (const peer of this.#unknownPeers) this.#outbox.beat(peer)
    this.#unknownPeers.clear()
  }

  #retrySnapshots(): void {
    for (let i = this.#snapshotRetries.length - 1; i >= 0; i--) {
      const retry = this.#snapshotRetries[i]!
      if (--retry.ticksLeft > 0) continue
      this.#snapshotRetries.splice(i, 1)
      retry.group.snapshotFailed(retry.peer)
    }
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopped) return
    this.#scheduled = true
    this.#scheduler.soon(this.#turn)
  }

  readonly #turn = (): void => {
    this.#scheduled = false
    if (this.#stopped) return
    try {
      const dirty = this.#dirty
      this.#dirty = new Set()
      const writes: LogWrite[] = []
      const completions: Completion[] = []
      for (const group of dirty) group.collect(writes, completions)
      if (completions.length > 0) {
        this.#writesInFlight++
        this.#options.store.append(writes, () => this.#persisted(completions))
      } else if (writes.length > 0) this.#options.store.append(writes)
      for (const group of dirty) group.carryOut()
      this.#flush()
    } catch (error) {
      this.fatal(toError(error))
    }
  }

  #flush(): void {
    if (this.#outbox.flush()) this.#schedule()
    this.#options.transport.flush?.()
  }

  #persisted(completions: readonly Completion[]): void {
    if (this.#stopped) return
    try {
      // The responses wait for a turn only if other messages may share their frames.
      const mayShare = --this.#writesInFlight > 0 || this.#scheduled
      for (const completion of completions) completion.group.persisted(completion)
      if (this.#outbox.isEmpty || this.isStopped) return
      if (mayShare) this.#schedule()
      else this.#flush()
    } catch (error) {
      this.fatal(toError(error))
    }
  }
}
