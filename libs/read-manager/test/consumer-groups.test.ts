import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { publish, type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A', 2)
  await publish(running.cluster, { topic: 'A', partition: 1 }, ['a', 'b', 'c'])
})

afterEach(() => running.stop())

async function join(fields: object = {}, at = running): Promise<Record<string, unknown>> {
  return (await at.call('POST', '/consumer/register', { topic: 'A', group: 'billing', ...fields })).body
}

test('readers of a group share its consumer, also when they come at once and to different managers', async () => {
  const other = await runReadManager({}, running.cluster)
  const consumers = (): number => [...running.cluster.metadata.state.healthChecks('consumer')].length
  const before = consumers()
  try {
    const answers = await Promise.all([join(), join({}, other), join(), join({}, other)])
    const ids = new Set(answers.map((answer) => Number(answer['consumer_id'])))
    expect(ids.size).toBe(1)
    const [id] = [...ids]
    expect(answers[0]).toMatchObject({ status: 'success', group: 'billing', topic: 'A' })
    const messages = [await running.consume(id!, 'A'), await other.consume(id!, 'A')]
    expect(messages.map(({ body }) => body['message']).sort()).toEqual(['a', 'b'])
    // Nothing is left of the consumers that came second.
    expect(consumers()).toBe(before + 1)
  } finally {
    await other.stop()
  }
})

test('a group starts where its first reader wanted, and goes on from there for all others', async () => {
  const first = await join({ start: 'latest' })
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['d'])
  const second = await join({ start: 'earliest' })
  expect(second['consumer_id']).toBe(first['consumer_id'])
  expect((await running.consume(Number(second['consumer_id']), 'A')).body).toMatchObject({ message: 'd' })
})

test('a reader that wants other settings than the group has is refused, and told which', async () => {
  await join({ ack: 'each', lease_ms: 5000 })
  expect(await join({ ack: 'each', lease_ms: 5000 })).toMatchObject({ status: 'success' })
  const refused = { status: 'failure', code: 'GROUP_MISMATCH' }
  expect(await join()).toMatchObject({ ...refused, field: 'ack' })
  expect(await join({ ack: 'each', lease_ms: 6000 })).toMatchObject({ ...refused, field: 'lease_ms' })
  expect(await join({ ack: 'each', lease_ms: 5000, order: 'key' })).toMatchObject({
    ...refused,
    field: 'order',
  })
  for (const group of ['', 'a/b', 7])
    expect(await join({ group })).toMatchObject({ code: 'INVALID_REQUEST', field: 'group' })
  expect(await join({ topic: 'none' })).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})

test('partitions are shared out among the members of a group, which read each in order', async () => {
  const consumer_id = Number((await join({ ack: 'each', order: 'partition' }))['consumer_id'])
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['x', 'y'])
  const ask = async (member?: string): Promise<readonly Record<string, unknown>[]> => {
    const { body } = await running.consume(consumer_id, 'A', { max_messages: 2, member })
    return body['messages'] as readonly Record<string, unknown>[]
  }
  const textsOf = (messages: readonly Record<string, unknown>[]) => messages.map(({ message }) => message)
  const first = await ask('one')
  expect(textsOf(first)).toEqual(['a', 'b'])
  expect(textsOf(await ask('two'))).toEqual(['x', 'y'])
  expect([await ask('one'), await ask()]).toEqual([[], []])
  const members = async () =>
    (
      (await running.call('GET', '/groups/billing')).body['topics'] as readonly {
        readonly members: readonly unknown[]
      }[]
    )[0]!.members
  expect(await members()).toEqual([
    { member: 'one', partitions: ['A.1'] },
    { member: 'two', partitions: ['A.2'] },
  ])
  const ack_ids = first.map(({ ack_id }) => ack_id)
  await running.call('POST', '/consumer/ack', { consumer_id, topic: 'A', ack_ids })
  const left = await running.call('POST', '/consumer/leave', { consumer_id, topic: 'A', member: 'one' })
  expect(left.body).toMatchObject({ status: 'success', member: 'one' })
  const { body } = await running.consume(consumer_id, 'A', { max_messages: 9, wait_ms: 5000, member: 'two' })
  expect(body['messages']).toMatchObject([{ message: 'c' }])
})

test('a consumer whose partitions have many readers has no members', async () => {
  for (const registration of [{}, { ack: 'each', group: 'others' }]) {
    const consumerId = Number((await join(registration))['consumer_id'])
    const { body } = await running.consume(consumerId, 'A', { member: 'one' })
    expect(body).toMatchObject({ code: 'INVALID_REQUEST', field: 'member' })
  }
})

test('groups are listed with what is left for them', async () => {
  await running.createTopic('B')
  await running.register('A')
  const a = Number((await join())['consumer_id'])
  const b = Number((await join({ topic: 'B', ack: 'manual' }))['consumer_id'])
  await running.consume(a, 'A')
  const list = [
    { group: 'billing', topic: 'A', consumer_id: a, ack: 'auto', paused: false },
    { group: 'billing', topic: 'B', consumer_id: b, ack: 'manual', paused: false },
  ]
  expect((await running.call('GET', '/groups')).body).toMatchObject({ groups: list, message: '2 groups' })
  expect((await running.call('GET', '/groups/billing')).body).toMatchObject({
    group: 'billing',
    topics: [
      {
        topic: 'A',
        consumer_id: a,
        lag: 2,
        partitions: [
          { partition: 'A.1', cursor: 1, end: 3, lag: 2 },
          { partition: 'A.2', cursor: 0, end: 0, lag: 0 },
        ],
      },
      { topic: 'B', consumer_id: b, lag: 0 },
    ],
  })
  expect(await running.call('GET', '/groups/none')).toMatchObject({
    status: 404,
    body: { code: 'GROUP_NOT_FOUND', field: 'group' },
  })
})
