import { invariant, toError } from '@sluice/foundation'
import { membersOf } from '../core/configuration.js'
import { ConfigurationPool } from '../core/configuration-pool.js'
import { type CoreLimits, limitsOf } from '../core/config.js'
import { RaftCore } from '../core/core.js'
import type { LogIndex, NodeId, RaftGroupId, SnapshotMeta } from '../core/types.js'
import type { GroupStorage, LogWrite } from '../storage/log-store.js'
import { decodeFrame, epochOf, isMessageFrame } from './codec.js'
import { GroupWaker } from './group-waker.js'
import {
  DEFAULT_TIMINGS,
  type GroupSettings,
  type RaftHostOptions,
  type RaftTimings,
} from './host-options.js'
import { generationOf, nextGeneration } from './node-mark.js'
import { Outbox, type RaftTransport } from './outbox.js'
import { PeerWatch } from './peer-watch.js'
import { type Completion, type GroupHost, RaftGroup } from './raft-group.js'
import { RollbackWatch } from './rollback-watch.js'
import { SnapshotOffers } from './snapshot-offers.js'
import type { SnapshotSource } from './state-machine.js'
import { Ticker } from './ticker.js'
import { eventLoop, type TurnScheduler } from './turn-scheduler.js'

const INFLIGHT_MESSAGES_MAX = 64
const INFLIGHT_BYTES_MAX = 8 * 1024 * 1024
const APPEND_BYTES_MAX = 1024 * 1024
const UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024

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
  readonly #offers: SnapshotOffers
  readonly #rollbacks: RollbackWatch | undefined
  readonly #configurations = new ConfigurationPool()
  readonly #groups = new Map<RaftGroupId, RaftGroup>()
  readonly #awake = new Set<RaftGroup>()
  readonly #waker = new GroupWaker(this.#groups, this.#awake)
  /** The number of writes that must become durable before each group may write, send or apply anything. */
  readonly #held = new Map<RaftGroupId, number>()
  /** Peers that sent a frame since the last heartbeat, but are not known members of any group. */
  readonly #unknownPeers = new Set<NodeId>()
  /** The latest epoch seen from each peer. */
  readonly #epochs = new Map<NodeId, number>()
  readonly #timeoutsFor = (peer: NodeId): number => this.#watch.timeoutsFor(peer)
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
    if (options.transport.windowOf !== undefined)
      transport.windowOf = options.transport.windowOf.bind(options.transport)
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
    this.#offers = new SnapshotOffers(options, (group, peer) => this.snapshotEnded(group, peer))
    this.#watch = new PeerWatch({
      silentTicksMax: this.#timings.electionTicks,
      receivingTicks: this.#timings.heartbeatTicks,
      onDown: (peer) => this.#onPeerDown(peer),
      onUp: (peer) => this.#waker.peerUp(peer),
    })
  }

  start(): void {
    invariant(this.#ticker === undefined, 'a RaftHost can be started only once')
    this.#ticker = new Ticker({
      tickMs: this.#timings.tickMs,
      idleTicks: this.#idleTicks,
      scheduler: this.#scheduler,
      tick: (skippedTicks, missedTicks) => this.#tick(skippedTicks, missedTicks),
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
      timeoutsFor: this.#timeoutsFor,
      ...(settings.isRecovering === undefined ? {} : { isRecovering: settings.isRecovering }),
      ...(settings.defersCommits === undefined ? {} : { defersCommits: settings.defersCommits }),
      appliesInBulk: settings.appliesInBulk ?? false,
    })
    const { machine, keepsCommit = false } = settings
    const group = new RaftGroup({ core, log, machine, keepsCommit, host: this, outbox: this.#outbox })
    this.#groups.set(settings.id, group)
    if (this.#options.rollbacks?.isStale?.(settings.id) === true) group.recover()
    this.#watch.add(this.#othersIn(group), this.#ticker?.skippedTicks)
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
    this.#waker.remove(group)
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

  /**
   * Reports that part of a frame has arrived. The peer is alive, and its heartbeats may be waiting behind that frame, so
   * its groups postpone elections.
   */
  receiving(from: NodeId): void {
    this.#watch.receiving(from, this.#ticker?.skippedTicks)
  }

  /** Reports that a window of the transport may have room again. */
  windowOpened(): void {
    if (this.#outbox.mayDequeue) this.#schedule()
  }

  /** Reports that the connection to a peer broke, so in-flight Raft messages may be lost. */
  peerDown(peer: NodeId): void {
    this.#outbox.peerDown(peer)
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
   * @param isRestoring the peer has stored the snapshot and may need long to restore it, so the delay is 100 ticks
   */
  snapshotEnded(id: RaftGroupId, peer: NodeId, { isRestoring = false } = {}): void {
    const group = this.#groups.get(id)
    if (group === undefined) return
    this.#offers.retryLater(group, peer, isRestoring)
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
    this.#tick(0, 0)
  }

  /**
   * @param skippedTicks how many ticks passed before this one while every group was quiesced
   * @param missedTicks how many passed while this process was not running. They never count against a peer.
   */
  #tick(skippedTicks: number, missedTicks: number): void {
    if (this.#stopped) return
    try {
      if (missedTicks > 0) this.#watch.missed(missedTicks)
      this.#waker.reportDown(this.#watch.downPeers())
      for (const group of this.#awake) {
        group.tick(missedTicks)
        if (group.isQuiesced) this.#awake.delete(group)
      }
      this.#forgetPeers()
      for (let i = 0; i <= skippedTicks; i++) {
        this.#watch.tick()
        this.#rollbacks?.tick()
      }
      this.#waker.tick()
      this.#offers.tick()
      this.windowOpened()
      if (!this.#isStalled) for (let i = 0; i <= skippedTicks; i++) this.#options.snapshots?.tick()
      this.#ticksToBeat += 1 + skippedTicks + missedTicks
      if (this.#ticksToBeat < this.#timings.heartbeatTicks && this.#ticker?.isSlow !== true) return
      this.#ticksToBeat = 0
      if (this.#isIdle) this.#ticker?.slowDown()
      else this.#ticker?.speedUp()
      for (const peer of this.#watch.peers()) this.#outbox.beat(peer, this.#ticker?.isSlow)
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

  sentLater(): void {
    this.#schedule()
  }

  membersChanged(group: RaftGroup): void {
    this.#watch.add(this.#othersIn(group), this.#ticker?.skippedTicks)
    this.#peersMayLeave = true
  }

  sendSnapshot(group: RaftGroup, peer: NodeId): void {
    this.#offers.send(group, peer)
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

  /** An idle host sends two keep-alives per election timeout. */
  get #idleTicks(): number {
    return Math.max(this.#timings.heartbeatTicks, Math.floor(this.#timings.electionTicks / 2))
  }

  /** True if no timer can expire before the next keep-alive. */
  get #isIdle(): boolean {
    const isWaiting = this.#awake.size > 0 || this.#waker.hasWaiting || this.#offers.hasRetries
    return !isWaiting && this.#watch.staysUpFor(this.#idleTicks - 1)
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
    this.#waker.peerDown(peer)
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
