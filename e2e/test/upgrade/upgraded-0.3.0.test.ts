import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import type { Api } from '../../src/harness/api.js'
import { JOINING, smallBatches } from './small-batches.js'
import { describeUpgrade, HOUR_MS, type Scenario, WAIT_MS } from './upgrade-suite.js'

const topic = 'jobs'

interface Received {
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
}

async function join(api: Api, group: string, settings: object) {
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    topic,
    group,
    ack: 'each',
    ...settings,
  })
  const send = (route: string, body: object) =>
    api.must('POST', `/consumer/${route}`, { consumer_id, topic, ...body })
  return {
    consume: async (wait_ms = 0) =>
      (await send('consume', { max_messages: 10, wait_ms }))['messages'] as readonly Received[],
    settle: (route: 'ack' | 'nack', { ack_id }: Received, more = {}) =>
      send(route, { ack_ids: [ack_id], ...more }),
  }
}

function summary(messages: readonly Received[]): string[] {
  return messages.map(({ message, delivery_count }) => `${message} ${delivery_count}`)
}

const groups: Scenario = async ({ cluster: { api }, sluice: old }) => {
  const stores = (name: string, count: number) =>
    eventually(
      async () => expect((await api.must('GET', `/topics/${name}/messages`))['messages']).toHaveLength(count),
      WAIT_MS,
    )
  await old.createTopic(topic, { partitions: 1 })
  await old.publishAll(
    topic,
    ['a1', 'b1', 'a2', 'b2'].map((value) => ({ value, key: value.charAt(0) })),
  )
  const billing = await join(api, 'billing', { order: 'key', lease_ms: HOUR_MS })
  const [held, retried] = await billing.consume()
  await billing.settle('nack', retried!, { delay_ms: HOUR_MS, error: 'later' })
  const mail = await join(api, 'mail', { deliveries_max: 1 })
  const [poison, ...sent] = await mail.consume()
  await Promise.all([mail.settle('nack', poison!), ...sent.map((message) => mail.settle('ack', message))])
  expect(await mail.consume()).toEqual([])
  await stores('jobs.dead', 1)

  return async ({ sluice, kafkaAddresses }) => {
    await sluice.request('PATCH', '/topics/jobs', { replication_factor: 2 })
    await eventually(async () => {
      const two = { brokers: [expect.any(Number), expect.any(Number)] }
      expect((await api.must('GET', '/topics/jobs'))['replicas']).toMatchObject([two])
    }, WAIT_MS)

    expect(await billing.consume()).toEqual([])
    await billing.settle('ack', held!)
    await billing.settle('nack', retried!, { delay_ms: 0 })
    expect(summary(await billing.consume())).toEqual(['b1 2', 'a2 1'])
    expect(await sluice.request('POST', '/topics/jobs.dead/redrive')).toMatchObject({ moved: 1, left: 0 })
    expect(summary(await mail.consume(WAIT_MS / 3))).toEqual(['a1 1'])
    await stores(topic, 4)

    // Sources and delays work on the topic, and a Kafka group reads what the release wrote.
    const producer = { producer_id: await api.registerProducer(topic), topic }
    const sourced = { message: 'sourced', source: { id: 'import', position: 1 } }
    for (const fields of [sourced, sourced, { message: 'delayed', delay_ms: 1 }])
      await sluice.request('POST', '/producer/produce', { ...producer, ...fields })
    await stores(topic, 6)
    const args = [
      ...`-b ${kafkaAddresses[0]!} -G kafka -e -X auto.offset.reset=earliest`.split(' '),
      '-f',
      '%s%h ',
      topic,
    ]
    expect((await promisify(execFile)('kcat', args, { timeout: WAIT_MS })).stdout).toBe(
      'a1 b1 a2 b2 sourced delayed ',
    )
  }
}

describeUpgrade('0.3.0', JOINING, {
  'its small batches are joined, and transactions and filters work on their topic': smallBatches,
  'its groups continue with their leases, retries, blocked keys and dead letters': groups,
})
