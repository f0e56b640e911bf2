import { beforeAll, expect, test } from '@jest/globals'
import { cluster, useCluster } from '../fixture.js'

interface Consumer {
  readonly consumer_id: number
  readonly topic_name: string
}

let paused: Consumer

async function createTopic(topic_name: string): Promise<void> {
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name })
  const producer_id = await api.registerProducer(topic_name)
  await api.must('POST', '/producer/produce', { producer_id, topic_name, messages: ['one', 'two', 'three'] })
}

async function joinGroup(): Promise<Consumer> {
  const registration = { topic_name: 'orders', group: 'billing', ack: 'auto' }
  const { consumer_id } = await cluster.api.must('POST', '/consumer/register', registration)
  return { consumer_id: Number(consumer_id), topic_name: 'orders' }
}

const consume = (consumer: Consumer): Promise<unknown> =>
  cluster.api.must('POST', '/consumer/consume', consumer)

async function consumeTwoAsGroup(): Promise<void> {
  await createTopic('orders')
  const members = await Promise.all([joinGroup(), joinGroup(), joinGroup()])
  expect(new Set(members.map((member) => member.consumer_id)).size).toBe(1)
  expect(await consume(members[0])).toMatchObject({ message: 'one' })
  expect(await consume(members[1])).toMatchObject({ message: 'two' })
}

async function consumeOneAndPause(): Promise<Consumer> {
  await createTopic('paused')
  const consumer = { consumer_id: await cluster.api.registerConsumer('paused'), topic_name: 'paused' }
  expect(await consume(consumer)).toMatchObject({ message: 'one' })
  expect(await cluster.api.must('POST', '/consumer/pause', consumer)).toMatchObject({ paused: true })
  return consumer
}

useCluster({ brokers: 3 })
beforeAll(async () => {
  ;[paused] = await Promise.all([consumeOneAndPause(), consumeTwoAsGroup()])
  cluster.losePower()
  await cluster.up()
})

test('members that only know the name of their group resume at its position after the whole cluster was killed', async () => {
  expect(await consume(await joinGroup())).toMatchObject({ message: 'three' })
  expect(await cluster.api.must('GET', '/groups/billing')).toMatchObject({
    topics: [{ topic: 'orders', lag: 0 }],
  })
})

test('a paused consumer stays paused when the whole cluster is killed, and resumes at its position', async () => {
  const { api } = cluster
  // Both read managers are asked.
  for (let request = 0; request < 4; request++)
    expect(await api.post('/consumer/consume', paused)).toMatchObject({
      status: 404,
      body: { code: 'NO_MESSAGES', message: `consumer ${paused.consumer_id} is paused` },
    })
  const waiting = api.post('/consumer/consume', { ...paused, wait_ms: 30_000 })
  expect(await api.must('POST', '/consumer/resume', paused)).toMatchObject({ paused: false })
  expect((await waiting).body).toMatchObject({ message: 'two' })
  expect(await consume(paused)).toMatchObject({ message: 'three' })
})
