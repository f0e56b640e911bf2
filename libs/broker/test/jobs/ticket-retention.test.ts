import { expect, test } from '@jest/globals'
import { newLeaseTerms } from '@sluice/contracts'
import { toConsumerId, topicTicketHashes, toTopicName } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { MetadataState } from '@sluice/metadata'
import { PartitionState, ticketPagesOf, ticketsIn } from '@sluice/partition'
import type { Stores } from '@sluice/persistence'
import { withStoredTickets } from '../../src/backup/backup-tickets.js'
import { decodePartitionState, encodePartitionState } from '../../src/copying/partition-snapshot.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'
import { expireTickets } from '../../src/jobs/ticket-retention.js'
import { TestCluster } from '../../src/testing/index.js'
import { filledPartition } from '../copying/filled-partition.js'

const DAY_MS = 86_400_000

test('tickets wait for the slowest group, and for the longest result retention, even if the local metadata lacks the groups', async () => {
  const cluster = await TestCluster.start()
  const { metadata } = cluster
  metadata.propose({ kind: 'create-topic', at: 0, topic: 'A', partitions: 1 })
  const leases = newLeaseTerms(toTopicName('A'), {}, { featureLevel: 12 })
  for (const [groupName, resultRetentionMs] of [
    ['a', 1000],
    ['b', 2 * DAY_MS],
  ] as const) {
    const command = { at: 0, topic: 'A', start: 'earliest', ack: 'each' } as const
    metadata.propose({ ...command, kind: 'register-consumer', leases: { ...leases, resultRetentionMs } })
    const id = toConsumerId([...metadata.state.consumersOf('A')].at(-1))
    metadata.propose({ kind: 'name-consumer', at: 0, topic: 'A', id, groupName })
  }
  const { info } = cluster.partition('A').replica
  const state = filledPartition()
  // Only the second consumer has outcomes.
  const consumers = {
    unread: (id: number) => ({ from: 5 - id }),
    leases: (id: number) => state.leases(id, 0),
  }
  const replica = { info, logStart: 0, nextOffset: 5, consumers } as unknown as PartitionReplica
  const expiries: Parameters<Stores['tickets']['expire']>[1][] = []
  const tickets = {
    holders: () => Promise.resolve([info.groupId]),
    expire: (_id: number, expiry: (typeof expiries)[number]) => Promise.resolve(void expiries.push(expiry)),
  }
  const replicas = new Map([[info.groupId, replica]])
  const source = {
    state: new MetadataState(),
    refresh: (): Promise<void> => Promise.resolve(void (source.state = metadata.state)),
  }
  await expireTickets({ tickets, replicas, source, clock: systemClock }, new AbortController().signal)
  await cluster.close()
  const { now, before, unfinishedFrom, hasOutcome } = expiries[0]!
  const [block, single] = topicTicketHashes('3.1')
    .slice(-2)
    .map(({ hash }) => hash) as [string, string]
  expect([now - before, unfinishedFrom]).toEqual([2 * DAY_MS, 3])
  expect([hasOutcome(0, single), hasOutcome(1, single), hasOutcome(1, block)]).toEqual([true, false, true])
})

test('a backup has the stored and the recent tickets', async () => {
  const tickets = {
    pages: () => Promise.resolve(ticketPagesOf([{ hash: 'f'.repeat(32), offset: 0, at: 1 }])),
  }
  const { heldKeys } = new PartitionState()
  // The first is flushed, and the last is after the snapshot.
  const keyless = [0, 1, 999].map((index) => ({ hash: String(index).padStart(32, '0'), index, at: 1 }))
  heldKeys.tickets.addKeyless(keyless, 0, 1)
  heldKeys.tickets.flushedTo(1)
  const replica = { info: { groupId: 2 }, heldKeys } as unknown as PartitionReplica
  const state = await withStoredTickets(filledPartition().producerSnapshot(), replica, tickets)
  const { storedTickets = [] } = await decodePartitionState(await encodePartitionState(state))
  expect(storedTickets.flatMap(ticketsIn).map(({ offset }) => offset)).toEqual([0, 2, 1])
})
