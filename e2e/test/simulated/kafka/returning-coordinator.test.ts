import { expect, test } from '@jest/globals'
import { Admin, Consumer, Producer, stringSerializers } from '@platformatic/kafka'
import { eventually } from '@sluice/foundation/testing'
import { API_VERSIONS, METADATA } from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { valuesOf } from '../api/queries.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

const LIMIT_MS = 120_000

useCluster()

/** Creates a topic, and runs `act` while the coordinator of the id with that name is stopped. Waits for its return. */
async function withoutCoordinator<Result>(
  name: string,
  act: (runningAddresses: string[], stoppedId: number) => Promise<Result>,
): Promise<Result> {
  await sluice.createTopic(name, { partitions: 1 })
  const clients = new TransactionClients(cluster)
  await clients.producer(name).finally(() => clients.close())
  const { id } = await cluster.leaderOf(logOf(name))
  const running = cluster.kafkaBrokers.toSpliced(id - 1, 1)
  const broker = cluster.simulated.brokers[id - 1]!
  await broker.stop()
  try {
    return await act(running, id)
  } finally {
    broker.start()
    await eventually(async () => expect(await cluster.leaderOf(logOf(name))).toMatchObject({ id }), LIMIT_MS)
  }
}

test.each([
  ['with-messages', ['first']],
  ['without-messages', []],
])(
  'Platformatic commits a transaction that began while its coordinator was stopped: %s',
  async (topic, values) => {
    const { producer, transaction } = await withoutCoordinator(topic, async (bootstrapBrokers) => {
      const producer = new Producer({
        clientId: topic,
        transactionalId: topic,
        bootstrapBrokers,
        serializers: stringSerializers,
        idempotent: true,
        retries: 10,
        timeout: LIMIT_MS,
      })
      const transaction = await producer.beginTransaction()
      for (const value of values) await transaction.send({ messages: [{ topic, value }] })
      return { producer, transaction }
    })
    const consumer = new Consumer({ clientId: topic, groupId: topic, bootstrapBrokers: cluster.kafkaBrokers })
    try {
      await transaction.addConsumer(consumer)
      await transaction.commit()
    } finally {
      await Promise.all([producer.close(), consumer.close()])
    }
    expect(await valuesOf(topic)).toEqual(values)
  },
)

test("Platformatic's admin client and other libraries are not sent to a stopped broker", () =>
  withoutCoordinator('others', async (bootstrapBrokers, stoppedId) => {
    const admin = new Admin({ clientId: 'admin', bootstrapBrokers })
    expect(await admin.listGroups().finally(() => admin.close())).toEqual(new Map())

    const describeTo = async (clientSoftwareName: string | undefined, version: number) => {
      const client = await WireClient.open(bootstrapBrokers[0]!)
      if (clientSoftwareName !== undefined) await client.send(API_VERSIONS, 3, { clientSoftwareName })
      const { brokers, topics } = await client.send(METADATA, version, { topics: [{ name: 'others' }] })
      client.socket.destroy()
      expect(topics[0]!.partitions[0]!.offlineReplicas).toEqual([stoppedId])
      return brokers.length
    }
    expect(await describeTo('librdkafka', 12)).toBe(2)
    expect(await describeTo(undefined, 6)).toBe(2)
    expect(await describeTo(undefined, 12)).toBe(3)
  }))
