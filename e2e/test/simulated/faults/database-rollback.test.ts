import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { TransactionClients } from '../kafka/transaction-clients.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 30_000
const SHORT_RETENTION = { env: { BROKER_ABORTED_RETENTION_MS: '5000' } }

const startCluster = useClusterPerTest()

test('a running broker deletes the messages of a deleted topic again after its database is rolled back', async () => {
  await startCluster(SHORT_RETENTION)
  const { database } = cluster.simulated.brokers[0]!
  const isStored = (topic: string): boolean => cluster.storedMessages(1, topic).size > 0
  await sluice.publish('deleted', 'old')
  await sluice.publish('kept', 'old')
  await until(() => isStored('deleted') && isStored('kept'), LIMIT_MS)
  const backup = database.snapshot()
  await sluice.request('DELETE', '/topics/deleted')
  await sluice.close()
  await until(() => !isStored('deleted') && database.metadataRows().topics.length === 1, LIMIT_MS)

  database.restore(backup)
  expect(isStored('deleted')).toBe(true)

  await until(() => !isStored('deleted'), LIMIT_MS)
  expect(isStored('kept')).toBe(true)
})

test('a leader serves no aborted message that the rollback of its database has brought back', async () => {
  await startCluster(SHORT_RETENTION)
  const clients = new TransactionClients(cluster)
  const [partition] = await clients.createTopic('payments')
  const producer = await clients.producer('payer')
  for (const outcome of ['abort', 'commit'] as const) {
    await producer.send(partition, [{ key: Buffer.from(outcome), value: outcome }])
    await producer.end(outcome)
  }
  const { database } = cluster.simulated.brokers[(await cluster.leaderOf('payments.1')).id - 1]!
  await delay(3000)
  const backup = database.snapshot()
  // The aborted batch is replaced, and the partition forgets its range.
  await delay(20_000)

  database.restore(backup)
  expect(await clients.committed(partition)).toEqual(['commit'])
  clients.close()
})

async function reportedBrokers(): Promise<readonly unknown[]> {
  await delay(6000)
  const problems = (await cluster.api.must('GET', '/overview'))['problems'] as Record<string, unknown>[]
  return problems.filter(({ kind }) => kind === 'database_rolled_back').map((one) => one['broker_id'])
}

test.each([
  ['messages', 'runs'],
  ['metadata', 'runs'],
  ['metadata', 'is stopped'],
  ['messages', 'has crashed'],
])('health reports a database that loses its latest %s while its broker %s', async (lost, state) => {
  await startCluster()
  const broker = cluster.simulated.brokers[1]!
  const restart = async (meanwhile?: () => void): Promise<void> => {
    if (state === 'runs') return meanwhile?.()
    if (state === 'is stopped') await broker.stop()
    else broker.kill()
    meanwhile?.()
    broker.start()
    await cluster.simulated.untilReady()
  }
  await sluice.publish('orders', 'old')
  await restart()
  expect(await reportedBrokers()).toEqual([])
  await delay(6000)
  const backup = broker.database.snapshot()
  await (lost === 'messages' ? sluice.publish('orders', 'new') : cluster.api.registerProducer('orders'))
  await sluice.close()
  await delay(4000)

  await restart(() => broker.database.restore(backup))
  expect(await reportedBrokers()).toEqual([broker.id])
})
