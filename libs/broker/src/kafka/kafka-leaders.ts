import { callRpc, RPC } from '@sluice/contracts'
import { BrokerError, GROUP_LOG } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import type { KafkaAddress, PartitionInfo } from '@sluice/metadata'
import type { NodeId, RaftHost } from '@sluice/raft'
import type { BrokerPeers } from '../broker-peers.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import { confirmIfCutOff } from '../replica/missing-replicas.js'

/** A partition's leader, or 0 if none is known, and its Raft term, which is Kafka's leader epoch. */
export interface Leadership {
  readonly leader: number
  readonly term: number
}

interface Parts {
  readonly brokerId: number
  readonly source: MetadataSource
  readonly replicas: Pick<ReplicaSet, 'get'>
  readonly peers: Pick<BrokerPeers, 'link'>
  readonly host: Pick<RaftHost, 'hears'>
  readonly clock: Clock
}

const UNKNOWN: Leadership = { leader: 0, term: 0 }
/** How long a response waits for a broker to report which partitions it leads. */
const ASK_MS = 500
/** How long a response waits for the first leaders of new partitions. */
const ELECTION_MS = 3000
const RETRY_MS = 20

/**
 * Finds the current leaders of partitions, and the addresses of brokers. The metadata names only preferred leaders, and a
 * Kafka client sends its requests exactly where it is told.
 */
export class KafkaLeaders {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  addressOf(brokerId: number, listener: string): KafkaAddress | undefined {
    return this.#parts.source.state.broker(brokerId)?.kafka?.find(({ name }) => name === listener)
  }

  /** True for this broker, and for one to which it is connected. */
  isReachable(brokerId: number): boolean {
    return brokerId === this.#parts.brokerId || this.#parts.peers.link(brokerId)?.connected === true
  }

  /** True if nothing has arrived from a broker for seconds. If it still leads, only the link to it is broken. */
  isSilent(brokerId: number): boolean {
    return this.#parts.peers.link(brokerId)?.isSilent === true
  }

  /** True if FindCoordinator names a broker although it is silent. */
  isSilentCoordinator(brokerId: number): boolean {
    const { source, replicas } = this.#parts
    return (
      this.isSilent(brokerId) &&
      source.state
        .partitionsOf(GROUP_LOG)
        .some(({ groupId: raftGroupId }) => replicas.get(raftGroupId)?.group.state.leader === brokerId)
    )
  }

  /**
   * Call it instead of responding that a leader is unknown. Clients keep asking a broker that responds.
   * @throws BrokerError NOT_READY, which closes the connection, if most other machines are silent
   */
  checkNotCutOff(): void {
    if (this.isCutOff) throw cutOffError()
  }

  get isCutOff(): boolean {
    const brokers = this.#parts.source.state.brokers()
    return 2 * brokers.filter(({ id }) => this.isSilent(id)).length > brokers.length
  }

  /** Like `isCutOff`, but true after one election timeout, which is when this broker loses its leaders. */
  get seemsCutOff(): boolean {
    const brokers = this.#parts.source.state.brokers()
    return 2 * brokers.filter(({ id }) => this.#seemsSilent(id)).length > brokers.length
  }

  /** Gives each partition that lacks a leader a replica that this broker does not hear, which may know better (ADR 101). */
  withGuesses(
    partitions: readonly PartitionInfo[],
    known: ReadonlyMap<number, Leadership>,
  ): ReadonlyMap<number, Leadership> {
    return new Map(
      partitions.map(({ groupId: raftGroupId, replicas }) => {
        const { leader, term } = known.get(raftGroupId)!
        return [raftGroupId, { leader: leader || (replicas.find((id) => this.#seemsSilent(id)) ?? 0), term }]
      }),
    )
  }

  /** True if this broker is connected to fewer than half of the brokers, so it cannot tell which of them are running. */
  get isInMinority(): boolean {
    const brokers = this.#parts.source.state.brokers()
    return 2 * brokers.filter(({ id }) => this.isReachable(id)).length < brokers.length
  }

  /** Returns the leadership of each partition, by Raft group id. Where this broker knows no leader, it asks the replicas. */
  async of(partitions: readonly PartitionInfo[]): Promise<ReadonlyMap<number, Leadership>> {
    const found = new Map<number, Leadership>()
    const questions = new Map<number, number[]>()
    for (const { groupId: raftGroupId, replicas } of partitions) {
      const replica = this.#parts.replicas.get(raftGroupId)
      if (replica !== undefined) confirmIfCutOff(replica)
      const known = replica?.group.state ?? UNKNOWN
      const isCurrent = known.leader !== 0 && replicas.some((id) => id === this.#parts.brokerId)
      found.set(raftGroupId, known)
      if (isCurrent) continue
      for (const id of replicas) {
        const raftGroupIds = questions.get(id) ?? []
        raftGroupIds.push(raftGroupId)
        questions.set(id, raftGroupIds)
      }
    }
    const views = new Map<number, Leadership[]>()
    await Promise.all(
      Array.from(questions, async ([brokerId, raftGroupIds]) => {
        for (const [i, told] of (await this.#ask(brokerId, raftGroupIds)).entries())
          views.set(raftGroupIds[i]!, [...(views.get(raftGroupIds[i]!) ?? []), told])
      }),
    )
    for (const { groupId: raftGroupId, replicas } of partitions) {
      const told = views.get(raftGroupId)
      if (told !== undefined)
        found.set(raftGroupId, likeliest([found.get(raftGroupId)!, ...told], replicas.length))
    }
    return found
  }

  /**
   * Like `of`, but first waits for the elections of partitions that are being created. Kafka never shows those without a
   * leader, and KafkaJS fails a whole response for one of them.
   */
  async afterFirstElections(partitions: readonly PartitionInfo[]): Promise<ReadonlyMap<number, Leadership>> {
    const found = await this.of(partitions)
    const electing = partitions.filter(({ groupId: raftGroupId, replicas }) => {
      const { leader, term } = found.get(raftGroupId)!
      return leader === 0 && term <= 1 && replicas.every((id) => this.isReachable(id))
    })
    if (electing.length === 0) return found
    await this.awaitElections(electing)
    return this.of(partitions)
  }

  /** Waits a few seconds at most until new partitions have leaders, so that a client's first request succeeds. */
  async awaitElections(partitions: readonly PartitionInfo[]): Promise<void> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + ELECTION_MS
    while (
      clock.monotonic() < deadline &&
      [...(await this.of(partitions)).values()].some(({ leader }) => leader === 0) &&
      !this.seemsCutOff
    )
      await delay(RETRY_MS)
  }

  #seemsSilent(brokerId: number): boolean {
    const link = this.#parts.peers.link(brokerId)
    return (
      link !== undefined && (link.connected ? !this.#parts.host.hears(brokerId as NodeId) : link.isSilent)
    )
  }

  async #ask(brokerId: number, raftGroupIds: readonly number[]): Promise<readonly Leadership[]> {
    const link = this.#parts.peers.link(brokerId)
    if (link?.connected !== true) return []
    // After a failure, the other replicas may know the leader.
    return callRpc(link, RPC.LEADERS, raftGroupIds, { timeoutMs: ASK_MS }).catch(() => [])
  }
}

/** Closes the connection on which it is thrown. */
export function cutOffError(): BrokerError {
  return new BrokerError('NOT_READY', 'this broker is cut off from most other brokers')
}

/**
 * Returns the leader that most replicas follow, or else the view with the highest term. The term alone is not enough: a
 * candidate whose disk hangs keeps a term that no other replica ever learns.
 */
export function likeliest(views: readonly Leadership[], replicaCount: number): Leadership {
  const isFollowed = ({ leader, term }: Leadership): boolean =>
    leader !== 0 &&
    2 * views.filter((view) => view.leader === leader && view.term === term).length > replicaCount
  return (
    views.find(isFollowed) ??
    views.reduce((best, view) =>
      view.term > best.term || (view.term === best.term && best.leader === 0) ? view : best,
    )
  )
}
