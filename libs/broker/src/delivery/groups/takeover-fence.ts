import { BrokerError } from '@sluice/domain'
import { checkNotReplaced, isReplaced, type MetadataState } from '@sluice/metadata'
import type { PartitionLeader } from '../../replica/partition-replica.js'

export interface FenceMetadata {
  readonly state: MetadataState
  readonly refresh: () => Promise<void>
}

/**
 * Keeps a group from leasing jobs or seeking once another group takes over its jobs, whatever a read manager's metadata
 * says (ADR 54). A leader copies jobs only once its own metadata shows the takeover, so only a later leader can be
 * unaware of it.
 */
export class TakeoverFence {
  readonly #metadata: FenceMetadata
  readonly #confirmed = new WeakSet<PartitionLeader>()

  constructor(metadata: FenceMetadata) {
    this.#metadata = metadata
  }

  /**
   * Refreshes the metadata if an earlier leader may have copied jobs in a takeover that this broker has not seen yet.
   * Call it before a check. Returns `undefined` if there is nothing to wait for.
   */
  confirm(leader: PartitionLeader): Promise<void> | undefined {
    if (this.#confirmed.has(leader)) return undefined
    const { state } = this.#metadata
    for (const id of leader.replica.consumers.ids()) {
      const consumer = state.consumer(id)
      const mayBeNewer =
        consumer === undefined
          ? !state.wasDeregistered(id)
          : consumer.start === 'group' && consumer.groupName === undefined
      if (mayBeNewer) return this.#metadata.refresh().then(() => void this.#confirmed.add(leader))
    }
    this.#confirmed.add(leader)
    return undefined
  }

  /** Returns false if no other group can have copied this consumer's jobs. After `confirm`, it is exact. */
  mayBeReplaced(leader: PartitionLeader, consumerId: number): boolean {
    return !this.#confirmed.has(leader) || isReplaced(this.#metadata.state, consumerId)
  }

  /**
   * Rejects a lease for a group that another takes over. Call it in the turn of the event loop that proposes the lease.
   * @throws BrokerError MANAGER_UNAVAILABLE
   */
  checkLease(consumerId: number): void {
    if (isReplaced(this.#metadata.state, consumerId))
      throw new BrokerError(
        'MANAGER_UNAVAILABLE',
        `Consumer ${consumerId} is paused, because another group takes over its jobs. Retry the request.`,
        { component: 'read-manager', outcome: 'no' },
      )
  }

  /**
   * Rejects a seek of a group that another takes over. Call it in the turn of the event loop that proposes the seek.
   * @throws BrokerError GROUP_MISMATCH
   */
  checkSeek(consumerId: number): void {
    checkNotReplaced(this.#metadata.state, consumerId)
  }
}
