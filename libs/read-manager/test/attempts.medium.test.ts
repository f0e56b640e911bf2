import { afterEach, describe, expect, test } from '@jest/globals'
import { type ManagerResponse, TestCluster } from '@sluice/broker/testing'
import { RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { PARTITION_TIMEOUT_MS, publish, type Running, runReadManager } from './running-read-manager.js'

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly headers: Readonly<Record<string, string>>
}

let closers: Closers
let running: Running
let consumer: number

afterEach(() => closers.closeAll())

/** Starts a cluster with the topic `A` of two partitions, and registers a consumer with `ack: each`. */
async function start(settings: object = {}): Promise<void> {
  closers = new Closers()
  const cluster = await TestCluster.start()
  closers.add('cluster', () => cluster.close())
  running = await runReadManager({}, cluster)
  closers.add('manager', () => running.stop())
  await running.createTopic('A', 2)
  consumer = await running.register('A', { ack: 'each', retry_delay_ms: 0, deliveries_max: 2, ...settings })
}

async function take(count = 10, more: object = {}): Promise<readonly Delivered[]> {
  const { body } = await running.consume(consumer, 'A', { max_messages: count, ...more })
  return body['messages'] as readonly Delivered[]
}

function settle(how: string, messages: readonly Delivered[], more: object = {}): Promise<ManagerResponse> {
  const ack_ids = messages.map(({ ack_id }) => ack_id)
  return running.request('POST', `/consumer/${how}`, { consumer_id: consumer, topic: 'A', ack_ids, ...more })
}

const lag = async (): Promise<unknown> =>
  (await running.request('GET', `/consumer/lag?consumer_id=${consumer}&topic=A`)).body

/** Waits for dead letters, without a consume request for `A`. */
function deadLetters(count: number): Promise<readonly Delivered[]> {
  return eventually(async () => {
    const reader = await running.register('A.dead')
    const { body } = await running.consume(reader, 'A.dead', { max_messages: 1000 })
    expect(body).toMatchObject({ count })
    return body['messages'] as readonly Delivered[]
  })
}

/** Retention deletes two messages of `A.2` that the consumer has not read. */
async function skipTwoOfSecond(): Promise<void> {
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['x', 'y'])
  await running.cluster.partition('A', 2).trim(2)
}

describe('attempts', () => {
  test('a release does not use up an attempt, and the final attempt is marked', async () => {
    await start({ lease_ms: 7000 })
    await publish(running.cluster, { topic: 'A' }, ['a'])
    for (let i = 0; i < 3; i++)
      expect((await settle('release', await take())).body).toMatchObject({ released: 1 })
    const first = await take()
    expect(first).toMatchObject([{ delivery_count: 1 }])
    expect(first[0]).not.toHaveProperty('last_attempt')
    await settle('nack', first)
    const { body } = await running.consume(consumer, 'A')
    expect(body).toMatchObject({ delivery_count: 2, last_attempt: true, lease_ms: 7000 })
    expect((await settle('release', first)).body).toMatchObject({ code: 'LEASE_EXPIRED' })
    expect((await running.consume(consumer, 'A', { max_messages: 1 })).body).toMatchObject({
      count: 0,
      lease_ms: 7000,
    })
  })

  test.each([{}, { order: 'time', window_ms: 1 }])(
    'a worker that has other messages is told of a last attempt, and does not receive it: %j',
    async (settings) => {
      await start(settings)
      await publish(running.cluster, { topic: 'A' }, ['a'])
      await settle('nack', await take(10, { has_others: true, wait_ms: 30_000 }))
      const { body } = await running.consume(consumer, 'A', {
        max_messages: 10,
        has_others: true,
        wait_ms: 30_000,
      })
      expect(body).toMatchObject({ count: 0, last_attempt_waits: true })
      expect(await take()).toMatchObject([{ delivery_count: 2, last_attempt: true }])
    },
  )

  test.each([{}, { order: 'partition' }, { order: 'time', window_ms: 1 }])(
    'last attempts that follow a nack are shared, and after a crash each is repeated alone: %j',
    async (settings) => {
      await start(settings)
      const sharing = { share_last_attempts: true, wait_ms: 30_000 }
      const busy = { ...sharing, has_others: true }
      await publish(running.cluster, { topic: 'A' }, ['neighbour', 'poison'])
      await settle('nack', await take(10, busy))
      const shared = await take(10, busy)
      expect(shared).toMatchObject([{ delivery_count: 2 }, { delivery_count: 2 }])
      expect(shared[0]).not.toHaveProperty('last_attempt')
      running.cluster.partition('A').aheadMs += 60_000
      expect(await take(10, busy)).toEqual([])
      const alone = await take(10, sharing)
      expect(alone).toMatchObject([{ message: 'neighbour', delivery_count: 2, last_attempt: true }])
      await settle('ack', alone)
      const poison = await take(10, sharing)
      expect(poison).toMatchObject([{ message: 'poison', delivery_count: 2, last_attempt: true }])
      running.cluster.partition('A').aheadMs += 60_000
      expect(await deadLetters(1)).toMatchObject([
        { message: 'poison', headers: { 'dead-letter-deliveries': '2' } },
      ])
      expect((await settle('extend', [...shared, ...poison])).body).toMatchObject({
        code: 'LEASE_EXPIRED',
        ack_ids: [...shared, ...poison].map(({ ack_id }) => ack_id),
      })
    },
  )

  test('a release with a delay postpones even the only attempt', async () => {
    await start({ deliveries_max: 1 })
    await publish(running.cluster, { topic: 'A' }, ['a'])
    const held = await take()
    for (const delay_ms of [-1, 0.5, 1e12, 'soon'])
      expect((await settle('release', held, { delay_ms })).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field: 'delay_ms',
      })
    await settle('release', held, { delay_ms: 3_600_000 })
    expect(await take()).toEqual([])
    expect(await lag()).toMatchObject({ lag: 1, undelivered: 0, backing_off: 1 })
    running.cluster.partition('A').aheadMs += 3_600_000
    expect(await take()).toMatchObject([{ delivery_count: 1 }])
  })

  test('a nack of the final attempt moves the message without its backoff', async () => {
    await start({ deliveries_max: 1, retry_delay_ms: 3_600_000 })
    await publish(running.cluster, { topic: 'A' }, ['a'])
    await settle('nack', await take(), { error: 'no paper', stack: 's'.repeat(5000) })
    const [letter] = await deadLetters(1)
    expect(letter!.headers).toMatchObject({
      'dead-letter-error': 'no paper',
      'dead-letter-stack': 's'.repeat(4000),
    })
  })

  test('a dead letter says that it was nacked without an error', async () => {
    await start({ deliveries_max: 1 })
    await publish(running.cluster, { topic: 'A' }, ['a'])
    await settle('nack', await take())
    const error = 'A worker nacked the message without giving an error.'
    expect(await deadLetters(1)).toMatchObject([{ headers: { 'dead-letter-error': error } }])
  })

  test('a nack with dead_letter gives messages no further attempt, and they keep their order', async () => {
    await start({ deliveries_max: 5 })
    const texts = Array.from({ length: 120 }, (_, i) => `m${i}`)
    await publish(running.cluster, { topic: 'A' }, texts)
    await settle('nack', await take(1000), { dead_letter: true })
    const letters = await deadLetters(texts.length)
    expect(letters.map(({ message }) => message)).toEqual(texts)
    expect(letters[0]!.headers).toMatchObject({ 'dead-letter-deliveries': '1' })
    await eventually(async () => expect(await lag()).toMatchObject({ lag: 0 }))
  })

  test.each(['any', 'time'])(
    'with order %s, a message whose last lease expired is moved although no consumer polls',
    async (order) => {
      await start({ deliveries_max: 1, order, ...(order === 'time' ? { window_ms: 1 } : {}) })
      await publish(running.cluster, { topic: 'A' }, ['a'])
      expect(await take(1, { wait_ms: 5000 })).toHaveLength(1)
      running.cluster.partition('A').aheadMs += 60_000
      expect(await deadLetters(1)).toMatchObject([
        {
          message: 'a',
          headers: { 'dead-letter-error': expect.stringContaining('The lease expired before') },
        },
      ])
    },
  )

  test('with on_dead_letter: block, a dead letter keeps blocking its key after the move', async () => {
    await start({ order: 'key', on_dead_letter: 'block' })
    const keyed = (key: string, value: string) => ({ key: Buffer.from(key), value: Buffer.from(value) })
    await publish(running.cluster, { topic: 'A' }, [keyed('k', 'a'), keyed('k', 'b'), keyed('other', 'c')])
    await settle('nack', await take(1), { dead_letter: true })
    await deadLetters(1)
    await eventually(async () => expect(await lag()).toMatchObject({ parked: 1 }))
    expect(await take()).toMatchObject([{ message: 'c' }])
  })

  test.each([
    [{ stack: 1 }, 'stack'],
    [{ dead_letter: 'yes' }, 'dead_letter'],
  ])('a nack with %j is rejected and changes nothing', async (fields, field) => {
    await start()
    await publish(running.cluster, { topic: 'A' }, ['a'])
    expect((await settle('nack', await take(), fields)).body).toMatchObject({
      code: 'INVALID_REQUEST',
      field,
    })
    expect(await lag()).toMatchObject({ leased: 1 })
  })
})

test('the lag counts messages by state', async () => {
  await start({ group: 'g' })
  await publish(running.cluster, { topic: 'A', partition: 1 }, ['a', 'b', 'c', 'd'])
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['x'])
  await settle('nack', (await take(3)).slice(2), { delay_ms: 60_000 })
  const counts = { undelivered: 2, leased: 2, backing_off: 1, blocked: 0, parked: 0 }
  const expected = {
    ...counts,
    partitions: [
      { ...counts, undelivered: 1 },
      { undelivered: 1, leased: 0 },
    ],
  }
  expect(await lag()).toMatchObject(expected)
  expect((await running.request('GET', '/groups/g')).body).toMatchObject({ topics: [expected] })
})

describe('a partition that stops at its work limit', () => {
  /** The next lease responses of `A.1` have no messages, and say that there may be more. */
  function stopEarly(times: number): void {
    let left = times
    running.cluster.script = ({ method, payload }, next) => {
      const isFirst =
        method === RpcMethod.LEASE &&
        RPC.LEASE.request.decode(payload).raftGroupId === running.cluster.groupOf('A')
      if (!isFirst || left-- <= 0) return next()
      return RPC.LEASE.response.encode({
        parts: [],
        skipped: 0,
        lastWaits: false,
        batches: [],
        hasMore: true,
      })
    }
  }

  test('is asked again, and the skipped messages of another partition count once', async () => {
    await start()
    await publish(running.cluster, { topic: 'A' }, ['a'])
    await skipTwoOfSecond()
    stopEarly(3)
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'a', skipped: { 'A.2': 2 } })
  })

  test('holds up no other partition, and never counts as empty', async () => {
    await start()
    stopEarly(Infinity)
    const taking = take()
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.LEASE).length).toBeGreaterThan(4))
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['x'])
    expect(await taking).toMatchObject([{ message: 'x' }])
    const { script } = running.cluster
    running.cluster.script = (call, next) => {
      if (call.method === RpcMethod.LEASE) running.clock.advance(PARTITION_TIMEOUT_MS / 2)
      return script(call, next)
    }
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ code: 'TIMEOUT', retriable: true })
  })
})

describe('a skipped count without messages', () => {
  test.each([
    ['an empty list', { max_messages: 1 }, { count: 0 }],
    ['NO_MESSAGES', {}, { code: 'NO_MESSAGES' }],
  ])('ends a long poll with %s', async (_name, fields, expected) => {
    await start()
    await skipTwoOfSecond()
    const { body } = await running.consume(consumer, 'A', { wait_ms: 5000, ...fields })
    expect(body).toMatchObject({ ...expected, skipped: { 'A.2': 2 } })
    expect((await running.consume(consumer, 'A', fields)).body).not.toHaveProperty('skipped')
  })

  test('is reported later when another partition fails the request', async () => {
    await start()
    await skipTwoOfSecond()
    running.cluster.script = ({ method, payload }, next) => {
      if (
        method !== RpcMethod.LEASE ||
        RPC.LEASE.request.decode(payload).raftGroupId !== running.cluster.groupOf('A')
      )
        return next()
      throw new BrokerError('OVERLOADED', 'It has too much to do.', { outcome: 'no' })
    }
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ code: 'OVERLOADED' })
    running.cluster.script = (_call, next) => next()
    await eventually(async () =>
      expect((await running.consume(consumer, 'A')).body).toMatchObject({ skipped: { 'A.2': 2 } }),
    )
  })
})
