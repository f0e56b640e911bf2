import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import type { ManagerResponse } from '@sluice/broker/testing'
import { RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { publish, type Running, runReadManager } from './running-read-manager.js'

interface Delivered {
  readonly message: string
  readonly partition: string
  readonly offset: number
  readonly ack_id: string
  readonly delivery_count: number
}

let running: Running
let consumer: number

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A', 2)
  consumer = await running.register('A', { ack: 'each', retry_delay_ms: 0, deliveries_max: 2 })
})
afterEach(() => running.stop())

async function take(max: number, more: Record<string, unknown> = {}): Promise<readonly Delivered[]> {
  const { body } = await running.consume(consumer, 'A', { max_messages: max, ...more })
  return body['messages'] as readonly Delivered[]
}

const texts = (messages: readonly Delivered[]): readonly string[] => messages.map(({ message }) => message)

function settle(
  how: 'ack' | 'nack' | 'extend',
  messages: readonly Delivered[],
  more = {},
): Promise<ManagerResponse> {
  return running.request('POST', `/consumer/${how}`, {
    consumer_id: consumer,
    topic: 'A',
    ack_ids: messages.map(({ ack_id }) => ack_id),
    ...more,
  })
}

describe('a consumer that acknowledges each message', () => {
  test('shares its messages among workers, and redelivers nacked ones', async () => {
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['a', 'b'])
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['x'])
    const [one, other] = [await take(2), await take(2)]
    expect([...texts(one), ...texts(other)].sort()).toEqual(['a', 'b', 'x'])
    expect(await take(9)).toEqual([])
    const [first, ...rest] = [...one, ...other]
    expect((await settle('ack', rest)).body).toMatchObject({ status: 'success', acknowledged: 2 })
    expect((await settle('nack', [first!], { error: 'no paper' })).body).toMatchObject({ returned: 1 })
    expect(await take(9)).toMatchObject([{ message: first!.message, delivery_count: 2 }])
    // Dashboards rely on this label for nacks.
    const { body } = await running.manager.app.inject('/metrics')
    expect(body).toMatch(/^sluice_settled_messages_total\{.*settlement="return".*\} 1$/m)
  })

  test('is told which leases it has lost, and the other messages are settled', async () => {
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['a', 'b'])
    const late = await take(2)
    expect((await settle('extend', late, { lease_ms: 5000 })).body).toMatchObject({ extended: 2 })
    running.cluster.partition('A', 1).aheadMs += 6000
    const [again] = await take(1)
    expect(again).toMatchObject({ message: 'a', delivery_count: 2 })
    const { status, body } = await settle('ack', late)
    expect([status, body]).toMatchObject([
      409,
      { code: 'LEASE_EXPIRED', outcome: 'unknown', ack_ids: [late[0]!.ack_id] },
    ])
    expect(await take(9)).toEqual([])
    expect((await settle('ack', [again!])).status).toBe(200)
  })

  test('waits for both new and redelivered messages', async () => {
    const waiting = take(1, { wait_ms: 10_000 })
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['a'])
    const [message] = await waiting
    const next = take(1, { wait_ms: 10_000 })
    await settle('nack', [message!], { delay_ms: 50 })
    expect(await next).toMatchObject([{ message: 'a', delivery_count: 2 }])
  })

  test('is told how long a long poll waited before its messages were leased', async () => {
    // The partitions elect their leaders on first use.
    await take(1)
    const waiting = running.consume(consumer, 'A', { max_messages: 1, wait_ms: 20_000 })
    await eventually(() =>
      expect(running.cluster.calls.map(({ method }) => method)).toContain(RpcMethod.SUBSCRIBE),
    )
    running.clock.advance(700)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['a'])
    expect((await waiting).body).toMatchObject({ count: 1, waited_ms: 700 })
  })

  test('gets a message alone when it is delivered for the last time, whatever comes in other partitions', async () => {
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['poison'])
    const first = await take(9)
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['x', 'y'])
    expect((await settle('nack', first)).status).toBe(200)
    // Partitions are read round-robin, so the message arrives although the other one is never empty.
    const responses: (readonly string[])[] = []
    while (!responses.flat().includes('poison')) {
      responses.push(texts(await take(9)))
      await publish(running.cluster, { topic: 'A', partition: 2 }, ['more'])
      expect(responses.length).toBeLessThan(4)
    }
    expect(responses.at(-1)).toEqual(['poison'])
  })

  test('finds a failing message in the dead-letter topic once, with its origin', async () => {
    await publish(running.cluster, { topic: 'A', partition: 1 }, [
      {
        value: Buffer.from('poison'),
        key: Buffer.from('k'),
        headers: [{ key: 'h', value: Buffer.from('1') }],
      },
      'good',
    ])
    for (const error of ['first', 'second']) {
      const messages = await take(9)
      const poison = messages.filter(({ message }) => message === 'poison')
      await settle(
        'ack',
        messages.filter(({ message }) => message !== 'poison'),
      ).catch(() => undefined)
      expect((await settle('nack', poison, { error })).status).toBe(200)
    }
    expect(await take(9)).toEqual([])
    const reader = await eventually(() => running.register('A.dead'))
    const { body } = await running.consume(reader, 'A.dead', { max_messages: 9, wait_ms: 5000 })
    expect(body['messages']).toMatchObject([
      {
        partition: 'A.dead.1',
        message: 'poison',
        key: 'k',
        headers: {
          h: '1',
          'dead-letter-topic': 'A',
          'dead-letter-partition': 'A.1',
          'dead-letter-offset': '0',
          'dead-letter-consumer': String(consumer),
          'dead-letter-deliveries': '2',
          'dead-letter-error': 'second',
        },
      },
    ])
    await eventually(async () => {
      const { body: size } = await running.request('GET', `/size?consumer_id=${consumer}&topic=A`)
      expect(size).toMatchObject({ size: 0 })
    })

    const redrive = (fields = {}): Promise<ManagerResponse> =>
      running.request('POST', '/topics/A.dead/redrive', fields)
    expect((await redrive({ dry_run: true })).body).toMatchObject({ moved: 1, left: 1, dry_run: true })
    expect((await redrive()).body).toMatchObject({ moved: 1, left: 0, dry_run: false })
    expect((await redrive()).body).toMatchObject({ moved: 0, left: 0 })
    const late = await running.register('A.dead', { auto_offset_reset: 'none' })
    expect((await running.consume(late, 'A.dead', { max_messages: 9 })).body).toEqual({
      status: 'success',
      count: 0,
      messages: [],
    })
    const again = await take(9)
    expect(again).toMatchObject([{ partition: 'A.1', message: 'poison', key: 'k', delivery_count: 1 }])
    expect(again[0]).toMatchObject({ headers: { h: '1' } })
    expect(Object.keys((again[0] as unknown as { headers: object }).headers)).toEqual(['h'])
  })

  test('loses no message when a response is lost', async () => {
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['a', 'b'])
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.LEASE) return response
      throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
    }
    running.timeOutFailuresOf(RpcMethod.LEASE)
    expect((await running.consume(consumer, 'A', { max_messages: 9 })).status).toBeGreaterThanOrEqual(500)
    running.cluster.script = (_call, next) => next()
    await eventually(async () => {
      const messages = await take(9)
      expect(messages).toMatchObject([
        { message: 'a', delivery_count: 1 },
        { message: 'b', delivery_count: 1 },
      ])
    })
  })
})

test.each([
  [{ ack: 'auto', lease_ms: 5000 }, 'lease_ms'],
  [{ lease_ms: 5000 }, 'lease_ms'],
  [{ ack: 'each', lease_ms: 10 }, 'lease_ms'],
  [{ ack: 'each', deliveries_max: 0 }, 'deliveries_max'],
  [{ ack: 'each', dead_letter_topic: 'a b' }, 'dead_letter_topic'],
  [{ ack: 'each', retry_backoff: 'never' }, 'retry_backoff'],
  [{ ack: 'all' }, 'ack'],
])('a registration with %j names the field at fault', async (fields, field) => {
  const { status, body } = await running.request('POST', '/consumer/register', { topic: 'A', ...fields })
  expect([status, body]).toMatchObject([400, { code: 'INVALID_REQUEST', field }])
})

test('ids and positions are each for their own kind of consumer', async () => {
  await publish(running.cluster, { topic: 'A', partition: 1 }, ['a'])
  const [message] = await take(1)
  const position = { consumer_id: consumer, topic: 'A', partition: 1, offset: 0 }
  expect((await running.request('POST', '/consumer/ack', position)).body).toMatchObject({ field: 'offset' })
  const manual = await running.register('A', { ack: 'manual' })
  const ids = { consumer_id: manual, topic: 'A', ack_ids: [message!.ack_id] }
  expect((await running.request('POST', '/consumer/ack', ids)).body).toMatchObject({ field: 'ack_ids' })
  expect((await running.request('POST', '/consumer/ack', { ...ids, ack_ids: ['1.2'] })).status).toBe(400)
})

test('a dead-letter topic that does not exist yet says when it is created', async () => {
  expect((await running.request('POST', '/consumer/register', { topic: 'A.dead' })).body).toMatchObject({
    code: 'TOPIC_NOT_FOUND',
    message: expect.stringContaining('is created when its first dead letter arrives'),
  })
})

test('a member that omits the ack mode of its group is told what to send', async () => {
  await running.register('A', { group: 'g', ack: 'each' })
  expect(
    (await running.request('POST', '/consumer/register', { topic: 'A', group: 'g' })).body,
  ).toMatchObject({
    code: 'GROUP_MISMATCH',
    message: expect.stringContaining('when ack is omitted. Send "ack": "each" to join'),
  })
})
