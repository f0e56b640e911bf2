import { BrokerError, type GroupId } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import { addressIn, type BrokerAddress } from './broker-address.js'
import { GroupLeader, type LeaderParts } from './group-leader.js'
import { LeaderInquiries } from './leader-inquiries.js'
import type { MetadataListener } from './metadata-follower.js'

interface Metadata {
  readonly state: MetadataState
  onChange(listener: MetadataListener): unknown
}

/** Tracks the leader of each partition that this process sends requests to, and forgets partitions that are deleted. */
export class PartitionLeaders {
  readonly #metadata: Metadata
  readonly #parts: LeaderParts
  readonly #inquiries: LeaderInquiries
  readonly #leaders = new Map<number, GroupLeader>()

  constructor(metadata: Metadata, parts: LeaderParts) {
    this.#metadata = metadata
    this.#parts = parts
    this.#inquiries = new LeaderInquiries(parts.links)
    metadata.onChange((changes) => {
      if (changes === undefined) {
        for (const raftGroupId of this.#leaders.keys())
          if (metadata.state.partitionByGroup(raftGroupId) === undefined) this.#leaders.delete(raftGroupId)
      } else {
        for (const { removed } of changes)
          for (const removal of removed)
            if (removal.kind === 'partition') this.#leaders.delete(removal.groupId)
      }
    })
  }

  of(raftGroupId: GroupId): GroupLeader {
    const known = this.#leaders.get(raftGroupId)
    if (known !== undefined) return known
    const members = this.#cachedMembers(raftGroupId)
    const leader = new GroupLeader(
      {
        name: this.#metadata.state.partitionByGroup(raftGroupId)?.name ?? `Raft group ${raftGroupId}`,
        members,
        voters: members,
        addressOf: (brokerId) => addressIn(this.#metadata.state, brokerId),
        gone: () => this.#gone(raftGroupId),
        watchLeader: (brokers, listener) => this.#inquiries.watch(raftGroupId, brokers, listener),
      },
      this.#parts,
    )
    this.#leaders.set(raftGroupId, leader)
    return leader
  }

  #gone(raftGroupId: GroupId): BrokerError | undefined {
    if (!this.#metadata.state.wasRemoved(raftGroupId)) return undefined
    return new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { component: 'broker', outcome: 'no' })
  }

  #cachedMembers(raftGroupId: GroupId): () => readonly BrokerAddress[] {
    let members: readonly BrokerAddress[] = []
    let cachedVersion = -1
    return () => {
      const { version } = this.#metadata.state
      if (version !== cachedVersion) members = this.#members(raftGroupId)
      cachedVersion = version
      return members
    }
  }

  #members(raftGroupId: GroupId): readonly BrokerAddress[] {
    const members: BrokerAddress[] = []
    for (const brokerId of this.#metadata.state.partitionByGroup(raftGroupId)?.replicas ?? []) {
      const address = addressIn(this.#metadata.state, brokerId)
      if (address !== undefined) members.push(address)
    }
    return members
  }
}
