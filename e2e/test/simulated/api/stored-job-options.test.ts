import { expect, test } from '@jest/globals'
import { decodeRecords, JOB_OPTIONS, retryOptionsOf } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

const OPTIONS = { priority: -7, maxDeliveries: 1, backoffMs: 500, retryDelayMaxMs: 9000 }
const STORED = [
  '-7',
  '{"deliveriesMax":1,"retryDelayMs":500,"retryBackoff":"exponential","retryDelayMsMax":9000,"retryJitter":true}',
]
const RELAYED = {
  source: { id: 'outbox', position: 1 },
  messages: [{ message: 'a', priority: '4' }],
}

const post = (body: object) => sluice.request('POST', `/topics/${topic}/messages`, body)
const recordsOf = (name: string) =>
  cluster.simulated.brokers[0]!.database.partitions()
    .filter((partition) => partition.topic === name)
    .flatMap(({ batches }) => batches.flatMap((batch) => decodeRecords(batch)))

/** Waits until the database has this many messages, and returns the values of their options' headers. */
async function stored(count: number, name = topic): Promise<string[][]> {
  await eventually(() => expect(recordsOf(name)).toHaveLength(count), 60_000)
  return recordsOf(name).map(({ headers }) =>
    headers
      .filter(({ key }) => key === 'sluice.priority' || key === 'sluice.retry')
      .map(({ value }) => Buffer.from(value!).toString()),
  )
}

useCluster({ brokers: 1, topics: { prefix: 'options', partitions: 1 } })

test('every kind of publish stores the options, and the priority 0 stores nothing', async () => {
  await sluice.publish(topic, 'a', OPTIONS)
  await sluice.publishAll(topic, [{ value: 'b', ...OPTIONS }, { value: 'c' }])
  await post({ message: 'd', priority: 0, max_deliveries: null })
  await post({ message: 'e', retry_jitter: false, retry_delay_ms: 0 })
  await post(RELAYED)
  expect(await stored(6)).toEqual([STORED, STORED, [], [], ['{"retryDelayMs":0,"retryJitter":false}'], ['4']])
})

test.each(JOB_OPTIONS)(
  'the cluster and the library accept the same values of $field',
  async ({ field, type }) => {
    const name = field.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase())
    for (const value of ['high', 1.5, {}, ...('min' in type ? [type.min - 1, type.max + 1] : [])]) {
      await expect(post({ messages: ['a', { message: 'b', [field]: value }] })).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
        response: { field: `messages[1].${field}` },
      })
      await expect(sluice.publishAll(topic, [{ value: 'row', [name]: value }])).rejects.toMatchObject({
        code: 'INVALID_MESSAGE',
      })
    }
    const valid = 'min' in type ? [type.min, type.max] : 'choices' in type ? type.choices : [true, false]
    for (const value of valid) await sluice.publish(topic, 'a', { [name]: value })
    expect(await stored(valid.length)).toEqual(valid.map((value) => [expect.stringContaining(String(value))]))
  },
)

test('a delayed job keeps its options when it is due, moved or promoted, also after a restart', async () => {
  await joinGroup(sluice, topic)
  const delayed = async (delayMs: number) =>
    sluice.job(await sluice.publish(topic, 'a', { ...OPTIONS, delayMs }))
  const [moved, promoted] = [await delayed(3_600_000), await delayed(3_600_000)]
  await delayed(1000)
  cluster.losePower()
  await cluster.up()
  await moved.reschedule({ delayMs: 1000 })
  await promoted.promote()
  expect(await stored(3)).toEqual([STORED, STORED, STORED])
})

test('a schedule gives its options to ticks and extra runs, and keeps them through an edit', async () => {
  await sluice.schedule(topic, 's', { every: 1000, limit: 2, ...OPTIONS })
  await stored(2)
  const [listed] = await sluice.schedules(topic)
  expect(listed).toMatchObject({ priority: -7, maxDeliveries: 1, retryDelayMs: 500 })
  expect(await sluice.schedule(topic, 's', listed!)).toMatchObject({ changed: false })
  expect(await sluice.schedule(topic, 's', { ...listed, priority: 2 })).toMatchObject({ changed: true })
  await sluice.runSchedule(topic, 's')
  expect(await stored(3)).toEqual([STORED, STORED, ['2', STORED[1]]])
})

test('a unique job exists once, with the options of its first publish', async () => {
  await sluice.publish(topic, 'a', { dedupKey: 'one', priority: 1 })
  expect(await sluice.publish(topic, 'a', { dedupKey: 'one', ...OPTIONS })).toMatchObject({
    duplicate: true,
  })
  expect(await stored(1)).toEqual([['1']])
})

test('a reused idempotency key drops only a message with the same options', async () => {
  for (const priority of [1, 1, 2])
    await fetch(`${cluster.simulated.url}/topics/${topic}/messages`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': 'reused' },
      body: JSON.stringify({ message: 'a', priority }),
    })
  expect(await stored(2)).toEqual([['1'], ['2']])
})

test('a dead letter keeps the options, but its retry policy applies only to a republished copy', async () => {
  await sluice.publish(topic, 'a', OPTIONS)
  const group = await joinGroup(sluice, topic, { max_deliveries: 1 })
  await group.settle('nack', await group.take())
  expect(await stored(1, `${topic}.dead`)).toEqual([STORED])
  expect(retryOptionsOf(recordsOf(`${topic}.dead`)[0]!)).toBeUndefined()
  await sluice.request('POST', `/topics/${topic}.dead/redrive`, { to: 'topic' })
  expect(await stored(2)).toEqual([STORED, STORED])
  expect(retryOptionsOf(recordsOf(topic)[1]!)).toMatchObject({ deliveriesMax: 1 })
})
