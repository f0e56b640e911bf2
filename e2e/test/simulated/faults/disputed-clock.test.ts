import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import kafkajs from 'kafkajs'
import { TransactionClients } from '../../kafka/stored-transactions.js'
import { cluster, onCleanup, useClusterPerTest } from '../fixture.js'

const DAY = 86_400_000
const topic = 'orders'

const startCluster = useClusterPerTest()

async function asAdmin<T>(use: (admin: kafkajs.Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({
    brokers: cluster.kafkaBrokers,
    logLevel: kafkajs.logLevel.NOTHING,
  }).admin()
  await admin.connect()
  return use(admin).finally(() => admin.disconnect())
}

test.each([
  ['keeps them if NTP disagrees', { SLUICE_NTP_SERVERS: '127.0.0.1' }, true],
  ['expires them without NTP', {}, false],
])(
  'a single broker with idle clients, Kafka groups and transactional ids that restarts 30 days ahead %s',
  async (_name, ntp, isKept) => {
    const env = { ...ntp, SLUICE_READ_MANAGER_COUNT: '1', SLUICE_KAFKA_OFFSETS_RETENTION_MS: String(DAY) }
    await startCluster({ brokers: 1, env })
    const clients = new TransactionClients(cluster.kafkaBrokers)
    onCleanup(() => clients.close())
    await cluster.api.must('PATCH', '/settings', {
      dead_after_ms: { producer: 30_000 },
      expire_after_ms: { producer: 60_000 },
    })
    await cluster.api.must('POST', '/producer/register', { topic })
    const producer = await clients.begin(topic, ['first'])
    await producer.end('commit')
    await asAdmin((admin) =>
      admin.setOffsets({ groupId: 'idle', topic, partitions: [{ partition: 0, offset: '1' }] }),
    )
    await delay(1000)

    await cluster.down()
    for (const service of cluster.simulated.services) service.clockOffsetMs = 30 * DAY
    await cluster.up()
    // Clients have a minute to return after a restart.
    await delay(70_000)

    if (isKept)
      await expect(
        cluster.api.must('POST', '/clients/delete', { type: 'producer', inactive_ms: DAY }),
      ).rejects.toThrow('the cluster time is unconfirmed')
    const { health_checks } = await cluster.api.must('GET', `/health-checks?topic=${topic}`)
    const { groups } = await asAdmin((admin) => admin.listGroups())
    const sent = producer.send({ topic, index: 0 }, [{ key: Buffer.from('key'), value: 'second' }])
    expect({
      client: (health_checks as unknown[]).length > 0,
      group: groups.length > 0,
      transactionalId: await sent.then(
        () => true,
        () => false,
      ),
    }).toEqual({ client: isKept, group: isKept, transactionalId: isKept })
  },
)
