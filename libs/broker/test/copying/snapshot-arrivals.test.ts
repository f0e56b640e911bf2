import { expect, test } from '@jest/globals'
import type { SnapshotSource } from '@sluice/raft'
import { pino } from 'pino'
import type { PartitionCatchUp } from '../../src/copying/partition-catch-up.js'
import { encodePartitionState, PartitionHeadSource } from '../../src/copying/partition-snapshot.js'
import { SnapshotArrivals } from '../../src/copying/snapshot-arrivals.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'

test.each([
  [4, 1],
  [5, 0],
])(
  'a replica that has committed entry %i fetches the batches of snapshot 5 %i times',
  async (commit, count) => {
    const state = { appliedIndex: 5, appliedTerm: 1, nextOffset: 1, logStart: 0, cursors: [], sequences: [] }
    const meta = { index: 5, term: 1, configuration: Uint8Array.of(1) }
    const source = new PartitionHeadSource(meta, await encodePartitionState(state))
    const replica = { info: { groupId: 2, replicas: [1] }, group: { commit } } as unknown as PartitionReplica
    const prepared: SnapshotSource[] = []
    const prepare = (_: unknown, one: SnapshotSource): Promise<unknown> => Promise.resolve(prepared.push(one))
    await new Promise((deliver) => {
      const catchUp = { prepare } as unknown as PartitionCatchUp
      const logger = pino({ level: 'silent' })
      new SnapshotArrivals({ brokerId: 2, replica: () => replica, catchUp, deliver, logger }).arrived(
        2,
        1,
        source,
      )
    })
    expect(prepared).toHaveLength(count)
  },
)
