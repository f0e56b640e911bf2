import { afterEach, describe, expect, test } from '@jest/globals'
import { type ManagerResponse, TestCluster } from '@sluice/broker/testing'
import { RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { Closers } from '@sluice/foundation'
import { eventually, EventStream } from '@sluice/foundation/testing'
import { publish, type Running, runReadManager } from './running-read-manager.js'

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
}

const WAIT = { wait_ms: 30_000 }
const never = (): Promise<never> => new Promise(() => undefined)

let closers: Closers
let cluster: TestCluster
let running: Running
let consumer: number

afterEach(() => closers.closeAll())

/** Starts three brokers with the topic `A`, whose partitions have different leaders, and registers the group `g`. */
async function start({ partitions = 2, settings = {} } = {}): Promise<void> {
  closers = new Closers()
  cluster = await TestCluster.start()
  closers.add('cluster', () => cluster.close())
  running = await runReadManager({}, cluster)
  closers.add('manager', () => running.stop())
  await running.createTopic('A', partitions)
  for (let number = 1; number <= partitions; number++) await cluster.partition('A', number).leader()
  consumer = await running.register('A', { group: 'g', ack: 'each', ...settings })
}

const consume = (fields: object): Promise<ManagerResponse> =>
  running.consume(consumer, 'A', { max_messages: 10, ...fields })

async function take(fields: object = {}): Promise<readonly Delivered[]> {
  return (await consume(fields)).body['messages'] as readonly Delivered[]
}

const post = (path: string, fields: object = {}): Promise<ManagerResponse> =>
  running.request('POST', `/consumer/${path}`, { consumer_id: consumer, topic: 'A', ...fields })

const send = (partition: number, ...messages: readonly string[]): Promise<void> =>
  publish(cluster, { topic: 'A', partition }, messages)

const leaderOf = (partition: number): number => cluster.leaderOf(cluster.groupOf('A', partition))

const received = (method: number, count: number): Promise<void> =>
  eventually(() => expect(cluster.callsOf(method).length).toBeGreaterThanOrEqual(count))

const subscribed = (count = 2): Promise<void> => received(RpcMethod.SUBSCRIBE, count)

const first = (message: string): Record<string, unknown> => ({ message, delivery_count: 1 })

/** Holds back the responses to subscriptions. Returns a function that sends them once `count` have leased messages. */
function holdPushes(): (count: number, before?: () => Promise<unknown>) => Promise<void> {
  let leasedCount = 0
  let release = (): void => undefined
  const released = new Promise<void>((resolve) => (release = resolve))
  cluster.script = async ({ method }, next) => {
    const response = await next()
    if (method !== RpcMethod.SUBSCRIBE || RPC.SUBSCRIBE.response.decode(response).kind !== 'leased')
      return response
    leasedCount++
    await released
    return response
  }
  return async (count, before) => {
    await eventually(() => expect(leasedCount).toBe(count))
    await before?.()
    release()
  }
}

describe('a waiting consume request', () => {
  test('costs one RPC per broker, and a message for one of 8 workers on 16 partitions costs two more', async () => {
    await start({ partitions: 16 })
    // A requeue is sent only if the machine stalls, so that a broker seems to be silent.
    const ignored: readonly number[] = [
      RpcMethod.META_FOLLOW,
      RpcMethod.ACTIVITY,
      RpcMethod.FIND_DEAD,
      RpcMethod.REQUEUE,
    ]
    const drainCalls = (): readonly number[] =>
      cluster.calls.splice(0).flatMap(({ method }) => (ignored.includes(method) ? [] : method))
    drainCalls()
    const waiting = Array.from({ length: 8 }, () => take(WAIT))
    await subscribed(24)
    expect(drainCalls()).toEqual(Array.from({ length: 24 }, () => RpcMethod.SUBSCRIBE))
    await send(7, 'a')
    expect(await Promise.race(waiting)).toMatchObject([first('a')])
    await received(RpcMethod.UNSUBSCRIBE, 2)
    expect(drainCalls()).toEqual([RpcMethod.UNSUBSCRIBE, RpcMethod.UNSUBSCRIBE])
  })

  test('is served before that of a busy worker, which has waited longer', async () => {
    await start()
    const busy = take({ ...WAIT, has_others: true })
    await subscribed()
    const idle = take(WAIT)
    await subscribed(4)
    await send(1, 'a')
    expect(await idle).toMatchObject([first('a')])
    await send(1, 'b')
    expect(await busy).toMatchObject([first('b')])
  })

  test('receives a backlog from several brokers, up to its limit', async () => {
    await start()
    await send(1, 'a', 'b')
    await send(2, 'x', 'y')
    expect(await take({ ...WAIT, max_messages: 3 })).toHaveLength(3)
    expect(await take()).toMatchObject([{ delivery_count: 1 }])
  })

  test.each([
    ['a subscription', WAIT],
    ['a pass', {}],
  ])('visits no empty partition after %s has found a backlog in 1 of 16', async (_name, fields) => {
    await start({ partitions: 16 })
    await send(7, 'a', 'b', 'c')
    // The second request starts after partition 7, whichever partition the first one started at.
    await take({ ...fields, max_messages: 1 })
    await take({ ...fields, max_messages: 1 })
    cluster.calls.length = 0
    expect(await take({ ...WAIT, max_messages: 1 })).toMatchObject([first('c')])
    expect(cluster.callsOf(RpcMethod.IS_EMPTY)).toHaveLength(0)
    expect(cluster.callsOf(RpcMethod.LEASE)).toHaveLength(1)
  })

  test('does not subscribe while a quarter of the partitions have a backlog', async () => {
    await start({ partitions: 8 })
    for (const partition of [1, 5]) await send(partition, 'a', 'b')
    await take({ ...WAIT, max_messages: 1 })
    cluster.calls.length = 0
    for (let count = 0; count < 3; count++) expect(await take({ ...WAIT, max_messages: 1 })).toHaveLength(1)
    expect(cluster.callsOf(RpcMethod.SUBSCRIBE)).toHaveLength(0)
  })

  test('asks every partition before it reports that the topic is empty', async () => {
    await start()
    await send(1, 'a')
    cluster.script = ({ method }, next) => (method === RpcMethod.SUBSCRIBE ? never() : next())
    const waiting = take({ wait_ms: 50 })
    await subscribed()
    running.clock.advance(50)
    expect(await waiting).toMatchObject([first('a')])
  })

  test('receives the messages of a partition that is added', async () => {
    await start()
    const waiting = take(WAIT)
    await subscribed()
    cluster.metadata.propose({ kind: 'add-partition', at: Date.now(), topic: 'A' })
    await send(3, 'a')
    expect(await waiting).toMatchObject([first('a')])
  })
})

describe('when two brokers use the same credit', () => {
  test('their messages are merged if they fit', async () => {
    await start()
    const release = holdPushes()
    const waiting = take({ ...WAIT, max_messages: 3 })
    await subscribed()
    await Promise.all([send(1, 'a', 'b'), send(2, 'x'), release(2)])
    expect((await waiting).map(({ message }) => message).sort()).toEqual(['a', 'b', 'x'])
  })

  test('the surplus is requeued without using up an attempt', async () => {
    await start()
    const release = holdPushes()
    const waiting = take({ ...WAIT, max_messages: 3 })
    await subscribed()
    await Promise.all([send(1, 'a', 'b'), send(2, 'x', 'y'), release(2)])
    const responses = [await waiting, await take(WAIT)]
    expect(responses.sort(([a], [b]) => a!.message.localeCompare(b!.message))).toMatchObject([
      [first('a'), first('b')],
      [first('x'), first('y')],
    ])
  })

  test.each([1, 2])('a last attempt in partition %i is delivered alone', async (partition) => {
    await start({ settings: { max_deliveries: 2 } })
    await send(partition, 'last')
    const [held] = await take()
    const release = holdPushes()
    const waiting = take(WAIT)
    await subscribed()
    await post('nack', { ack_ids: [held!.ack_id], delay_ms: 0 })
    await Promise.all([send(3 - partition, 'a'), release(2)])
    const responses = [await waiting, await take(WAIT)]
    expect(responses.sort(([a], [b]) => a!.delivery_count - b!.delivery_count)).toMatchObject([
      [first('a')],
      [{ message: 'last', delivery_count: 2, last_attempt: true }],
    ])
  })

  test('a busy worker that defers last attempts receives the backlog of the other broker', async () => {
    await start({ settings: { max_deliveries: 2 } })
    await send(1, 'last')
    const [held] = await take()
    await send(2, 'a')
    // The second broker reports its backlog only after the first one has reported the last attempt.
    let report = (): void => undefined
    const reported = new Promise<void>((resolve) => (report = resolve))
    cluster.script = async ({ method, brokerId }, next) => {
      if (method === RpcMethod.UNSUBSCRIBE) report()
      if (method === RpcMethod.SUBSCRIBE && brokerId === leaderOf(2)) await reported
      return next()
    }
    const waiting = consume({ ...WAIT, defer_last_attempts: true })
    await subscribed()
    await post('nack', { ack_ids: [held!.ack_id], delay_ms: 0 })
    expect((await waiting).body).toMatchObject({ messages: [first('a')], last_attempt_waits: true })
  })
})

describe('no message is lost or counted twice', () => {
  test('if a broker fails after it has leased messages', async () => {
    await start()
    cluster.script = async ({ method }, next) => {
      const response = await next()
      if (method !== RpcMethod.SUBSCRIBE || RPC.SUBSCRIBE.response.decode(response).kind === 'ended')
        return response
      throw new BrokerError('TIMEOUT', 'the commit took too long', { outcome: 'unknown' })
    }
    const waiting = take(WAIT)
    await subscribed()
    await send(1, 'a')
    expect(await waiting).toMatchObject([first('a')])
  })

  test('if a broker leases messages and stays silent', async () => {
    await start()
    const silent = leaderOf(1)
    cluster.script = async ({ method, brokerId }, next) => {
      const response = await next()
      return method === RpcMethod.SUBSCRIBE && brokerId === silent ? never() : response
    }
    const waiting = take(WAIT)
    await subscribed()
    await send(1, 'a')
    await send(2, 'x')
    expect(await waiting).toMatchObject([first('x')])
    await eventually(async () => expect(await take()).toMatchObject([first('a')]))
  })

  test('if the connection to a broker closes, and another broker takes over', async () => {
    await start()
    const waiting = take(WAIT)
    await subscribed()
    const failed = leaderOf(1)
    cluster.metadataLeader = leaderOf(2)
    cluster.moveLeader(cluster.groupOf('A', 1), leaderOf(2))
    await cluster.broker(failed).stop()
    await send(1, 'a')
    expect(await waiting).toMatchObject([first('a')])
  })

  test('if the leader has changed, and the request subscribes at the new one', async () => {
    await start()
    const leader = leaderOf(2)
    cluster.moveLeader(cluster.groupOf('A', 1), leader)
    const waiting = take(WAIT)
    await subscribed(3)
    expect(cluster.callsOf(RpcMethod.SUBSCRIBE).slice(2)).toMatchObject([{ brokerId: leader }])
    await send(1, 'a')
    expect(await waiting).toMatchObject([first('a')])
  })

  test('if the client disconnects while messages are being pushed', async () => {
    await start()
    const release = holdPushes()
    const client = new AbortController()
    const aborted = fetch(`http://127.0.0.1:${running.manager.port}/consumer/consume`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ consumer_id: consumer, topic: 'A', ...WAIT }),
      signal: client.signal,
    }).catch(() => undefined)
    await subscribed()
    await send(1, 'a')
    await release(1, () => {
      client.abort()
      return Promise.all([aborted, received(RpcMethod.UNSUBSCRIBE, 2)])
    })
    await eventually(async () => expect(await take()).toMatchObject([first('a')]))
  })

  test('if the consumer is paused while messages are being pushed', async () => {
    await start()
    const release = holdPushes()
    const waiting = take(WAIT)
    await subscribed()
    await send(1, 'a')
    await release(1, () => post('pause'))
    const { consumers } = cluster.partition('A', 1).replica
    await eventually(() => expect(consumers.leases(consumer).counts).toMatchObject({ leased: 0, untried: 1 }))
    await post('resume')
    expect(await waiting).toMatchObject([first('a')])
  })

  test('if the request fails after a push, because the metadata of a paused consumer cannot be refreshed', async () => {
    await start()
    const release = holdPushes()
    const waiting = consume(WAIT)
    await subscribed()
    await send(1, 'a')
    await release(1, () => {
      cluster.script = ({ method }, next) => {
        if (method !== RpcMethod.META_VERSION) return next()
        throw new BrokerError('NO_QUORUM', 'the metadata has no leader', { outcome: 'no' })
      }
      running.timeOutFailuresOf(RpcMethod.META_VERSION)
      cluster.metadata.propose({
        kind: 'pause-consumer',
        at: Date.now(),
        id: consumer,
        topic: 'A',
        isPaused: true,
      })
      return received(RpcMethod.UNSUBSCRIBE, 2)
    })
    expect((await waiting).status).toBeGreaterThanOrEqual(500)
    const { consumers } = cluster.partition('A', 1).replica
    await eventually(() => expect(consumers.leases(consumer).counts).toMatchObject({ leased: 0, untried: 1 }))
  })

  test('if the lease duration changes while messages are being pushed, and the new one applies', async () => {
    await start({ settings: { lease_ms: 60_000 } })
    const release = holdPushes()
    const waiting = consume(WAIT)
    await subscribed()
    await send(1, 'a')
    await release(1, () => running.request('PATCH', '/groups/g', { lease_ms: 600_000 }))
    expect((await waiting).body).toMatchObject({ messages: [first('a')], lease_ms: 600_000 })
    cluster.partition('A', 1).aheadMs += 120_000
    expect(await take()).toEqual([])
  })
})

describe('a shared long poll replaces the subscription', () => {
  test('in timestamp order', async () => {
    await start({ settings: { order: 'time', window_ms: 50 } })
    const waiting = take(WAIT)
    await eventually(() => {
      const polls = [RpcMethod.AWAIT_LEASE, RpcMethod.AWAIT].flatMap((method) => cluster.callsOf(method))
      expect(polls).not.toEqual([])
    })
    await send(1, 'a')
    expect(await waiting).toMatchObject([first('a')])
    expect(cluster.callsOf(RpcMethod.SUBSCRIBE)).toEqual([])
  })

  test('after a subscription has failed, so that it is not retried in a busy loop', async () => {
    await start()
    cluster.script = ({ method }, next) => {
      if (method !== RpcMethod.SUBSCRIBE) return next()
      throw new BrokerError('OVERLOADED', 'too many long polls')
    }
    const waiting = take(WAIT)
    await received(RpcMethod.AWAIT_LEASE, 2)
    await send(1, 'a')
    expect(await waiting).toMatchObject([first('a')])
    expect(cluster.callsOf(RpcMethod.SUBSCRIBE)).toHaveLength(2)
  })
})

test('a stream receives pushed messages without a lease request', async () => {
  await start({ partitions: 1 })
  const stream = await EventStream.open(
    `http://127.0.0.1:${running.manager.port}/consumer/stream?consumer_id=${consumer}&topic=A`,
  )
  closers.add('stream', () => stream.close())
  expect(await stream.next()).toMatchObject({ event: 'ready' })
  for (const [i, message] of ['a', 'b'].entries()) {
    await subscribed(i + 1)
    await send(1, message)
    expect(await stream.messages(1)).toMatchObject([first(message)])
  }
  expect(cluster.callsOf(RpcMethod.LEASE)).toEqual([])
})
