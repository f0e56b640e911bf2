import { type ActivityReport, callRpc, RPC, type Rpc } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, endedWithin } from '@sluice/foundation'
import { checkLevel, type MetadataFollower, type MetadataListener } from '@sluice/broker-client'
import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'
import type { BrokerPeers } from '../broker-peers.js'
import type { Decision } from './metadata-admission.js'
import type { ActivityGatherer } from './activity-gatherer.js'
import type { MetadataReplica } from './metadata-replica.js'

/** A broker's interface for reading and changing the metadata, whether or not it is a metadata voter. */
export interface MetadataSource {
  readonly state: MetadataState
  readonly ready: boolean
  /**
   * Waits until `state` includes every change committed before this call.
   * @throws BrokerError NOT_LEADER, NO_QUORUM, TIMEOUT
   */
  refresh(): Promise<void>
  /** The listener receives changes in order, or `undefined` when anything may have changed. */
  onChange(listener: MetadataListener): void
  /**
   * Sends a command to the metadata leader. A rejected command is returned as a result, not thrown.
   * @throws BrokerError, RpcError
   */
  propose(command: MetadataCommand): Promise<MetadataResult>
  reportAlive(): Promise<void>
}

const CALL_TIMEOUT_MS = 2000

type VotingReplica = Pick<
  MetadataReplica,
  'state' | 'leader' | 'serving' | 'currentVersion' | 'onChange' | 'propose'
>

/** The source on an initial voter, which reads the local replica. */
export class VotingSource implements MetadataSource {
  readonly #replica: VotingReplica
  readonly #peers: Pick<BrokerPeers, 'link'>
  readonly #activity: Pick<ActivityGatherer, 'brokerSeen'>
  readonly #brokerId: number
  readonly #clock: Clock
  readonly #isLagging: (() => boolean) | undefined

  constructor(parts: {
    readonly replica: VotingReplica
    readonly peers: Pick<BrokerPeers, 'link'>
    readonly activity: Pick<ActivityGatherer, 'brokerSeen'>
    readonly brokerId: number
    readonly clock: Clock
    /** Returns true while this broker's disk delays the replica. */
    readonly isLagging?: () => boolean
  }) {
    this.#replica = parts.replica
    this.#peers = parts.peers
    this.#activity = parts.activity
    this.#brokerId = parts.brokerId
    this.#clock = parts.clock
    this.#isLagging = parts.isLagging
  }

  get state(): MetadataState {
    return this.#replica.state
  }

  get ready(): boolean {
    return this.#replica.state.clusterId !== '' && this.#replica.leader !== 0
  }

  async refresh(): Promise<void> {
    const wait = { isOver: false }
    const version = this.#replica.currentVersion().finally(() => (wait.isOver = true))
    for (;;) {
      await endedWithin([version], CALL_TIMEOUT_MS)
      if (wait.isOver) break
      if (this.#isLagging?.() === true)
        throw new BrokerError(
          'TIMEOUT',
          "this broker's disk is too slow to update its metadata; use another broker",
          { outcome: 'unknown' },
        )
    }
    await version
  }

  onChange(listener: MetadataListener): void {
    this.#replica.onChange(listener)
  }

  async propose(command: MetadataCommand): Promise<MetadataResult> {
    if (this.#replica.serving) return (await this.#replica.propose(command)).result
    const rejection = await checkLevel(this, command)
    return rejection ?? ((await this.#callLeader(RPC.META_PROPOSE, command)) as Decision).result
  }

  async reportAlive(): Promise<void> {
    if (this.#replica.serving) this.#activity.brokerSeen(this.#brokerId)
    else await this.#callLeader(RPC.ACTIVITY, aliveReport(this.#brokerId, this.#clock))
  }

  async #callLeader<Request, Response>(rpc: Rpc<Request, Response>, request: Request): Promise<Response> {
    const link = this.#peers.link(this.#replica.leader)
    if (link === undefined)
      throw new BrokerError('NO_QUORUM', 'the cluster metadata has no Raft leader yet; retry later', {
        outcome: 'no',
      })
    return callRpc(link, rpc, request, { timeoutMs: CALL_TIMEOUT_MS })
  }
}

type Followed = Pick<
  MetadataFollower,
  'state' | 'ready' | 'refresh' | 'onChange' | 'callLeader' | 'awaitVersion'
>
type OwnReplica = Pick<MetadataReplica, 'state' | 'onChange'>

/**
 * The source on any other broker. It follows the voters over RPC, because the local replica can lag or stop receiving
 * entries. The replica is used when it is newer, for example when no other broker is left.
 */
export class FollowingSource implements MetadataSource {
  readonly #follower: Followed
  readonly #replica: OwnReplica
  readonly #direct: Pick<MetadataSource, 'ready' | 'propose'>
  readonly #brokerId: number
  readonly #clock: Clock

  constructor(parts: {
    readonly follower: Followed
    readonly replica: OwnReplica
    /** Reaches the leader of the local replica over the connections between brokers. */
    readonly direct: Pick<MetadataSource, 'ready' | 'propose'>
    readonly brokerId: number
    readonly clock: Clock
  }) {
    this.#follower = parts.follower
    this.#direct = parts.direct
    this.#replica = parts.replica
    this.#brokerId = parts.brokerId
    this.#clock = parts.clock
  }

  /** The newer of the two copies, which apply the same commands in the same order. */
  get state(): MetadataState {
    const [own, followed] = [this.#replica.state, this.#follower.state]
    return own.version > followed.version ? own : followed
  }

  get ready(): boolean {
    return this.#follower.ready
  }

  refresh(): Promise<void> {
    return this.#follower.refresh()
  }

  /** Reports each version once, from whichever copy reaches it first. */
  onChange(listener: MetadataListener): void {
    let told = this.state.version
    const tell: MetadataListener = (changes) => {
      const { version } = this.state
      if (version <= told) return
      told = version
      listener(changes)
    }
    this.#follower.onChange(tell)
    this.#replica.onChange(tell)
  }

  async propose(command: MetadataCommand): Promise<MetadataResult> {
    // The follower finds the leader by the addresses in the metadata, which this command may have to correct first.
    if (command.kind === 'update-broker' && this.#direct.ready) {
      const result = await this.#direct.propose(command).catch(() => undefined)
      if (result !== undefined) return result
    }
    const rejection = await checkLevel(this, command)
    if (rejection !== undefined) return rejection
    const { version, result } = (await this.#callLeader(RPC.META_PROPOSE, command)) as Decision
    // Waits so that the next read of `state` includes this command.
    await this.#follower.awaitVersion(version, CALL_TIMEOUT_MS)
    return result
  }

  async reportAlive(): Promise<void> {
    await this.#callLeader(RPC.ACTIVITY, aliveReport(this.#brokerId, this.#clock))
  }

  #callLeader<Request, Response>(rpc: Rpc<Request, Response>, request: Request): Promise<Response> {
    return this.#follower.callLeader(rpc, request, { timeoutMs: CALL_TIMEOUT_MS, retriable: true })
  }
}

function aliveReport(brokerId: number, clock: Clock): ActivityReport {
  const now = clock.now()
  return { now, producers: [], consumers: [], brokers: [[brokerId, now]] }
}
