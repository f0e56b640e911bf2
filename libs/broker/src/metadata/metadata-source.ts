import { type ActivityReport, decodeJson, encodeJson, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { MetadataFollower, MetadataListener } from '@sluice/broker-client'
import type { MetadataCommand, MetadataResult, MetadataState } from '@sluice/metadata'
import type { BrokerPeers } from '../broker-peers.js'
import type { ActivityGatherer } from './activity-gatherer.js'
import type { Decision, MetadataReplica } from './metadata-replica.js'

/** How a broker knows the metadata and has it changed, whether it has a vote or not. */
export interface MetadataSource {
  readonly state: MetadataState
  readonly ready: boolean
  /** Makes the state hold everything that was decided before the call. @throws BrokerError NOT_LEADER, NO_QUORUM, TIMEOUT */
  refresh(): Promise<void>
  /** What has changed, in order; undefined when anything may have. */
  onChange(listener: MetadataListener): void
  /** Has the leader of the metadata decide on a command. A refusal is a result, not an error. @throws BrokerError, RpcError */
  propose(command: MetadataCommand): Promise<MetadataResult>
  /** Tells the metadata leader that this broker is alive. */
  reportAlive(): Promise<void>
}

const CALL_TIMEOUT_MS = 2000

type VotingReplica = Pick<
  MetadataReplica,
  'state' | 'leader' | 'serving' | 'currentVersion' | 'onChange' | 'propose'
>

/** A broker with a vote: its own replica, and the leader's when something is to be decided. */
export class VotingSource implements MetadataSource {
  readonly #replica: VotingReplica
  readonly #peers: Pick<BrokerPeers, 'link'>
  readonly #activity: Pick<ActivityGatherer, 'brokerSeen'>
  readonly #brokerId: number
  readonly #clock: Clock

  constructor(parts: {
    readonly replica: VotingReplica
    readonly peers: Pick<BrokerPeers, 'link'>
    readonly activity: Pick<ActivityGatherer, 'brokerSeen'>
    readonly brokerId: number
    readonly clock: Clock
  }) {
    this.#replica = parts.replica
    this.#peers = parts.peers
    this.#activity = parts.activity
    this.#brokerId = parts.brokerId
    this.#clock = parts.clock
  }

  get state(): MetadataState {
    return this.#replica.state
  }

  get ready(): boolean {
    return this.#replica.state.clusterId !== '' && this.#replica.leader !== 0
  }

  async refresh(): Promise<void> {
    await this.#replica.currentVersion()
  }

  onChange(listener: MetadataListener): void {
    this.#replica.onChange(listener)
  }

  async propose(command: MetadataCommand): Promise<MetadataResult> {
    if (this.#replica.serving) return (await this.#replica.propose(command)).result
    return decisionOf(await this.#callLeader(RpcMethod.META_PROPOSE, command)).result
  }

  async reportAlive(): Promise<void> {
    if (this.#replica.serving) this.#activity.brokerSeen(this.#brokerId)
    else await this.#callLeader(RpcMethod.ACTIVITY, aliveReport(this.#brokerId, this.#clock))
  }

  async #callLeader(method: number, body: unknown): Promise<Uint8Array> {
    const link = this.#peers.link(this.#replica.leader)
    if (link === undefined)
      throw new BrokerError('NO_QUORUM', 'the metadata has no leader yet', { outcome: 'no' })
    return link.request(method, encodeJson(body), { timeoutMs: CALL_TIMEOUT_MS })
  }
}

type Followed = Pick<
  MetadataFollower,
  'state' | 'ready' | 'refresh' | 'onChange' | 'callLeader' | 'awaitVersion'
>
type OwnReplica = Pick<MetadataReplica, 'state' | 'onChange'>

/**
 * A broker that was added: follows those that have a vote. Its own replica of the metadata may learn later than
 * others, or not at all any more; yet when nobody else is left to tell, what it knows is what there is.
 */
export class FollowingSource implements MetadataSource {
  readonly #follower: Followed
  readonly #replica: OwnReplica
  readonly #brokerId: number
  readonly #clock: Clock

  constructor(parts: {
    readonly follower: Followed
    readonly replica: OwnReplica
    readonly brokerId: number
    readonly clock: Clock
  }) {
    this.#follower = parts.follower
    this.#replica = parts.replica
    this.#brokerId = parts.brokerId
    this.#clock = parts.clock
  }

  /** The newer of the two: both take the same commands in the same order. */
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

  /** What one of the two says second is no news; what it says first begins at the latest with what is. */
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
    const { version, result } = decisionOf(await this.#callLeader(RpcMethod.META_PROPOSE, command))
    // The next look at the state is to show what this command did.
    await this.#follower.awaitVersion(version, CALL_TIMEOUT_MS)
    return result
  }

  async reportAlive(): Promise<void> {
    await this.#callLeader(RpcMethod.ACTIVITY, aliveReport(this.#brokerId, this.#clock))
  }

  #callLeader(method: number, body: unknown): Promise<Uint8Array> {
    return this.#follower.callLeader(method, encodeJson(body), {
      timeoutMs: CALL_TIMEOUT_MS,
      repeatable: true,
      kind: 'change',
    })
  }
}

function decisionOf(answer: Uint8Array): Decision {
  return decodeJson(answer) as Decision
}

function aliveReport(brokerId: number, clock: Clock): ActivityReport {
  const now = clock.now()
  return { now, producers: [], consumers: [], brokers: [[brokerId, now]] }
}
