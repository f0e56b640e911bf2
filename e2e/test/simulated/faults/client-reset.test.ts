import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, useCluster } from '../fixture.js'

useCluster({ brokers: 1 })

test.each([
  { afterMs: 900, redelivered: 1 },
  { afterMs: 1100, redelivered: 0 },
])(
  'a reset $afterMs ms after a response with ack: auto redelivers $redelivered messages',
  async ({ afterMs, redelivered }) => {
    const { api } = cluster
    const topic = { topic_name: `reset-${afterMs}` }
    await api.must('POST', '/topics', topic)
    const { producer_id } = await api.must('POST', '/producer/register', topic)
    const { consumer_id } = await api.must('POST', '/consumer/register', topic)
    await api.must('POST', '/producer/produce', { ...topic, producer_id, message: 'one' })
    const consume = async () =>
      (await api.must('POST', '/consumer/consume', { ...topic, consumer_id, max_messages: 10 }))['messages']
    expect(await consume()).toHaveLength(1)

    await delay(afterMs)
    currentWorld().network.dropConnections('test')
    await delay(1000)
    expect(await consume()).toHaveLength(redelivered)
  },
)

test('a reset right after a response with ack: each leaves the message with its worker until the lease expires', async () => {
  const { api } = cluster
  const topic = { topic_name: 'reset-leased' }
  await api.must('POST', '/topics', topic)
  const { producer_id } = await api.must('POST', '/producer/register', topic)
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    ...topic,
    ack: 'each',
    lease_ms: 5000,
  })
  await api.must('POST', '/producer/produce', { ...topic, producer_id, message: 'one' })
  const consume = async () =>
    (await api.must('POST', '/consumer/consume', { ...topic, consumer_id, max_messages: 10 }))['messages']
  expect(await consume()).toMatchObject([{ delivery_count: 1 }])

  currentWorld().network.dropConnections('test')
  await delay(4000)
  expect(await consume()).toEqual([])
  await delay(1500)
  expect(await consume()).toMatchObject([{ delivery_count: 2 }])
})
