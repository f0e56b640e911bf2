import { invariant, type Random, toError } from '@sluice/foundation'
import type { NodeId, RaftGroupId } from '../core/types.js'
import { decodeFrame, incarnationOf, RaftDecodeError } from '../host/codec.js'
import { nextGeneration, STAMP_GROUP } from '../host/node-mark.js'
import { RaftHost } from '../host/raft-host.js'
import type { Rollback } from '../host/rollback-watch.js'
import type { SnapshotSource } from '../host/state-machine.js'
import type { GroupIncarnation } from './group-incarnation.js'
import { InvariantBroken } from './invariants/invariant-check.js'
import { SimCarrier } from './sim-carrier.js'
import { SimIdentity } from './sim-identity.js'
import { emptyMachineDisk, type MachineDisk, SimMachine } from './sim-machine.js'
import { SimReplica } from './sim-replica.js'
import { SimStore, sameBytes, type StoreImage } from './sim-store.js'
import type { Dependencies } from './dependencies.js'

export const TICK_MS = 10
export const ELECTION_TICKS = 10
/** A leader whose disk stalls for longer than this many milliseconds loses its leadership. */
const DISK_STALL_MS = 250
const WINDOW_BYTES_MIN = 500

interface Waiting {
  readonly run: (host: RaftHost) => void
  readonly dropped?: () => void
  readonly endsTurn?: boolean
}

/** A copy of a node's durable state. */
interface NodeImage {
  readonly identity: SimIdentity
  readonly store: StoreImage
  readonly machineDisks: ReadonlyMap<number, MachineDisk>
}

/** One simulated machine: a disk, and the processes that run on it in succession. */
export class SimNode {
  readonly id: NodeId
  readonly store: SimStore
  /** True if the node is permanently gone. Its last disk state is kept for the invariants. */
  isDestroyed = false
  hasLost = false
  identity: SimIdentity
  readonly #around: Dependencies
  readonly #random: Random
  #machineDisks = new Map<number, MachineDisk>()
  #host: RaftHost | undefined
  #replicas = new Map<RaftGroupId, SimReplica>()
  /** Replicas that were closed, but may still send their last messages when the node next processes its output. */
  readonly #closedReplicas = new Map<RaftGroupId, SimReplica>()
  /** Incremented each time the process starts or ends, so that events scheduled by an earlier process are dropped. */
  #processes = 0
  #openings = 0
  #turnScheduled = false
  #pausedUntilMs = 0
  #ticksFirst = false
  /** Groups that were closed with writes in flight. If one is reopened, its output waits until they are durable. */
  #held = new Set<RaftGroupId>()
  /** Groups that are restoring a snapshot from another node. */
  #taking = new Set<GroupIncarnation>()
  #missedTick: Waiting['run'] | undefined
  #backlog: Waiting[] = []
  #ticks = 0
  #heardAtTick = new Map<NodeId, number>()
  /** Frames that may still be sent before a scheduled crash. */
  #sendsLeft: number | undefined
  /** The tags of the groups whose lost logs have not been recovered. */
  readonly #recovering = new Set<number>()
  #dies: (() => void) | undefined
  /** True if the node's last data loss was a rollback. */
  #isRolledBack = false
  /** Set from a rollback until the node has recorded it. */
  #unnoticed: NodeImage | undefined
  /** True once this process has detected a rollback. */
  #hasDetected = false

  constructor(id: NodeId, around: Dependencies, streams: { readonly disk: Random; readonly node: Random }) {
    this.id = id
    this.identity = new SimIdentity(id)
    this.#around = around
    this.#random = streams.node
    this.store = new SimStore({
      random: streams.disk,
      times: () => around.diskTimes(),
      now: () => around.now(),
      later: (delayMs, run) => around.later(delayMs, run),
      tell: (run) => this.enter(run),
      cachedEntries: around.conditions.cachedEntries,
      missed: around.promisesMoved,
      slowRead: (value) => {
        around.counts.slowReads++
        return this.#slow(value, around.diskTimes().syncMs)
      },
      sabotage: around.sabotage,
    })
  }

  get isUp(): boolean {
    return this.#host !== undefined
  }

  replica(id: RaftGroupId): SimReplica | undefined {
    return this.#replicas.get(id)
  }

  start(): void {
    invariant(!this.isUp && !this.isDestroyed, 'only a node that is down can start')
    const { conditions, groups } = this.#around
    // Otherwise its own writes and restarts could overtake its peers' marks, and make the rollback undetectable.
    if (this.#unnoticed !== undefined) this.#restore(this.#unnoticed)
    this.identity.epoch++
    this.#processes++
    this.#ticks = 0
    this.#heardAtTick = new Map()
    const host = this.#newHost()
    this.#host = host
    for (const incarnation of groups()) this.#open(host, incarnation)
    host.start()
    this.#after(false)
    invariant(
      conditions.heartbeatTicks < ELECTION_TICKS,
      'heartbeatTicks must be less than the election timeout',
    )
  }

  /** @param kept the fraction of unsynced writes that survives, from 0 to 1 */
  crash(kept: number): void {
    if (!this.isUp) return
    this.#host = undefined
    this.#end()
    this.store.crash(kept)
  }

  /** Shuts the process down cleanly, with all its writes durable. */
  stop(): void {
    this.#host?.stop()
    this.crash(1)
  }

  /** Crashes the process, and erases its logs. With `keepsMachine`, the state machines' durable state survives. */
  loseLog(keepsMachine: boolean): void {
    this.#lose()
    this.#isRolledBack = false
    this.identity.epoch = nextGeneration(this.identity.epoch)
    if (!keepsMachine) this.#machineDisks.clear()
  }

  /** Returns `undefined` while the node is recovering. */
  image(): NodeImage | undefined {
    if (this.#unnoticed !== undefined || this.#recovering.size > 0) return undefined
    return {
      identity: this.identity.copy(),
      store: this.store.image(),
      machineDisks: copyOf(this.#machineDisks),
    }
  }

  /** Crashes the process, and reverts the disk without telling the node. */
  rollBack(image: NodeImage): void {
    this.#lose()
    this.#isRolledBack = true
    this.#unnoticed = image
    this.#restore(image)
  }

  isRecovering({ tag }: GroupIncarnation): boolean {
    return this.#unnoticed !== undefined || this.#recovering.has(tag)
  }

  destroy(): void {
    this.crash(0)
    this.isDestroyed = true
  }

  /** Pauses the process for `durationMs`. Its events are queued, and run afterwards. */
  pause(durationMs: number, ticksFirst: boolean): void {
    const { now, later } = this.#around
    if (!this.isUp || this.#isPaused) return
    this.#pausedUntilMs = now() + durationMs
    this.#ticksFirst = ticksFirst
    const processes = this.#processes
    later(durationMs, () => {
      if (processes === this.#processes) this.resume()
    })
  }

  heal(): void {
    this.#sendsLeft = undefined
    this.#dies = undefined
    this.store.unstall()
    this.resume()
    if (!this.isUp) this.start()
  }

  resume(): void {
    this.#pausedUntilMs = 0
    const tick = this.#missedTick
    this.#missedTick = undefined
    const waiting = this.#backlog
    this.#backlog = []
    // The event loop coalesces all missed ticks into one.
    const late: Waiting[] = tick === undefined ? [] : [{ run: tick }]
    for (const event of this.#ticksFirst ? [...late, ...waiting] : [...waiting, ...late])
      this.#later(0, event)
  }

  /** Crashes the process when it tries to send more than `sends` further frames. */
  dieInTurn(sends: number, dies: () => void): void {
    if (!this.isUp || this.#sendsLeft !== undefined) return
    this.#sendsLeft = sends
    this.#dies = dies
  }

  /**
   * Runs one call into the process, and then checks the invariants. The call is deferred if the process is paused, and
   * dropped if it is down.
   * @param how.endsTurn true if the call ends by processing all output, so that none is pending afterwards
   */
  enter(run: Waiting['run'], how: Omit<Waiting, 'run'> = {}): void {
    const host = this.#host
    if (host === undefined) {
      how.dropped?.()
      return
    }
    if (this.#isPaused) {
      this.#backlog.push({ run, ...how })
      return
    }
    run(host)
    // Report a host failure first, because the state that it left behind would look like an invariant violation.
    this.#around.throwFailure()
    this.#after(how.endsTurn === true)
  }

  receive(from: NodeId, frame: Uint8Array): void {
    this.enter((host) => {
      this.#heardAtTick.set(from, this.#ticks)
      host.receive(from, frame)
    })
  }

  /** Decodes a corrupt frame. The decoder may reject it with a RaftDecodeError, but must not fail in any other way. */
  receiveDamaged(from: NodeId, frame: Uint8Array): void {
    try {
      decodeFrame(frame, { from, to: this.id })
    } catch (error) {
      if (!(error instanceof RaftDecodeError))
        throw new InvariantBroken(`corrupt frames are rejected cleanly: ${toError(error).stack ?? ''}`)
    }
  }

  receiveSnapshot(incarnation: GroupIncarnation, source: SnapshotSource): void {
    this.enter((host) => {
      if (this.#replicas.get(incarnation.id)?.incarnation !== incarnation) return
      // Like a real carrier, deliver one snapshot per group at a time.
      if (this.#taking.has(incarnation)) return
      this.#taking.add(incarnation)
      this.#around.promisesMoved()
      host.snapshotReceived(incarnation.id, {
        meta: source.meta,
        sizeBytes: source.sizeBytes,
        read: (offset, lengthMax) => source.read(offset, lengthMax),
        close: () => {
          this.#taking.delete(incarnation)
          return source.close()
        },
      })
    })
  }

  /** Opens the group on this node, replacing any earlier group with the same id. */
  openGroup(incarnation: GroupIncarnation): void {
    this.enter((host) => {
      if (this.#replicas.get(incarnation.id)?.incarnation !== incarnation) this.#open(host, incarnation)
    })
  }

  closeGroup(id: RaftGroupId): void {
    this.enter((host) => {
      const replica = this.#replicas.get(id)
      if (replica === undefined) return
      const { isWriting } = replica.group
      host.closeGroup(id)
      this.#closed(replica, isWriting)
    })
  }

  /** Makes the state machine's state durable. */
  checkpoint(id: RaftGroupId): void {
    this.enter(() => this.#replicas.get(id)?.machine.checkpoint())
  }

  /**
   * Keeps `keep` entries before the last durably applied one. In a run without snapshots, `keep` is ignored, and every
   * entry that another member needs is kept.
   */
  compact(id: RaftGroupId, keep: number): void {
    this.enter((host) => {
      const replica = this.#replicas.get(id)
      if (replica === undefined) return
      const { group, machine } = replica
      const durable = Math.min(machine.durableIndex, group.applied)
      const limit = this.#around.conditions.snapshots ? durable - keep : group.compactionLimit()
      if (Math.min(durable, limit) <= group.log.compactedIndex) return
      this.#around.counts.compactions++
      host.compact(group, Math.min(durable, limit))
    })
  }

  get #isPaused(): boolean {
    return this.#pausedUntilMs > 0
  }

  #lose(): void {
    this.crash(0)
    // A group needs no recovery if the node had no durable state for it.
    for (const { id, uuid, tag } of this.#around.groups())
      if (this.store.durable(id, uuid) !== undefined) this.#recovering.add(tag)
    this.store.lose()
    this.hasLost = true
  }

  #restore({ identity, store, machineDisks }: NodeImage): void {
    this.identity = identity.copy()
    this.store.restore(store)
    this.#machineDisks = copyOf(machineDisks)
  }

  async #noteRollback({ evidence, epoch }: Rollback): Promise<void> {
    const { failed, diskTimes } = this.#around
    if (!this.#isRolledBack)
      failed(new InvariantBroken(`only a real rollback is detected: node ${this.id}: ${evidence}`))
    for (const { group, incarnation } of this.#replicas.values())
      if (group.isRecovering) this.#recovering.add(incarnation.tag)
    this.#hasDetected = true
    await this.#slow(undefined, diskTimes().syncMs)
    this.identity.epoch = epoch
    this.#unnoticed = undefined
  }

  #isStale(id: RaftGroupId): boolean {
    const isKnown = this.#unnoticed === undefined || this.#hasDetected
    return (
      this.#isRolledBack &&
      isKnown &&
      [...this.#around.groups()].some((one) => one.id === id && this.#recovering.has(one.tag))
    )
  }

  #newHost(): RaftHost {
    const { conditions, failed } = this.#around
    const { heartbeatTicks, quiesceTicks, limits, snapshots } = conditions
    /** Each link passes this much per tick, so that appends also queue, and overtake each other as urgent frames. */
    const windowBytes = WINDOW_BYTES_MIN + limits.inflightBytesMax
    const sentBytes = new Map<NodeId, number>()
    const host: RaftHost = new RaftHost({
      nodeId: this.id,
      epoch: this.identity.epoch,
      rollbacks: {
        uuid: this.identity.uuid,
        position: () => this.store.position,
        marks: this.identity,
        onDetected: (rollback) => this.#noteRollback(rollback),
        isStale: (group) => this.#isStale(group),
      },
      onRecovered: (group) => this.#recovered(group),
      store: this.store,
      transport: {
        send: (peer, frame, priority) => {
          if (priority === 'normal') sentBytes.set(peer, (sentBytes.get(peer) ?? 0) + frame.length)
          return this.#send(host, peer, frame)
        },
        windowOf: (peer) => {
          const bytes = sentBytes.get(peer) ?? 0
          return { roomBytes: windowBytes - bytes, isBusy: 2 * bytes > windowBytes }
        },
      },
      random: this.#random,
      timings: {
        tickMs: TICK_MS,
        electionTicks: ELECTION_TICKS,
        heartbeatTicks,
        quiesceTicks,
        diskStallMs: DISK_STALL_MS,
      },
      limits,
      scheduler: {
        soon: (run) => {
          if (host === this.#host) this.#scheduleTurn(run)
        },
        every: (ms, run) =>
          this.#every(ms, () => {
            sentBytes.clear()
            run()
          }),
      },
      ...(snapshots ? { snapshots: this.#newCarrier() } : {}),
      onFatal: failed,
    })
    return host
  }

  #newCarrier(): SimCarrier {
    const { conditions, isCut, promisesMoved, snapshotLost, sendSnapshot } = this.#around
    return new SimCarrier({
      random: this.#random,
      later: (delayMs, run) => this.#later(delayMs, { run }),
      durationMs: conditions.snapshotMs,
      lostPart: snapshotLost,
      isCut: (to) => isCut(this.id, to) || isCut(to, this.id),
      arrive: ({ group, peer }, source) => {
        const replica = this.#replicas.get(group as RaftGroupId)
        if (replica !== undefined) sendSnapshot(peer, replica.incarnation, source)
      },
      ended: ({ group, peer }) => this.#host?.snapshotEnded(group as RaftGroupId, peer),
      promisesMoved,
    })
  }

  #open(host: RaftHost, incarnation: GroupIncarnation): void {
    const { id, uuid, tag, initial } = incarnation
    this.#forgetOther(host, incarnation)
    const isFirst = initial.voters.includes(this.id) || initial.learners.includes(this.id)
    const disk = this.#machineDisks.get(tag) ?? emptyMachineDisk()
    this.#machineDisks.set(tag, disk)
    const { conditions, sabotage, snapshotLost } = this.#around
    const startsFromSnapshot = conditions.snapshots && conditions.restartsFromSnapshot
    const late: { replica?: SimReplica } = {}
    const machine: SimMachine = new SimMachine({
      disk,
      random: this.#random,
      sabotage,
      startsFromSnapshot,
      slow: (value) => this.#slow(value, conditions.snapshotMs),
      snapshotLost: snapshotLost(),
      configurationAt: (index) => late.replica!.group.configurationAt(index),
      compactedIndex: () => late.replica!.group.log.compactedIndex,
      applied: (entry, previous) => late.replica!.entryApplied(entry, previous),
      snapshot: (meta, about) => late.replica!.snapshotTaken(meta, about),
    })
    const isRecovering = this.#recovering.has(tag) && !this.#isRolledBack && sabotage !== 'hides-lost-logs'
    const snapshot = startsFromSnapshot || isRecovering ? disk.snapshot?.meta : disk.restored
    const group = host.openGroup({
      id,
      uuid,
      name: `group ${tag}`,
      voters: isFirst ? initial.voters : [],
      learners: isFirst ? initial.learners : [],
      applied: machine.state.applied,
      keepsCommit: tag % 2 === 0,
      defersCommits: tag % 3 === 0,
      appliesInBulk: tag % 4 !== 2,
      isRecovering,
      ...(snapshot === undefined ? {} : { snapshot }),
      machine: conditions.snapshots ? machine.withSnapshots() : machine,
    })
    const durable = (): ReturnType<SimStore['durable']> => this.store.durable(id, uuid)
    late.replica = new SimReplica({
      node: this.id,
      opening: ++this.#openings,
      incarnation,
      machine,
      group,
      around: this.#around,
      durable,
      silentTicks: (peer) => this.#ticks - (this.#heardAtTick.get(peer) ?? 0),
    })
    this.#replicas.set(id, late.replica)
  }

  #recovered(id: RaftGroupId): void {
    const replica = this.#replicas.get(id)
    if (replica === undefined) return
    this.#recovering.delete(replica.incarnation.tag)
    this.store.recovered(id)
  }

  #forgetOther(host: RaftHost, { id, uuid }: GroupIncarnation): void {
    const log = this.store.group(id)
    if (log === undefined || sameBytes(log.uuid, uuid)) return
    const replica = this.#replicas.get(id)
    const isWriting = replica?.group.isWriting === true
    host.removeGroup(id)
    if (replica !== undefined) this.#closed(replica, isWriting)
  }

  #closed(replica: SimReplica, isWriting: boolean): void {
    const { id } = replica.incarnation
    if (isWriting) {
      this.#held.add(id)
      this.store.append([], () => this.#held.delete(id))
    }
    this.#replicas.delete(id)
    this.#closedReplicas.set(id, replica)
    replica.close()
  }

  #send(host: RaftHost, peer: NodeId, frame: Uint8Array): boolean {
    if (host !== this.#host) return false
    if (this.#sendsLeft !== undefined && --this.#sendsLeft < 0) return false
    const { trace, now, send } = this.#around
    for (const { group, incarnation, message, entries } of decodeFrame(frame, { from: this.id, to: peer })) {
      if (group === STAMP_GROUP) continue
      trace.message(now(), group, message)
      const replica = this.#replicas.get(group) ?? this.#closedReplicas.get(group)
      if (replica === undefined || incarnationOf(replica.incarnation.uuid) !== incarnation) continue
      // A node that does not know of its rollback may contradict itself. Its peers must drop those messages.
      if (this.#unnoticed === undefined) replica.incarnation.checks.sent(replica, message, entries)
    }
    return send(this.id, peer, frame)
  }

  #scheduleTurn(run: () => void): void {
    this.#turnScheduled = true
    const turn = (): void => {
      this.#turnScheduled = false
      run()
    }
    this.#later(this.#random.next() * this.#around.conditions.turnDelayMs, { run: turn, endsTurn: true })
  }

  #every(ms: number, run: () => void): () => void {
    const processes = this.#processes
    let ended = false
    const wait = (): void => {
      const { later, clockRate } = this.#around
      later((ms / clockRate(this.id)) * (0.95 + 0.1 * this.#random.next()), () => {
        if (ended || processes !== this.#processes) return
        this.#tick(run)
        wait()
      })
    }
    wait()
    return () => {
      ended = true
    }
  }

  #tick(run: () => void): void {
    const tick = (): void => {
      this.#ticks++
      run()
      this.#observe(!this.#turnScheduled)
      for (const replica of this.#replicas.values()) replica.incarnation.checks.ticked(replica)
    }
    if (this.#isPaused) this.#missedTick = tick
    else this.enter(tick)
  }

  /** Runs an event after a virtual delay, if the process is still alive then. */
  #later(delayMs: number, event: Waiting): void {
    const processes = this.#processes
    this.#around.later(delayMs, () => {
      if (processes === this.#processes) this.enter(event.run, event)
      else event.dropped?.()
    })
  }

  #slow<T>(value: T, delayMs: number): Promise<T> {
    this.#around.promisesMoved()
    return new Promise((resolve) => {
      const run = (): void => {
        this.#around.promisesMoved()
        resolve(value)
      }
      this.#later(this.#random.next() * delayMs, { run })
    })
  }

  #after(endsTurn: boolean): void {
    const isCurrent = endsTurn || !this.#turnScheduled
    this.#observe(isCurrent)
    if (this.#sendsLeft === undefined || this.#sendsLeft >= 0) return
    const dies = this.#dies
    this.#sendsLeft = undefined
    dies?.()
  }

  #observe(isCurrent: boolean): void {
    for (const [id, replica] of this.#replicas)
      replica.observe(isCurrent && !this.#held.has(id) && !replica.group.hasOutput)
  }

  #end(): void {
    this.#processes++
    for (const replica of this.#replicas.values()) replica.close()
    this.#replicas = new Map()
    this.#closedReplicas.clear()
    this.#turnScheduled = false
    this.#hasDetected = false
    this.#held = new Set()
    this.#taking = new Set()
    this.#pausedUntilMs = 0
    this.#missedTick = undefined
    const dropped = this.#backlog
    this.#backlog = []
    for (const waiting of dropped) waiting.dropped?.()
    this.#sendsLeft = undefined
    this.#dies = undefined
    this.#around.processEnded(this.id)
  }
}

function copyOf(disks: NodeImage['machineDisks']): Map<number, MachineDisk> {
  return new Map(Array.from(disks, ([tag, disk]) => [tag, { ...disk }]))
}
