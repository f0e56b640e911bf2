import {
  type Clock,
  Closers,
  invariant,
  type Random,
  secureRandomBytes,
  systemClock,
  systemRandom,
  toError,
} from '@sluice/foundation'
import type { NodeId, RaftGroupId } from '../core/types.js'
import type { RaftTimings } from '../host/host-options.js'
import { RaftHost } from '../host/raft-host.js'
import { SnapshotExchange } from '../snapshot/snapshot-exchange.js'
import { groupUuidOf } from './data-directory.js'
import { IdentityError } from './errors.js'
import { type GroupOptions, HostedGroup } from './hosted-group.js'
import { type NodeAddress, parseNodeAddress } from './node-address.js'
import type { NodeEvent } from './node-event.js'
import { clusterIdOf } from './node-identity.js'
import { type NamesGiven, namesOf, type NodeNames } from './node-names.js'
import { decodeNodeRequest, NodeRequestKind } from './node-request.js'
import { type NodeStorage, openNodeStorage } from './node-storage.js'
import type { NodeTransport, NodeTransportHandlers, OpenNodeTransport } from './node-transport.js'
import { Participation } from './participation.js'
import type { SyncObjectConfig } from './sync-object-config.js'
import { openTcpNodeTransport } from './tcp-node-transport.js'
import { DurableGroupSnapshots } from './durable-group-snapshots.js'
import { TickScheduler } from './tick-scheduler.js'

export interface RaftNodeOptions extends NamesGiven {
  /** The node's settings, as returned by `validateConfig`. */
  readonly config: SyncObjectConfig
  readonly onEvent?: (event: NodeEvent) => void
  /**
   * Called on an unrecoverable error. The node then rejects all operations, and the process should exit. Without this
   * handler, the error is thrown as an uncaught exception, which terminates the process.
   */
  readonly onFatal?: (error: Error) => void
  readonly clock?: Clock
  readonly random?: Random
  /** Creates a custom network transport, to use instead of the default TCP transport. */
  readonly openTransport?: OpenNodeTransport
}

/**
 * A Raft node: a data directory, connections to the other nodes, and replicas of one or more Raft groups. Call `open`
 * to read the data directory, then `openGroup` for each group, then `start` to connect.
 */
export class RaftNode {
  readonly names: NodeNames
  readonly config: SyncObjectConfig
  readonly transport: NodeTransport
  readonly host: RaftHost
  readonly #options: RaftNodeOptions
  readonly #storage: NodeStorage
  readonly #closers: Closers
  readonly #clock: Clock
  readonly #scheduler: TickScheduler
  readonly #exchange: SnapshotExchange
  readonly #instance = secureRandomBytes(6).readUIntLE(0, 6)
  readonly #groups = new Map<RaftGroupId, HostedGroup>()
  readonly #ending = new AbortController()
  readonly #startedAt: number
  readonly #afterTick: (() => void)[] = []
  readonly #participation: Participation
  /** Rejects when the node stops retrying to bind its address. */
  readonly #bound: PromiseWithResolvers<undefined> = Promise.withResolvers<undefined>()
  readonly #started: Promise<unknown>
  #bindError: Error | undefined
  #takesPart = false
  #failure: Error | undefined

  /**
   * Opens a node on its data directory, and creates the directory if necessary.
   * @throws InvalidConfigError, InvalidAddressError, AddressCollisionError, IdentityError, WalError
   */
  static async open(options: RaftNodeOptions): Promise<RaftNode> {
    const names = namesOf(options)
    const { config } = options
    const closers = new Closers()
    // The components opened here may report a failure before the node exists.
    const late: { node?: RaftNode } = {}
    const onEvent = (event: NodeEvent): void => options.onEvent?.(event)
    try {
      const storage = await openNodeStorage({
        dataDirectory: config.dataDirectory,
        owner: {
          clusterId: clusterIdOf(config.clusterName),
          address: names.name,
          members: names.members.map(({ text }) => text),
        },
        closers,
        onFatal: (error) => late.node?.fail(error),
        onEvent,
      })
      const open = options.openTransport ?? openTcpNodeTransport
      const transport = open({
        config,
        names,
        identity: storage.identity,
        peers: storage.peers,
        random: options.random ?? systemRandom(),
        handlers: handlersOf(late),
        onEvent,
      })
      closers.add('transport', () => transport.close())
      late.node = new RaftNode(options, { names, storage, transport, closers })
      return late.node
    } catch (error) {
      await closers.closeAll()
      throw error
    }
  }

  private constructor(
    options: RaftNodeOptions,
    parts: {
      readonly names: NodeNames
      readonly storage: NodeStorage
      readonly transport: NodeTransport
      readonly closers: Closers
    },
  ) {
    const { names, storage, transport, closers } = parts
    const { config, clock = systemClock, random = systemRandom() } = options
    this.names = names
    this.config = config
    this.transport = transport
    this.#options = options
    this.#storage = storage
    this.#closers = closers
    this.#clock = clock
    this.#startedAt = clock.monotonic()
    this.#participation = new Participation({
      storage,
      names,
      transport,
      clock,
      groups: () => [...this.#groups.values()],
      reportAfterMs: config.electionMaxMs,
      takePart: () => this.#takePart(),
      onEvent: (event) => options.onEvent?.(event),
      failed: (error) => this.fail(error),
    })
    this.#started = Promise.all([this.#bound.promise, this.#participation.whole])
    // Avoid an unhandled rejection. The failure is also reported as an event.
    this.#started.catch(() => undefined)
    this.#scheduler = new TickScheduler(config.autoTick)
    this.#exchange = this.#makeExchange(random)
    closers.add('snapshot exchange', () => this.#exchange.close())
    this.host = new RaftHost({
      nodeId: names.id,
      epoch: storage.identity.bootEpoch,
      store: storage.store,
      transport,
      random,
      timings: timingsOf(config),
      scheduler: this.#scheduler,
      snapshots: this.#exchange,
      rollbacks: {
        uuid: storage.identity.uuid,
        position: storage.position,
        marks: storage.marks,
        onDetected: (rollback) => this.#participation.rolledBack(rollback),
      },
      onRecovered: () => void this.#participation.groupRecovered(),
      onSnapshotFailed: (group, _peer, error) => options.onEvent?.({ kind: 'snapshot-failed', group, error }),
      onFatal: (error) => this.fail(error),
    })
  }

  /**
   * True if this node started without data or was rolled back, and has not completed bootstrap or recovery, so it cannot be the leader and
   * withholds its vote.
   */
  get mayHaveLost(): boolean {
    return this.#participation.mayHaveLost
  }

  /** Addresses of the members that must respond before this node, which has no data, can take part in its groups. */
  get waitsFor(): readonly string[] {
    return this.#participation.waitsFor
  }

  group(id: RaftGroupId): HostedGroup | undefined {
    return this.#groups.get(id)
  }

  /** Opens a group from its stored snapshot and log. Must be called before `start`. */
  async openGroup(options: GroupOptions): Promise<HostedGroup> {
    const { identity } = this.#storage
    invariant(!this.#groups.has(options.id), `Raft group ${options.id} is already open`)
    const uuid = groupUuidOf(identity.clusterId, options.id)
    const onStateChanged: GroupOptions['onStateChanged'] = (state, before) => {
      this.#exchange.termChanged(options.id, state.term)
      options.onStateChanged?.(state, before)
    }
    const group = await HostedGroup.open(
      { ...options, onStateChanged },
      {
        nodeId: this.names.id,
        names: this.names,
        host: this.host,
        transport: this.transport,
        config: this.config,
        clock: this.#clock,
        store: new DurableGroupSnapshots(this.#storage.snapshots, options.id, uuid),
        instance: this.#instance,
        uuid,
        firstMembers: identity.members.map(parseNodeAddress),
        isRecovering: this.mayHaveLost,
        started: this.#started,
        noLeaderReason: () => this.#participation.missingReason,
        uptimeMs: () => this.#clock.monotonic() - this.#startedAt,
        failed: (error) => this.fail(error),
        snapshotFailed: (error) =>
          this.#options.onEvent?.({ kind: 'snapshot-failed', group: options.id, error }),
        membersChanged: () => this.#setPeers(),
        membersSettled: () => this.#retainPeers(),
      },
    )
    this.#groups.set(options.id, group)
    return group
  }

  /**
   * Starts the node's timers, listens on its address and connects to its peers. Resolves once the address is bound, or
   * rejects with a BindError.
   */
  async start(): Promise<void> {
    invariant(!this.#isEnding(), 'a destroyed node cannot be started')
    this.#setPeers()
    this.#participation.start()
    const stopTicks = this.#scheduler.every(this.config.tickMs, () => this.#tick())
    this.#closers.add('ticks', stopTicks)
    for (const group of this.#groups.values()) group.start()
    this.#retainPeers()
    try {
      await this.transport.start(this.#ending.signal)
      this.#bindError = undefined
      this.#bound.resolve(undefined)
    } catch (error) {
      if (!this.#isEnding()) {
        this.#bindError = undefined
        this.notBound(toError(error))
      }
      this.#bound.reject(toError(error))
      throw error
    }
  }

  /** Records a temporary or final failure to listen on the node's address. */
  notBound(error: Error): void {
    if (this.#bindError === undefined) this.#options.onEvent?.({ kind: 'not-bound', error })
    this.#bindError = error
  }

  /**
   * Handles a peer's report that this node's data directory is outdated: the peer has seen a newer directory under the
   * same node id. Stops this node with an IdentityError, unless it started without data and has not finished bootstrap
   * or recovery, or is an observer.
   */
  replaced(by: string): void {
    // Peers that run an older version also reject a recovering node. It keeps waiting for them instead of failing.
    if (!this.mayHaveLost && this.names.address !== undefined)
      this.fail(
        new IdentityError(
          `${by} reports that this node's data directory has been replaced by a newer one: ` +
            'start the node with the newer directory, or with an empty one',
        ),
      )
  }

  /** The reason why this node is not ready, or `undefined` if it knows of no local problem. */
  get notReadyReason(): string | undefined {
    return this.#bindError?.message ?? this.#participation.missingReason
  }

  /** Registers a callback that runs at the end of each tick (every `tickMs`). */
  onTick(run: () => void): void {
    this.#afterTick.push(run)
  }

  /** Advances the node's Raft timers by one tick manually, for use when `autoTick` is off. */
  tick(): void {
    this.#scheduler.tick()
  }

  /** Shuts the node down: rejects pending operations, and closes storage and connections. Idempotent. */
  async destroy(): Promise<void> {
    this.#ending.abort()
    for (const group of this.#groups.values()) await group.close()
    this.host.stop()
    await this.#closers.closeAll()
  }

  /** Handles an encoded request from another node, and returns the encoded response. */
  async answer(from: NodeId, payload: Uint8Array): Promise<Uint8Array> {
    const request = decodeNodeRequest(payload)
    if (request.kind === NodeRequestKind.BOOTSTRAP) return this.#participation.respond(from, request.body)
    const group = this.#groups.get(request.group)
    if (group === undefined) throw new Error(`Raft group ${request.group} is not open on this node`)
    return group.answer(from, request)
  }

  /**
   * Handles a frame of Raft messages from another node. Frames are dropped until this node knows whether its groups are
   * new or already exist. Raft tolerates the loss.
   */
  receive(from: NodeId, frame: Uint8Array): void {
    if (this.#takesPart) this.host.receive(from, frame)
  }

  /** Handles an operator's admin request, which always applies to the first group that was opened on this node. */
  async answerOperator(payload: Uint8Array): Promise<Uint8Array> {
    const [group] = this.#groups.values()
    if (group === undefined) throw new Error('no Raft group is open on this node')
    return group.operators.respondToOperator(payload)
  }

  /** Stops the node immediately after a fatal error. The latest log writes may not be durable. */
  fail(error: Error): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.host.stop()
    for (const group of this.#groups.values()) void group.close()
    this.#options.onEvent?.({ kind: 'failed', error })
    const { onFatal } = this.#options
    if (onFatal !== undefined) onFatal(error)
    else
      systemClock.setImmediate(() => {
        throw error
      })
  }

  #takePart(): void {
    if (this.#isEnding()) return
    this.#takesPart = true
    this.host.start()
  }

  #isEnding(): boolean {
    return this.#ending.signal.aborted
  }

  /** Forgets the UUIDs of former members, so that they can be added again with a new disk. */
  #retainPeers(): void {
    const groups = [...this.#groups.values()]
    if (!groups.every((group) => group.knowsItself)) return
    const members = new Set(groups.flatMap((group) => group.node.members))
    this.#storage.peers.retain(members).catch((error: unknown) => this.fail(toError(error)))
  }

  #makeExchange(random: Random): SnapshotExchange {
    const { config, transport } = this
    const failed = (group: RaftGroupId, error: Error): void =>
      this.#options.onEvent?.({ kind: 'snapshot-failed', group, error })
    return new SnapshotExchange({
      store: this.#storage.snapshots,
      random,
      limits: { sender: { chunkBytes: config.snapshotChunkBytesMax } },
      send: (peer, frame) => transport.send(peer, frame, 'bulk'),
      uuidOf: (group) => this.#groups.get(group)?.node.group.log.uuid,
      onReceived: (group, _from, _term, _meta, source) => this.host.snapshotReceived(group, source),
      onSent: (group, peer) => this.host.snapshotEnded(group, peer),
      onFailed: (group, peer, error) => {
        failed(group, error)
        this.host.snapshotEnded(group, peer)
      },
      onReceiveFailed: (group, _from, error) => failed(group, error),
      onFatal: (error) => this.fail(error),
    })
  }

  #tick(): void {
    this.#participation.tick()
    for (const group of this.#groups.values()) group.tick()
    for (const run of this.#afterTick) run()
  }

  /**
   * Connects to the members of all groups. Until every group lists this node as a member, it also connects to the nodes
   * given at startup.
   */
  #setPeers(): void {
    const peers = new Map<NodeId, NodeAddress | undefined>()
    for (const group of this.#groups.values()) {
      if (!group.knowsItself) for (const contact of this.names.contacts) peers.set(contact.id, contact)
      for (const [id, address] of group.node.membership.members()) peers.set(id, address)
    }
    peers.delete(this.names.id)
    this.transport.setPeers(peers)
  }
}

function timingsOf(config: SyncObjectConfig): Partial<RaftTimings> {
  const { tickMs, electionMinMs, heartbeatMs } = config
  return {
    tickMs,
    electionTicks: Math.ceil(electionMinMs / tickMs),
    heartbeatTicks: Math.max(1, Math.floor(heartbeatMs / tickMs)),
    quiesceTicks: 0,
  }
}

/** The transport is constructed before its node, so the handlers look the node up when they are called. */
function handlersOf(late: { readonly node?: RaftNode }): NodeTransportHandlers {
  const node = (): RaftNode => {
    invariant(late.node !== undefined, 'the transport must not deliver events before the node exists')
    return late.node
  }
  return {
    frame: (from, frame) => node().receive(from, frame),
    peerUp: () => undefined,
    peerReplaced: (peer) => node().host.peerReplaced(peer),
    notBound: (error) => node().notBound(error),
    replaced: (by) => node().replaced(by),
    peerDown: (peer) => node().host.peerDown(peer),
    request: (from, payload) => node().answer(from, payload),
    admin: (payload) => node().answerOperator(payload),
  }
}
