import { expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import type { Reply } from '../../../src/harness/api.js'
import { sluice } from '../command.js'
import { cluster, useCluster } from '../fixture.js'

type Fields = Record<string, unknown>

useCluster({ brokers: 1 })

/** A topic with two partitions and the messages a, b and c in the first. Its group has the name of the topic. */
async function createTopic(topic: string) {
  const { api } = cluster
  await api.must('POST', '/topics', { topic, partitions: 2 })
  const producer_id = await api.registerProducer(topic)
  const publish = (partition: number, ...texts: readonly string[]) =>
    api.must('POST', '/producer/produce', {
      producer_id,
      topic,
      messages: texts.map((message) => ({ message, partition })),
    })
  await publish(1, 'a', 'b', 'c')
  const join = async (fields: object = {}): Promise<Fields> =>
    (await api.post('/consumer/register', { topic, group: topic, ack: 'auto', ...fields })).body
  const post = async (action: string, { consumer_id }: Fields, fields: object = {}): Promise<Fields> =>
    (await api.post(`/consumer/${action}`, { consumer_id, topic, ...fields })).body
  const take = async (member: Fields, fields: object = {}): Promise<readonly Fields[]> =>
    (await post('consume', member, { max_messages: 1, ...fields }))['messages'] as readonly Fields[]
  return { publish, join, post, take }
}

const alter = (group: string, fields: object): Promise<Reply> =>
  cluster.api.raw('PATCH', `/groups/${group}`, JSON.stringify(fields))
const describeGroup = async (group: string): Promise<readonly Fields[]> =>
  (await cluster.api.must('GET', `/groups/${group}`))['topics'] as readonly Fields[]
const textsOf = (messages: readonly Fields[]): unknown[] => messages.map(({ message }) => message)
const acksOf = (messages: readonly Fields[]): object => ({ ack_ids: messages.map(({ ack_id }) => ack_id) })

test('members that join at the same time share one consumer, and no other consumer is left', async () => {
  const { join, take } = await createTopic('race')
  const countConsumers = async (): Promise<number> =>
    ((await cluster.api.must('GET', '/health-checks?type=consumer'))['health_checks'] as unknown[]).length
  const before = await countConsumers()
  const members = await Promise.all([join(), join(), join(), join()])
  expect(new Set(members.map(({ consumer_id }) => consumer_id)).size).toBe(1)
  expect(members[0]).toMatchObject({ status: 'success', group: 'race', topic: 'race' })
  expect(textsOf([...(await take(members[0])), ...(await take(members[1]))])).toEqual(['a', 'b'])
  expect(await countConsumers()).toBe(before + 1)
})

test('a group starts where its first member asked', async () => {
  const { join, take, publish } = await createTopic('start')
  await join({ start: 'latest' })
  await publish(2, 'd')
  expect(textsOf(await take(await join({ start: 'earliest' }), { max_messages: 9 }))).toEqual(['d'])
})

test('a member changes the settings that it names, inherits the others, and keeps the position', async () => {
  const { join, take, post } = await createTopic('release')
  const first = await join({ ack: 'each', order: 'key', lease_ms: 60_000, retry_jitter: true })
  await post('ack', first, acksOf(await take(first)))
  const second = await join({
    ack: 'each',
    deliveries_max: 1,
    retry_jitter: false,
    dead_letter_topic: 'failed',
  })
  expect(second['consumer_id']).toBe(first['consumer_id'])
  expect(second['settings']).toEqual({
    auto_offset_reset: 'earliest',
    lease_ms: 60_000,
    deliveries_max: 1,
    dead_letter_topic: 'failed',
    on_dead_letter: 'skip',
    retry_delay_ms: 0,
    retry_backoff: 'fixed',
    retry_delay_max_ms: 3_600_000,
    retry_jitter: false,
    order: 'key',
  })
  expect((await join({ ack: 'each' }))['settings']).toEqual(second['settings'])

  const failed = await take(second)
  await post('nack', second, acksOf(failed))
  expect(textsOf([...failed, ...(await take(second, { wait_ms: 5000 }))])).toEqual(['b', 'c'])
  const deadLetters = async (): Promise<Fields[]> =>
    ((await cluster.api.get('/topics/failed/messages')).body['messages'] ?? []) as Fields[]
  await until(
    async () => (await deadLetters()).length > 0,
    30_000,
    () => 'no dead letter',
  )
  expect(await deadLetters()).toMatchObject([
    { message: 'b', headers: { 'dead-letter-group': 'release', 'dead-letter-deliveries': '1' } },
  ])
  const events = (await cluster.api.must('GET', '/audit-events?kind=consumer-changed'))[
    'audit_events'
  ] as Fields[]
  expect(
    events.filter(({ subject }) => subject === `consumer/${String(first['consumer_id'])}`),
  ).toMatchObject([
    { reason: expect.stringContaining('deliveries_max from 5 to 1'), by: expect.stringMatching(/^request /) },
  ])
})

test('a setting that cannot change, or does not fit the group, is rejected and changes nothing', async () => {
  const { join } = await createTopic('fixed')
  const { settings } = await join({ ack: 'each' })
  expect(await join({ ack: undefined })).toMatchObject({ code: 'GROUP_MISMATCH', field: 'ack' })
  for (const [fields, code, field] of [
    [{ order: 'key' }, 'GROUP_MISMATCH', 'order'],
    [{ window_ms: 50 }, 'INVALID_REQUEST', 'window_ms'],
    [{ on_dead_letter: 'block' }, 'INVALID_REQUEST', 'on_dead_letter'],
    [{ dead_letter_topic: 'fixed' }, 'INVALID_REQUEST', 'dead_letter_topic'],
    [{ deliveries_max: 0 }, 'INVALID_REQUEST', 'deliveries_max'],
  ] as const) {
    expect(await join({ ack: 'each', lease_ms: 6000, ...fields })).toMatchObject({ code, field })
    expect((await alter('fixed', { lease_ms: 6000, ...fields })).body).toMatchObject({ code, field })
  }
  expect((await join({ ack: 'each', order: 'key' }))['message']).toMatch(/has order any, .* asks for key\./)
  expect((await alter('fixed', {})).body).toMatchObject({ code: 'INVALID_REQUEST' })
  expect((await alter('fixed', { topic: 'none', lease_ms: 6000 })).body).toMatchObject({
    code: 'GROUP_NOT_FOUND',
  })
  expect(await join({ group: 'a/b' })).toMatchObject({ code: 'INVALID_REQUEST', field: 'group' })
  expect(await join({ topic: 'none' })).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  expect(await describeGroup('fixed')).toMatchObject([{ settings }])
})

test('a group is listed with its lag, and PATCH changes it in one topic or in all', async () => {
  const [one, two] = [await createTopic('one'), await createTopic('two')]
  await one.join({ group: 'both', ack: 'each', order: 'key' })
  await two.take(await two.join({ group: 'both' }))
  expect((await alter('both', { lease_ms: 5000 })).body).toMatchObject({ code: 'INVALID_REQUEST' })
  expect((await alter('both', { auto_offset_reset: 'none' })).status).toBe(200)
  expect((await alter('both', { topic: 'one', on_dead_letter: 'block' })).body).toMatchObject({
    topics: [{ topic: 'one', settings: { on_dead_letter: 'block' } }],
  })
  expect(await describeGroup('both')).toMatchObject([
    {
      topic: 'one',
      lag: 3,
      settings: { auto_offset_reset: 'none', lease_ms: 30_000, on_dead_letter: 'block' },
    },
    {
      topic: 'two',
      lag: 2,
      settings: { auto_offset_reset: 'none' },
      partitions: [
        { partition: 'two.1', cursor: 1, end: 3, lag: 2 },
        { partition: 'two.2', cursor: 0, end: 0, lag: 0 },
      ],
    },
  ])
  expect((await cluster.api.must('GET', '/groups'))['groups']).toContainEqual(
    expect.objectContaining({ group: 'both', topic: 'two', ack: 'auto', paused: false }),
  )
  expect(await cluster.api.get('/groups/none')).toMatchObject({
    status: 404,
    body: { code: 'GROUP_NOT_FOUND' },
  })
})

test('sluice group alter changes settings, and sluice group describe shows them', async () => {
  await (await createTopic('shell')).join({ ack: 'each' })
  const run = (line: string) => sluice(line.split(' '), cluster)
  expect(await run('group alter shell --lease 90s --retry-jitter on')).toMatchObject({ code: 0 })
  expect((await run('group describe shell')).output).toMatch(/lease_ms +90000\n[^]*retry_jitter +true\n/)
})

test('partitions are shared among the members of a group, which read each in order', async () => {
  const { join, take, post, publish } = await createTopic('ordered')
  const group = await join({ ack: 'each', order: 'partition' })
  await publish(2, 'x', 'y')
  const ask = (member?: string) => take(group, { max_messages: 2, member })
  const first = await ask('one')
  expect(textsOf(first)).toEqual(['a', 'b'])
  expect(textsOf(await ask('two'))).toEqual(['x', 'y'])
  expect([await ask('one'), await ask()]).toEqual([[], []])
  expect((await describeGroup('ordered'))[0]!['members']).toEqual([
    { member: 'one', partitions: ['ordered.1'] },
    { member: 'two', partitions: ['ordered.2'] },
  ])
  await post('ack', group, acksOf(first))
  expect(await post('leave', group, { member: 'one' })).toMatchObject({ status: 'success', member: 'one' })
  expect(textsOf(await take(group, { max_messages: 9, wait_ms: 5000, member: 'two' }))).toEqual(['c'])
})

test('a consumer whose partitions are not assigned has no members', async () => {
  const { join, post } = await createTopic('unordered')
  for (const fields of [{}, { ack: 'each', group: 'others' }])
    expect(await post('consume', await join(fields), { member: 'one' })).toMatchObject({
      code: 'INVALID_REQUEST',
      field: 'member',
    })
})
