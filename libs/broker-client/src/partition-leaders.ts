import { encodeOffsetsCall, RpcMethod } from '@sluice/contracts'
import { BrokerError, type GroupId } from '@sluice/domain'
import type { Clock, Random } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import { addressIn, type BrokerAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'
import { GroupLeader } from './group-leader.js'
import type { MetadataListener } from './metadata-follower.js'

/** A process's copy of the cluster metadata. */
interface Metadata {
  readonly state: MetadataState
  onChange(listener: MetadataListener): unknown
}

/** Tracks the leader of each partition that this process sends requests to, and forgets partitions that are deleted. */
export class PartitionLeaders {
  readonly #metadata: Metadata
  readonly #parts: { readonly links: BrokerLinks; readonly clock: Clock; readonly random: Random }
  readonly #leaders = new Map<number, GroupLeader>()

  constructor(
    metadata: Metadata,
    parts: { readonly links: BrokerLinks; readonly clock: Clock; readonly random: Random },
  ) {
    this.#metadata = metadata
    this.#parts = parts
    metadata.onChange((changes) => {
      if (changes === undefined) {
        for (const groupId of this.#leaders.keys())
          if (metadata.state.partitionByGroup(groupId) === undefined) this.#leaders.delete(groupId)
      } else {
        for (const { removed } of changes)
          for (const removal of removed)
            if (removal.kind === 'partition') this.#leaders.delete(removal.groupId)
      }
    })
  }

  /** Returns the object that sends requests to a partition's leader, follows leader changes and retries. */
  of(groupId: GroupId): GroupLeader {
    const known = this.#leaders.get(groupId)
    if (known !== undefined) return known
    const leader = new GroupLeader(
      {
        name: this.#metadata.state.partitionByGroup(groupId)?.name ?? `Raft group ${groupId}`,
        members: () => this.#members(groupId),
        addressOf: (brokerId) => addressIn(this.#metadata.state, brokerId),
        gone: () => this.#gone(groupId),
        probe: { method: RpcMethod.OFFSETS, payload: encodeOffsetsCall({ groupId, consumerId: 0 }) },
      },
      this.#parts,
    )
    this.#leaders.set(groupId, leader)
    return leader
  }

  #gone(groupId: GroupId): BrokerError | undefined {
    if (!this.#metadata.state.wasRemoved(groupId)) return undefined
    return new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { component: 'broker', outcome: 'no' })
  }

  #members(groupId: GroupId): readonly BrokerAddress[] {
    const members: BrokerAddress[] = []
    for (const brokerId of this.#metadata.state.partitionByGroup(groupId)?.replicas ?? []) {
      const address = addressIn(this.#metadata.state, brokerId)
      if (address !== undefined) members.push(address)
    }
    return members
  }
}
