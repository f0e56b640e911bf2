import { beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { readAll } from '../../../src/workload/background-load.js'
import { committed, GroupClients } from '../../kafka/group-clients.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

const LIMIT_MS = 60_000

let clients: GroupClients

useCluster({ env: { SLUICE_CLOSED_PARTITION_GRACE_MS: '0' } })
beforeAll(() => {
  clients = new GroupClients(cluster)
  onCleanup(() => clients.close())
})

test('Kafka clients work while a closing partition has messages, and keep their offsets when it is removed', async () => {
  const { api } = cluster
  const topic = 'shrunk'
  const closing = async (): Promise<unknown> => (await api.must('GET', `/topics/${topic}`))['closing']
  await api.must('POST', '/topics', { topic_name: topic, partitions: 1 })
  await api.must('PATCH', `/topics/${topic}`, { partitions: 2 })
  const message = { producer_id: await api.registerProducer(topic), topic_name: topic, message: 'held' }
  await api.must('POST', '/producer/produce', { ...message, partition: 2 })
  await api.must('PATCH', `/topics/${topic}`, { partitions: 1 })
  // The closing partition is now between two open ones.
  await api.must('PATCH', `/topics/${topic}`, { partitions: 2 })

  const admin = await clients.admin()
  const producer = await clients.producer()
  const send = (round: string): Promise<unknown> =>
    producer.send({
      topic,
      messages: [0, 1].map((partition) => ({ partition, value: `${round}${partition}` })),
    })
  await send('a')
  const member = await clients.join('readers', topic)
  await eventually(async () => expect(await committed(admin, 'readers', topic)).toEqual([1, 1]), LIMIT_MS)
  await member.consumer.disconnect()
  const sought = await api.must('POST', '/kafka-groups/readers/seek', { topic_name: topic, to: 'latest' })
  expect(sought['partitions']).toEqual([
    { partition: 'shrunk.1', cursor: 1 },
    { partition: 'shrunk.3', cursor: 1 },
  ])
  expect(await closing()).toEqual(['shrunk.2'])
  expect((await readAll(api, topic)).sort()).toEqual(['a0', 'a1', 'held'])

  const next = await clients.join('readers', topic)
  await api.must('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
  await eventually(async () => expect(await closing()).toEqual([]), LIMIT_MS)
  await api.must('PATCH', `/topics/${topic}`, { retention_ms: null })
  await send('b')
  await eventually(async () => expect(await committed(admin, 'readers', topic)).toEqual([2, 2]), LIMIT_MS)
  expect([...member.received, ...next.received].sort()).toEqual(['a0', 'a1', 'b0', 'b1'])
})
