import { Batcher, invariant } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { PartitionSnapshot } from '@sluice/partition'
import type { StoredPartition, Stores } from '@sluice/persistence'
import type { SnapshotMeta, SnapshotSource } from '@sluice/raft'
import { BrokerError } from '@sluice/domain'
import type { ReplicaSnapshots } from '../replica/partition-replica.js'
import { PreparedSnapshot } from './partition-catch-up.js'
import { encodePartitionState, PartitionHeadSource } from './partition-snapshot.js'

const LOADS_AT_ONCE = 64

/** A snapshot omits the entries that are not flushed yet, because the Raft log still has those. */
export class DatabaseSnapshots implements ReplicaSnapshots {
  readonly #stores: Stores
  /** Hundreds of moves can start at once. Their loads share one connection, so that the database stays responsive. */
  readonly #loads = new Batcher<number, StoredPartition | undefined>({
    name: 'loading of snapshots',
    countMax: LOADS_AT_ONCE,
    serial: { stepsPerCall: 1, failsWaiting: () => false },
    serve: async (groupIds) => {
      const found = await this.#stores.partitions.loadCopies([...new Set(groupIds)])
      return groupIds.map((groupId) => found.get(groupId))
    },
  })

  constructor(stores: Stores) {
    this.#stores = stores
  }

  async open(info: PartitionInfo, configurationAt: (index: number) => Uint8Array): Promise<SnapshotSource> {
    const { state, meta } = await this.#load(info, configurationAt)
    return new PartitionHeadSource(meta, await encodePartitionState(state))
  }

  async restore(info: PartitionInfo, source: SnapshotSource): Promise<PartitionSnapshot> {
    const { groupId, topic, number } = info
    const { configuration } = source.meta
    try {
      invariant(source instanceof PreparedSnapshot, "a snapshot's batches are fetched before it is restored")
      const { state, keepTo, copied, outcomes } = source
      const partition = { groupId, topic, number, state, configuration }
      await this.#stores.snapshots.restore(partition, {
        keepTo,
        batches: this.#stores.copied.read(copied),
        outcomes,
      })
      return { ...state, dedupEntries: await this.#stores.partitions.dedupEntries(groupId) }
    } finally {
      await source.close()
    }
  }

  async #load(
    { groupId, name }: PartitionInfo,
    configurationAt: (index: number) => Uint8Array,
  ): Promise<{ readonly state: PartitionSnapshot; readonly meta: SnapshotMeta }> {
    // A shared load may have failed because another partition is damaged.
    const state = await this.#loads.call('', groupId).catch(() => this.#stores.partitions.load(groupId))
    if (state === undefined || state.isRestoring === true)
      throw new BrokerError(
        'INTERNAL',
        `cannot create a snapshot: partition ${name} is not in the database yet`,
        { component: 'broker' },
      )
    const { appliedIndex, appliedTerm } = state
    return {
      state,
      meta: { index: appliedIndex, term: appliedTerm, configuration: configurationAt(appliedIndex) },
    }
  }
}
