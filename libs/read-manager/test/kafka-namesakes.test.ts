import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import type { Script } from '@sluice/broker/testing'
import { encodeJson, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { publish, type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
  const { cluster } = running
  await running.createTopic('A', 2)
  cluster.metadata.propose({ kind: 'create-group-log', at: 0 })
  await publish(cluster, { topic: 'A', partition: 1 }, ['a', 'b', 'c'])
  await publish(cluster, { topic: 'A', partition: 2 }, ['x'])
  commit(2)
})

afterEach(() => running.stop())

/** Overrides the response to one RPC method. */
function script(method: number, respond: Script): void {
  const { script: earlier } = running.cluster
  running.cluster.script = (call, next) => (call.method === method ? respond : earlier)(call, next)
}

/** Gives every Kafka group an offset in A.1, and none in A.2. */
function commit(offset: number, memberCount = 0): void {
  const offsets = [[running.cluster.groupOf('A'), offset]]
  const group = { group: 'g', state: 'Empty', topics: ['A'], generation: 1, assignor: '', members: [] }
  script(RpcMethod.KAFKA_GROUPS, () => encodeJson([{ ...group, memberCount, offsets }]))
}

const deleteKafkaGroup = (): void => script(RpcMethod.KAFKA_GROUPS, () => encodeJson([]))

function fail(): never {
  throw new BrokerError('INTERNAL', 'scripted failure')
}

const join = async (more: object = {}, manager = running) =>
  (
    await manager.request('POST', '/consumer/register', {
      topic: 'A',
      group: 'g',
      ack: 'auto',
      start: 'kafka',
      ...more,
    })
  ).body

async function received(joined: Record<string, unknown>): Promise<string[]> {
  const { body } = await running.consume(Number(joined['consumer_id']), 'A', { max_messages: 10 })
  return (body['messages'] as { message: string }[]).map(({ message }) => message).sort()
}

const groups = () => [...running.cluster.metadata.state.groupConsumers()]

describe('a new group with start: kafka', () => {
  test.each(['auto', 'manual', 'each'])(
    'and ack: %s continues at the committed offsets, and elsewhere at the oldest message',
    async (ack) => {
      const joined = await join({ ack })
      expect(joined).not.toHaveProperty('warnings')
      expect(await received(joined)).toEqual(['c', 'x'])
    },
  )

  test('is created once by concurrent workers, and then no longer depends on the Kafka group', async () => {
    const joined = await Promise.all([join(), join(), join()])
    commit(0, 1)
    joined.push(await join())
    deleteKafkaGroup()
    joined.push(await join())
    expect(new Set(joined.map((one) => one['consumer_id'])).size).toBe(1)
    expect(await received(joined[0])).toEqual(['c', 'x'])
  })

  test.each([
    ['there is no Kafka group', deleteKafkaGroup, 'GROUP_NOT_FOUND'],
    ['the Kafka group has no offset in the topic', () => commit(-1, 1), 'GROUP_NOT_FOUND'],
    ['the Kafka group has members', () => commit(2, 1), 'GROUP_NOT_EMPTY'],
    ['an offset is after the end', () => commit(4), 'OFFSET_OUT_OF_RANGE'],
    ['the coordinator fails', () => script(RpcMethod.KAFKA_GROUPS, fail), 'INTERNAL'],
  ])('is not created if %s', async (_name, prepare, code) => {
    prepare()
    expect(await join()).toMatchObject({ code })
    expect(groups()).toEqual([])
  })

  test('does not exist until every partition has moved, so an attempt that stops half way can be repeated', async () => {
    const { cluster } = running
    let resume: (() => void) | undefined
    script(RpcMethod.SEEK, (_call, next) =>
      resume === undefined ? new Promise<void>((resolve) => (resume = resolve)).then(fail) : next(),
    )
    const stalled = join()
    await eventually(() => expect(cluster.callsOf(RpcMethod.SEEK)).toHaveLength(2))
    expect(groups()).toEqual([])
    const joined = await join()
    resume!()
    expect(await stalled).toMatchObject({ code: 'INTERNAL' })
    expect(await received(joined)).toEqual(['c', 'x'])
  })

  test('needs a name and a topic', async () => {
    expect(await join({ group: undefined })).toMatchObject({ code: 'INVALID_REQUEST', field: 'start' })
    expect(await join({ topic: 'B' })).toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  })
})

describe('a new group without a start position', () => {
  test.each([
    ['the Kafka group has offsets in the topic', () => commit(2), 'START_REQUIRED'],
    ['the coordinator fails', () => script(RpcMethod.KAFKA_GROUPS, fail), 'INTERNAL'],
  ])('is not created if %s', async (_name, prepare, code) => {
    prepare()
    expect(await join({ start: undefined })).toMatchObject({ code })
    const queue = await running.request('POST', '/queue/create', { topic: 'A', group: 'g' })
    expect(queue.body).toMatchObject({ code })
    expect(groups()).toEqual([])
  })

  test('joins the group that an explicit start has created', async () => {
    const { consumer_id } = await join({ start: 'earliest' })
    expect(await join({ start: undefined })).toMatchObject({ consumer_id })
  })

  test.each([
    ['there is no Kafka group', deleteKafkaGroup],
    ['the Kafka group has no offset in the topic', () => commit(-1)],
  ])('starts at the oldest message if %s', async (_name, prepare) => {
    prepare()
    expect(await received(await join({ start: undefined }))).toEqual(['a', 'b', 'c', 'x'])
  })
})
