import { expect, test } from '@jest/globals'
import type { Lease, PartitionSnapshot } from '@sluice/partition'
import { BackupReads } from '../../src/backup/backup-reads.js'
import {
  decodePartitionState,
  encodePartitionState,
  PartitionHeadSource,
  readSnapshotState,
} from '../../src/copying/partition-snapshot.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'

const stack = 'at handler '.repeat(363)

function stateWithFailures(count: number): PartitionSnapshot {
  const leases = Array.from({ length: count }, (_, from): Lease => ({
    state: 'backing-off',
    from,
    to: from + 1,
    requestId: 'a'.repeat(32),
    until: 1,
    deliveries: 1,
    deliveredAt: [1],
    stack,
  }))
  const cursors = [
    { consumerId: 1, cursor: count, grants: [], leases },
    { consumerId: 2, cursor: 1, grants: [] },
  ]
  return { appliedIndex: 9, appliedTerm: 4, nextOffset: count, logStart: 0, cursors, sequences: [] }
}

test('a state that is encoded in pieces is one JSON text, which older versions read', async () => {
  const state = stateWithFailures(1500)
  const bytes = Buffer.from(await encodePartitionState(state))
  expect([bytes[0], bytes.readUInt32LE(1)]).toEqual([2, bytes.length - 5])
  expect(JSON.parse(bytes.toString('utf8', 5))).toEqual(state)
})

test('a snapshot carries more than 256 MiB of leases', async () => {
  const sent = stateWithFailures(66_000)
  const meta = { index: 9, term: 4, configuration: new Uint8Array(0) }
  const source = new PartitionHeadSource(meta, await encodePartitionState(sent))
  expect(source.sizeBytes).toBeGreaterThan(256 * 1024 * 1024)
  const [first, second] = (await readSnapshotState(source)).cursors
  expect(
    first!.leases!.filter((lease, at) => lease.from === at && 'stack' in lease && lease.stack === stack)
      .length,
  ).toBe(66_000)
  expect(second).toEqual(sent.cursors[1])
})

test('a backup receives empty chunks instead of a timeout while a large state is being encoded', async () => {
  const state = stateWithFailures(5000)
  const replica = {
    info: { groupId: 2 },
    confirmedLeader: () => Promise.resolve(),
    committed: { consumerSnapshot: () => state },
  } as unknown as PartitionReplica
  const reads = new BackupReads(
    { storedBatchesAt: (_replica, _from, _bounds, use) => Promise.resolve(use([])) },
    undefined,
    0,
  )
  let { head, bytes } = await reads.state(replica, { part: 'consumers', snapshot: undefined, position: 0 })
  const { snapshot } = head
  expect(bytes.length).toBe(0)
  while (bytes.length < head.sizeBytes) {
    const next = await reads.state(replica, { part: 'consumers', snapshot, position: bytes.length })
    head = next.head
    bytes = Buffer.concat([bytes, next.bytes])
  }
  expect(await decodePartitionState(bytes)).toEqual(state)
})
