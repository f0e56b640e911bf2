import { beforeAll, expect, test } from '@jest/globals'
import type { ClusterClient } from '@sluice/broker-client'
import { eventually } from '@sluice/foundation/testing'
import { createTopic, outgrowLog, SMALL_LOG } from '../../faults/catch-up.js'
import { TransactionClients } from '../../kafka/stored-transactions.js'
import { connectToBrokers, moveReplicas } from '../../operating/replica-mover.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

const WAIT_MS = 120_000
const AGE_MS = 600_000
const TOPICS = ['compacted', 'joined']
const COMMITTED = ['a0', 'a1', 'b0', 'b1', 'c1']

let clients: TransactionClients
let brokers: ClusterClient

useCluster({
  env: {
    ...SMALL_LOG,
    BROKER_RETENTION_CHECK_MS: '200',
    BROKER_JOIN_BATCHES_AFTER_MS: String(AGE_MS),
    // Consumers must read the rewritten batches, not the original ones in memory.
    BROKER_RECENT_BYTES: '0',
    // The clock jump must not make brokers look dead.
    SLUICE_DEAD_AFTER_MS: '3600000',
  },
})
beforeAll(async () => {
  clients = new TransactionClients(cluster.kafkaBrokers)
  brokers = await connectToBrokers(cluster)
  onCleanup(() => brokers.close())
  onCleanup(() => clients.close())
})

async function moveTo(...replicas: number[]): Promise<void> {
  for (const topic of TOPICS) {
    const partition = () => brokers.metadata.state.partitionsOf(topic)[0]!
    await eventually(() => moveReplicas(brokers, partition(), replicas), WAIT_MS)
    await eventually(async () => {
      const { move, departing, departed } = partition()
      expect([partition().replicas, move, ...departing, ...departed]).toEqual([replicas, undefined])
      expect((await cluster.leaderOf(`${topic}.1`)).id).toBe(replicas[0])
    }, WAIT_MS)
  }
}

async function expectCommitted(...later: string[]): Promise<void> {
  await clients.expectMessages(cluster, 'compacted', ['a1', 'b1', 'c1', ...later])
  await clients.expectMessages(cluster, 'joined', [...COMMITTED, ...later])
}

function logged(brokerId: number, text: string): Promise<void> {
  return eventually(
    () => expect(cluster.logOf(cluster.simulated.brokers[brokerId - 1]!)).toContain(text),
    WAIT_MS,
  )
}

test('open and aborted messages stay hidden after compaction, joining, a move, a power loss and a lost database', async () => {
  for (const topic_name of TOPICS)
    await cluster.api.must('POST', '/topics', {
      topic_name,
      replication_factor: 2,
      retention_by_key: topic_name === 'compacted',
    })
  await moveTo(1, 2)
  const open = []
  for (const topic of TOPICS) {
    await clients.commit(topic, COMMITTED)
    await clients.abort(topic, ['a2', 'b2', 'c2', 'x2', 'y2'])
    open.push({
      aborting: await clients.begin(topic, ['a3', 'b3']),
      committing: await clients.begin(topic, ['d1']),
    })
  }

  for (const service of cluster.simulated.services) service.clockOffsetMs = 1.2 * AGE_MS
  await logged(1, 'compacted a partition')
  await logged(1, 'joined small batches')
  await outgrowLog(cluster, await cluster.leaderOf('joined.1'), await createTopic(cluster, 'filler'), 60)
  await expectCommitted()

  const { database } = cluster.simulated.brokers[2]!
  const withoutReplicas = database.snapshot()
  await moveTo(3, 2)
  await logged(3, 'received a snapshot of a partition')
  await expectCommitted()

  cluster.losePower()
  await cluster.up()
  await expectCommitted()

  await cluster.whileDown(cluster.process('broker', 2), () => {
    database.restore(withoutReplicas)
    return Promise.resolve()
  })
  await logged(3, 'restored the partition in the database')
  await moveTo(3, 2)
  await expectCommitted()

  for (const { aborting, committing } of open)
    await Promise.all([aborting.end('abort'), committing.end('commit')])
  await expectCommitted('d1')
})
