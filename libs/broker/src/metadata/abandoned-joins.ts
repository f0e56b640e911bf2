import { isLeaving, type Joiners, wantedReplicas, withdrawals } from '@sluice/metadata'
import type { Configuration, NodeId, RaftGroup } from '@sluice/raft'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { MetadataReplica } from './metadata-replica.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import { missingMembers } from '../replica/missing-replicas.js'

/** A joining broker that does not respond for this long is absent. */
const ABSENT_MS = 5000
/** A joining broker that responds for this long is steady. */
const STEADY_MS = 10_000
const WITHDRAWALS_PER_ROUND = 256

interface AbandonedJoinsParts extends Pick<MemberParts, 'brokerId' | 'clock' | 'logger'> {
  readonly peers: Pick<BrokerPeers, 'link'>
  readonly metadata: MetadataReplica
}

interface Presence {
  readonly isResponding: boolean
  /** On the monotonic clock. */
  readonly since: number
}

/**
 * Keeps a cluster from depending on a broker that disappears while it joins. The second broker is needed for every
 * quorum as soon as it votes, so the first one takes those votes back (ADR 51).
 */
export class AbandonedJoins {
  readonly #parts: AbandonedJoinsParts
  /** The joining brokers, and those that are being removed without having completed their join. */
  readonly #presences = new Map<number, Presence>()

  constructor(parts: AbandonedJoinsParts) {
    this.#parts = parts
  }

  get isIdle(): boolean {
    return this.#presences.size === 0 && this.#parts.metadata.group.isQuiesced
  }

  get joiners(): Joiners {
    const now = this.#parts.clock.monotonic()
    const idsOf = (isResponding: boolean, minMs: number): readonly number[] =>
      [...this.#presences].flatMap(([id, its]) =>
        its.isResponding === isResponding && now - its.since >= minMs ? [id] : [],
      )
    return { absent: idsOf(false, ABSENT_MS), steady: idsOf(true, STEADY_MS) }
  }

  async round(replicas: Pick<ReplicaSet, 'moved'>): Promise<void> {
    const { metadata, brokerId, clock } = this.#parts
    this.#observe()
    const { absent } = this.joiners
    const self = metadata.state.broker(brokerId)
    if (absent.length === 0 || self === undefined || self.state === 'joining' || isLeaving(self)) return
    this.#takeBack(metadata.group, absent)
    // The move is committed first, so that the metadata never lists a replica that has stopped being one.
    for (const { info, group } of replicas.moved())
      if (wantedReplicas(info).every((id) => id === self.id)) this.#takeBack(group, absent)
    if (!metadata.serving) return
    const command = {
      kind: 'move-replicas',
      at: clock.now(),
      target: [brokerId],
      by: 'abandoned join',
    } as const
    await Promise.all(
      withdrawals(metadata.state, brokerId, absent)
        .slice(0, WITHDRAWALS_PER_ROUND)
        .map(({ groupId }) => metadata.propose({ ...command, groupId })),
    )
  }

  #observe(): void {
    const { metadata, brokerId, clock } = this.#parts
    const { state } = metadata
    for (const id of this.#presences.keys()) {
      const broker = state.broker(id)
      if (broker === undefined || (broker.state !== 'joining' && !isLeaving(broker)))
        this.#presences.delete(id)
    }
    for (const { id, state: its } of state.brokers()) {
      const known = this.#presences.get(id)
      if (its !== 'joining' && known === undefined) continue
      // A joining broker may lead the metadata, and must then complete its own join.
      const isResponding = (id as number) === brokerId || this.#isResponding(id)
      if (isResponding !== known?.isResponding)
        this.#presences.set(id, { isResponding, since: clock.monotonic() })
    }
  }

  /** A connection is not enough, because the broker's disk may hang, or its own connections may be blocked. */
  #isResponding(id: number): boolean {
    const { group, leader } = this.#parts.metadata
    if (leader === 0 || this.#parts.peers.link(id)?.connected !== true) return false
    return !group.isLeader || missingMembers(group, [id]).length === 0
  }

  #takeBack(group: RaftGroup, absent: readonly number[]): void {
    const { brokerId, logger } = this.#parts
    const { configuration, state, log } = group
    const partner = solePartner(configuration, brokerId)
    if (state.leader !== 0 || partner === undefined || !absent.includes(partner)) return
    const voters = [brokerId as NodeId]
    const { kind } = group.forceConfiguration({
      configuration: { ...configuration, voters, votersOutgoing: [], learners: [], promotable: [] },
      term: state.term + 1,
      lastIndex: log.lastIndex,
      lastTerm: log.term(log.lastIndex) ?? 0,
    })
    if (kind === 'forced' && group === this.#parts.metadata.group)
      logger.warn(
        { peer: partner },
        'a broker disappeared while it was joining, so the cluster continues without it; restart it, or remove it with "sluice broker remove"',
      )
  }
}

/**
 * Returns the only other voter, provided that every quorum includes `self`. No leader can then be elected, and no entry
 * or later configuration be committed, without this replica, so its log has everything that was committed.
 */
export function solePartner(
  { voters, votersOutgoing }: Pick<Configuration, 'voters' | 'votersOutgoing'>,
  self: number,
): number | undefined {
  const halves: readonly (readonly number[])[] =
    votersOutgoing.length > 0 ? [voters, votersOutgoing] : [voters]
  const others = new Set(halves.flat().filter((id) => id !== self))
  return others.size === 1 && halves.every((half) => half.includes(self)) ? [...others][0] : undefined
}
