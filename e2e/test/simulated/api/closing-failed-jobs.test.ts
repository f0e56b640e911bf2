import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { cluster, useCluster } from '../fixture.js'

const LIMIT_MS = 60_000

// Only this level removes a partition that has messages.
useCluster({ featureLevel: RUNNING_LEVELS.min, env: { SLUICE_CLOSED_PARTITION_GRACE_MS: '1000' } })

const closingOf = async (topic: string) => (await cluster.api.must('GET', `/topics/${topic}`))['closing']

/** Closes a partition that has one message, and returns a function that receives and settles that message. */
async function closeWithMessage(topic: string): Promise<(how: 'ack' | 'nack') => Promise<void>> {
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: topic, partitions: 1 })
  await api.must('PATCH', `/topics/${topic}`, { partitions: 2 })
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    topic,
    group: 'workers',
    ack: 'each',
    deliveries_max: 1,
  })
  const producer_id = await api.registerProducer(topic)
  await api.must('POST', '/producer/produce', {
    producer_id,
    topic_name: topic,
    message: 'job',
    partition: 2,
  })
  await api.must('PATCH', `/topics/${topic}`, { partitions: 1 })
  return async (how) => {
    const { messages } = await api.must('POST', '/consumer/consume', {
      consumer_id,
      topic,
      max_messages: 1,
      wait_ms: 5000,
    })
    await api.must('POST', `/consumer/${how}`, {
      consumer_id,
      topic,
      ack_ids: [(messages as { ack_id: string }[])[0]!.ack_id],
    })
  }
}

test('a closing partition stays until its failed job has been redriven and completed', async () => {
  const settle = await closeWithMessage('mails')
  await settle('nack')
  await delay(15_000)
  expect(await closingOf('mails')).toEqual(['mails.2'])
  await cluster.api.must('POST', '/topics/mails.dead/redrive', {})
  await settle('ack')
  await eventually(async () => expect(await closingOf('mails')).toEqual([]), LIMIT_MS)
})

test('a closing partition of a dead-letter topic stays after a group has read it', async () => {
  const settle = await closeWithMessage('orders.dead')
  await settle('ack')
  await delay(15_000)
  expect(await closingOf('orders.dead')).toEqual(['orders.dead.2'])
})
