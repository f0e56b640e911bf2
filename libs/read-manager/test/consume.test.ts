import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { ATTEMPTS_PER_MS, RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { PARTITION_TIMEOUT_MS, publish, type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
})

afterEach(() => running.stop())

const texts = (body: Record<string, unknown>): unknown[] =>
  (body['messages'] as { message: unknown }[]).map(({ message }) => message)

/** Sends a long poll, and lets its time pass. */
async function statusAfterWait(consumer: number): Promise<number> {
  const passing = setInterval(() => running.clock.advance(10), 10)
  try {
    return (await running.consume(consumer, 'A', { wait_ms: 30 })).status
  } finally {
    clearInterval(passing)
  }
}

describe('one message at a time', () => {
  test('returns the raw text with its position, then NO_MESSAGES', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, [
      {
        timestamp: 1234,
        key: Buffer.from('k'),
        value: Buffer.from('grüße'),
        headers: [
          { key: 'h', value: Buffer.from('v') },
          { key: 'sluice.own', value: Buffer.from('not for clients') },
        ],
      },
    ])
    const consumer = await running.register('A')
    expect(await running.consume(consumer, 'A')).toEqual({
      status: 200,
      body: {
        status: 'success',
        partition: 'A.1',
        offset: 0,
        timestamp: 1234,
        message: 'grüße',
        key: 'k',
        headers: { h: 'v' },
      },
    })
    expect(await running.consume(consumer, 'A')).toMatchObject({
      status: 404,
      body: { status: 'failure', code: 'NO_MESSAGES', component: 'read-manager' },
    })
  })

  test('bytes that are not UTF-8 are returned as base64', async () => {
    await running.createTopic('A')
    const bytes = Buffer.from([0xff, 0xfe])
    await publish(running.cluster, { topic: 'A' }, [{ value: bytes, key: bytes }])
    const { body } = await running.consume(await running.register('A'), 'A')
    expect(body).toMatchObject({
      message_base64: bytes.toString('base64'),
      key_base64: bytes.toString('base64'),
    })
    expect(body).not.toHaveProperty('message')
  })

  test.each([
    ['GET with a JSON body', 'GET', '/consumer/consume', { consumer_id: 2, topic: 'A' }],
    ['GET with a query', 'GET', '/consumer/consume?consumer_id=2&topic_name=A', undefined],
    ['POST, the id as text', 'POST', '/consumer/consume', { consumer_id: '2', topic_name: 'A' }],
  ] as const)('%s', async (_name, method, url, body) => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['m'])
    expect(await running.register('A')).toBe(2)
    expect((await running.request(method, url, body)).body).toMatchObject({ status: 'success', message: 'm' })
  })

  test('partitions are read round-robin, and the response is empty only if all are empty', async () => {
    await running.createTopic('A', 3)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['1a', '1b', '1c'])
    await publish(running.cluster, { topic: 'A', partition: 3 }, ['3a', '3b'])
    const consumer = await running.register('A')
    const got: unknown[] = []
    for (let i = 0; i < 5; i++) got.push((await running.consume(consumer, 'A')).body['message'])
    expect(got).toEqual(['1a', '3a', '1b', '3b', '1c'])
    expect((await running.consume(consumer, 'A')).status).toBe(404)
  })

  test('a message in a partition that was added a moment ago is found', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    let isHeld = true
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.META_FOLLOW) return response
      // Delays the response.
      while (isHeld) await new Promise((resolve) => setTimeout(resolve, 5))
      return response
    }
    running.cluster.metadata.propose({ kind: 'add-partition', at: 1, topic: 'A' })
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['new'])
    const refreshCount = (): number => running.cluster.callsOf(RpcMethod.META_VERSION).length
    const before = refreshCount()
    const consumed = running.consume(consumer, 'A')
    await eventually(() => expect(refreshCount()).toBeGreaterThan(before))
    isHeld = false
    expect((await consumed).body).toMatchObject({ partition: 'A.2', message: 'new' })
  })

  test('eight workers that share a consumer get every message once, and none gets an empty response too early', async () => {
    await running.createTopic('A', 4)
    for (let partition = 1; partition <= 4; partition++)
      await publish(
        running.cluster,
        { topic: 'A', partition },
        Array.from({ length: 50 }, (_, i) => `${partition}-${i}`),
      )
    const consumer = await running.register('A')
    const got: unknown[] = []
    const read = async (): Promise<void> => {
      for (;;) {
        const { status, body } = await running.consume(consumer, 'A')
        if (status === 404) return
        got.push(body['message'])
      }
    }
    await Promise.all(Array.from({ length: 8 }, read))
    expect(got).toHaveLength(200)
    expect(new Set(got).size).toBe(200)
  })
})

describe('several messages at a time', () => {
  test('are collected from the partitions up to the requested number', async () => {
    await running.createTopic('A', 3)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['1a', '1b'])
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['2a', '2b', '2c'])
    const consumer = await running.register('A')
    const first = await running.consume(consumer, 'A', { max_messages: 4 })
    expect(first.body).toMatchObject({ status: 'success', count: 4 })
    expect(texts(first.body)).toEqual(['1a', '1b', '2a', '2b'])
    expect(texts((await running.consume(consumer, 'A', { max_messages: 4 })).body)).toEqual(['2c'])
    expect((await running.consume(consumer, 'A', { max_messages: 4 })).body).toEqual({
      status: 'success',
      count: 0,
      messages: [],
    })
  })

  test('a response is bounded in bytes', async () => {
    await running.stop()
    running = await runReadManager({ SLUICE_RESPONSE_BYTES_MAX: '2000' })
    await running.createTopic('A', 2)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['x'.repeat(2000)])
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['y'])
    const consumer = await running.register('A')
    expect((await running.consume(consumer, 'A', { max_messages: 10 })).body).toMatchObject({ count: 1 })
    expect((await running.consume(consumer, 'A', { max_messages: 10 })).body).toMatchObject({ count: 1 })
  })
})

describe('a long poll', () => {
  test('returns a new message at once, whichever partition it is in', async () => {
    await running.createTopic('A', 2)
    const consumer = await running.register('A')
    const consumed = running.consume(consumer, 'A', { wait_ms: 20_000 })
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT)).toHaveLength(2))
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['m'])
    expect((await consumed).body).toMatchObject({ message: 'm' })
  })

  test('fails when its topic is deleted', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    const consumed = running.consume(consumer, 'A', { wait_ms: 20_000 })
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT).length).toBeGreaterThan(0))
    running.cluster.metadata.propose({ kind: 'delete-topic', at: Date.now(), topic: 'A' })
    expect((await consumed).body).toMatchObject({ code: 'TOPIC_NOT_FOUND', field: 'topic_name' })
    await running.createTopic('A')
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ code: 'CONSUMER_NOT_FOUND' })
  })

  test.each(['auto', 'manual', 'each'])(
    'with "ack": "%s" fails when its consumer is deregistered',
    async (ack) => {
      await running.createTopic('A')
      const consumer = await running.register('A', { ack })
      const method = ack === 'each' ? RpcMethod.SUBSCRIBE : RpcMethod.AWAIT
      const consumed = running.consume(consumer, 'A', { wait_ms: 20_000 })
      await eventually(() => expect(running.cluster.callsOf(method).length).toBeGreaterThan(0))
      const request = { consumer_id: consumer, topic: 'A' }
      expect((await running.request('POST', '/consumer/deregister', request)).status).toBe(200)
      expect((await consumed).body).toMatchObject({ code: 'CONSUMER_NOT_FOUND', field: 'consumer_id' })
    },
  )

  test('learns of a deregistration from the partition if its metadata is stale', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['m'])
    for (const ack of ['auto', 'manual', 'each']) {
      const consumer = await running.register('A', { ack })
      running.cluster.script = ({ method }, next) => {
        if (method !== RpcMethod.FETCH && method !== RpcMethod.LEASE) return next()
        running.cluster.metadata.propose({
          kind: 'deregister',
          at: 1,
          actor: 'consumer',
          id: consumer,
          topic: 'A',
        })
        throw new BrokerError('CONSUMER_NOT_FOUND', 'deregistered', { outcome: 'no' })
      }
      expect(await running.consume(consumer, 'A')).toMatchObject({
        status: 404,
        body: { code: 'CONSUMER_NOT_FOUND', field: 'consumer_id' },
      })
      running.cluster.script = (_call, next) => next()
    }
  })

  test('returns a message from a partition that is added meanwhile', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    const consumed = running.consume(consumer, 'A', { wait_ms: 20_000, max_messages: 5 })
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT)).toHaveLength(1))
    running.cluster.metadata.propose({ kind: 'add-partition', at: 1, topic: 'A' })
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT)).toHaveLength(2))
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['m'])
    expect(texts((await consumed).body)).toEqual(['m'])
  })

  test('shares one broker request with others that wait for the same partition', async () => {
    await running.createTopic('A')
    const consumers = [await running.register('A'), await running.register('A'), await running.register('A')]
    const consumed = consumers.map((consumer) => running.consume(consumer, 'A', { wait_ms: 20_000 }))
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.FETCH)).toHaveLength(3))
    await publish(running.cluster, { topic: 'A' }, ['m'])
    for (const response of await Promise.all(consumed)) expect(response.body).toMatchObject({ message: 'm' })
    expect(running.cluster.callsOf(RpcMethod.AWAIT).length).toBeLessThanOrEqual(2)
  })

  test('returns nothing when it times out', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    expect(await statusAfterWait(consumer)).toBe(404)
  })

  test('gets its response before the process stops', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    const url = `http://127.0.0.1:${running.manager.port}/consumer/consume`
    const waiting = fetch(`${url}?consumer_id=${consumer}&topic=A&max_messages=1&wait_ms=30000`)
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT)).toHaveLength(1))
    await running.manager.stop()
    const response = await waiting
    expect(await response.json()).toMatchObject({ status: 'success', messages: [] })
  })

  test('takes no messages after its client disconnects', async () => {
    await running.createTopic('A')
    const consumer = await running.register('A')
    const url = `http://127.0.0.1:${running.manager.port}/consumer/consume`
    const leaving = new AbortController()
    const waiting = fetch(`${url}?consumer_id=${consumer}&topic=A&wait_ms=30000`, { signal: leaving.signal })
    const left = waiting.catch((error: unknown) => String(error))
    await eventually(() => expect(running.cluster.callsOf(RpcMethod.AWAIT)).toHaveLength(1))
    leaving.abort()
    expect(await left).toContain('abort')
    await eventually(async () => expect(await running.connectionCount()).toBe(0))
    await publish(running.cluster, { topic: 'A' }, ['m'])
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'm' })
  })
})

describe('a consumer that is paused', () => {
  const pause = (consumer: number, path = 'pause') =>
    running.request('POST', `/consumer/${path}`, { consumer_id: consumer, topic: 'A' })

  test.each(['auto', 'manual', 'each'])(
    'with "ack": "%s" gets nothing and is told why, until it is resumed',
    async (ack) => {
      await running.createTopic('A')
      await publish(running.cluster, { topic: 'A' }, ['m'])
      const consumer = await running.register('A', { ack })
      for (let time = 0; time < 2; time++)
        expect(await pause(consumer)).toMatchObject({ status: 200, body: { paused: true } })
      expect(await running.consume(consumer, 'A')).toMatchObject({
        status: 404,
        body: { code: 'NO_MESSAGES', retriable: true, message: `consumer ${consumer} is paused` },
      })
      expect((await running.consume(consumer, 'A', { max_messages: 5 })).body).toEqual({
        status: 'success',
        count: 0,
        messages: [],
        paused: true,
        ...(ack === 'each' ? { lease_ms: 30_000, max_deliveries: 10 } : {}),
      })
      expect(await statusAfterWait(consumer)).toBe(404)
      const request = `consumer_id=${consumer}&topic=A`
      expect((await running.request('GET', `/consumer/lag?${request}`)).body).toMatchObject({ lag: 1 })
      for (let time = 0; time < 2; time++)
        expect(await pause(consumer, 'resume')).toMatchObject({ status: 200, body: { paused: false } })
      expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'm' })
    },
  )

  test.each(['auto', 'manual', 'each'])(
    'with "ack": "%s" gets nothing in an earlier long poll until it is resumed',
    async (ack) => {
      await running.createTopic('A')
      const consumer = await running.register('A', { ack })
      const [awaited, fetched] =
        ack === 'each' ? [RpcMethod.SUBSCRIBE, RpcMethod.LEASE] : [RpcMethod.AWAIT, RpcMethod.FETCH]
      await running.cluster.partition('A').leader()
      const consumed = running.consume(consumer, 'A', { wait_ms: 20_000 })
      await eventually(() => expect(running.cluster.callsOf(awaited)).toHaveLength(1))
      await pause(consumer)
      // A lookup takes no messages. It requeues any that were pushed before the subscription was withdrawn.
      const fetchCount = (): number =>
        running.cluster
          .callsOf(fetched)
          .filter(({ payload }) => ack !== 'each' || !RPC.LEASE.request.decode(payload).request.lookupOnly)
          .length
      const fetches = fetchCount()
      await publish(running.cluster, { topic: 'A' }, ['m'])
      // Once a later request has returned, the waiting request has had time to start.
      expect(await statusAfterWait(consumer)).toBe(404)
      expect(fetchCount()).toBe(fetches)
      await pause(consumer, 'resume')
      expect((await consumed).body).toMatchObject({ message: 'm' })
    },
  )

  test('is resumed even on a read manager with stale metadata', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['m'])
    const consumer = await running.register('A')
    let isHeld = false
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.META_FOLLOW) return response
      while (isHeld) await delay(5)
      return response
    }
    // The pause ends the poll that began before the script, so the script holds the next one.
    await pause(consumer)
    isHeld = true
    running.cluster.metadata.propose({
      kind: 'pause-consumer',
      at: 1,
      id: consumer,
      topic: 'A',
      isPaused: false,
    })
    const refreshCount = (): number => running.cluster.callsOf(RpcMethod.META_VERSION).length
    const before = refreshCount()
    const consumed = running.consume(consumer, 'A')
    await eventually(() => expect(refreshCount()).toBeGreaterThan(before))
    isHeld = false
    expect((await consumed).body).toMatchObject({ message: 'm' })
  })

  test("still gets the earlier attempt's messages in a retry", async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
    const consumer = await running.register('A')
    const again = { 'x-request-id': 'aa'.repeat(16), 'x-sluice-retry': '1' }
    const consume = (headers: Record<string, string>) =>
      running.request('POST', '/consumer/consume', { consumer_id: consumer, topic: 'A' }, headers)
    expect((await consume(again)).body).toMatchObject({ message: 'a' })
    await pause(consumer)
    expect((await consume(again)).body).toMatchObject({ message: 'a' })
    expect((await consume({ ...again, 'x-request-id': 'bb'.repeat(16) })).status).toBe(404)
  })
})

describe('when something fails', () => {
  test('a partition without a leader does not keep the others from being served', async () => {
    await running.createTopic('A', 2)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['1a'])
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['2a', '2b'])
    running.cluster.moveLeader(running.cluster.groupOf('A', 1), 99)
    running.timeOutFailuresOf(RpcMethod.FETCH)
    const consumer = await running.register('A')
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: '2a' })
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: '2b' })
    expect(await running.consume(consumer, 'A')).toMatchObject({
      status: 503,
      body: { code: 'NO_QUORUM', retriable: true, component: 'broker' },
    })
    running.cluster.moveLeader(running.cluster.groupOf('A', 1), 1)
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: '1a' })
  })

  test('a message is delivered once if the leader dies between the commit and its response', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
    const consumer = await running.register('A')
    const groupId = running.cluster.groupOf('A')
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.FETCH) return response
      running.cluster.script = (_call, now) => now()
      running.cluster.moveLeader(groupId, (call.brokerId % 3) + 1)
      await running.cluster.broker(call.brokerId).stop()
      return response
    }
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'a' })
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'b' })
  })

  test('a later request delivers the messages of a lost response, in parts if necessary', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['a', 'b', 'c', 'd'])
    const consumer = await running.register('A')
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.FETCH) return response
      throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
    }
    running.timeOutFailuresOf(RpcMethod.FETCH)
    const lost = await running.consume(consumer, 'A', { max_messages: 3 })
    expect(lost.status).toBeGreaterThanOrEqual(500)
    running.cluster.script = (_call, next) => next()
    const got: unknown[] = []
    for (let i = 0; i < 4; i++) got.push((await running.consume(consumer, 'A')).body['message'])
    expect(got).toEqual(['a', 'b', 'c', 'd'])
    expect((await running.consume(consumer, 'A')).status).toBe(404)
  })

  test('a retry gets the same messages if the first read manager executed the request and died', async () => {
    await running.createTopic('A', 2)
    await publish(running.cluster, { topic: 'A', partition: 1 }, ['1a', '1b'])
    await publish(running.cluster, { topic: 'A', partition: 2 }, ['2a'])
    const consumer = await running.register('A')
    const request = { consumer_id: consumer, topic_name: 'A' }
    const id = { 'x-request-id': '00112233445566778899AABBCCDDEEFF' }
    const first = await running.request('POST', '/consumer/consume', request, id)
    const other = await runReadManager({}, running.cluster)
    try {
      const again = await other.request('POST', '/consumer/consume', request, {
        ...id,
        'x-sluice-retry': '1',
      })
      expect(again.body).toEqual(first.body)
      const next = await other.request('POST', '/consumer/consume', request, { 'x-sluice-retry': '1' })
      expect(next.body).not.toEqual(first.body)
    } finally {
      await other.stop()
    }
    expect(running.cluster.partition('A', 1).cursor(consumer)).toBe(1)
  })

  describe('two read managers', () => {
    const ID = { 'x-request-id': 'aa'.repeat(16), 'x-sluice-retry': '1' }
    let other: Running

    beforeEach(async () => {
      other = await runReadManager({}, running.cluster)
      await running.createTopic('A')
      await publish(running.cluster, { topic: 'A' }, ['a', 'b', 'c', 'd'])
    })

    afterEach(() => other.stop())

    /** The responses to the first manager's fetches are lost after the broker has executed them. */
    const loseFetches = (): void => {
      running.cluster.script = async (call, next) => {
        const response = await next()
        if (call.method !== RpcMethod.FETCH) return response
        throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
      }
      running.timeOutFailuresOf(RpcMethod.FETCH)
    }
    const heal = (): void => {
      running.cluster.script = (_call, next) => next()
    }
    const take = (manager: Running, consumer: number, max: number, headers = {}): Promise<unknown[]> =>
      manager
        .request(
          'POST',
          '/consumer/consume',
          { consumer_id: consumer, topic: 'A', max_messages: max },
          headers,
        )
        .then(({ body }) => texts(body))

    test('messages that a retry got from one are not redelivered by the other, which lost its response', async () => {
      const consumer = await running.register('A')
      // Neither the first manager's fetches nor its requeues succeed.
      running.cluster.script = (call, next) => {
        const isTheirs = call.method === RpcMethod.FETCH || call.method === RpcMethod.REQUEUE
        if (!isTheirs) return next()
        if (call.method === RpcMethod.REQUEUE)
          throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
        return Promise.resolve(next()).then(() => {
          throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
        })
      }
      running.timeOutFailuresOf(RpcMethod.FETCH)
      const request = { consumer_id: consumer, topic: 'A', max_messages: 2 }
      const lost = await running.request('POST', '/consumer/consume', request, ID)
      expect(lost.status).toBeGreaterThanOrEqual(500)
      running.cluster.script = (made, next) => {
        if (made.method === RpcMethod.REQUEUE)
          throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
        return next()
      }
      expect(await take(other, consumer, 2, ID)).toEqual(['a', 'b'])
      heal()
      let next: unknown[] = []
      // Rejected until the messages are requeued, or the requeue is rejected.
      await eventually(async () => (next = await take(running, consumer, 2)))
      expect(next).toEqual(['c', 'd'])
      expect(await take(other, consumer, 2)).toEqual([])
    })

    test('messages of a request that failed on one are delivered by the other, before later ones', async () => {
      const consumer = await running.register('A')
      loseFetches()
      const request = { consumer_id: consumer, topic: 'A', max_messages: 2 }
      const lost = await running.request('POST', '/consumer/consume', request)
      expect(lost.status).toBeGreaterThanOrEqual(500)
      heal()
      await eventually(() => expect(running.cluster.partition('A').cursor(consumer)).toBe(0))
      expect(await take(other, consumer, 4)).toEqual(['a', 'b', 'c', 'd'])
    })

    test('a request waits for a pending requeue instead of failing', async () => {
      const consumer = await running.register('A')
      let isHeld = true
      loseFetches()
      const { script } = running.cluster
      running.cluster.script = async (made, next) => {
        while (made.method === RpcMethod.REQUEUE && isHeld) await delay(5)
        return script(made, next)
      }
      const request = { consumer_id: consumer, topic: 'A', max_messages: 2 }
      expect((await running.request('POST', '/consumer/consume', request)).status).toBeGreaterThanOrEqual(500)
      await eventually(() => expect(running.cluster.callsOf(RpcMethod.REQUEUE)).not.toHaveLength(0))
      heal()
      // The requeue is now too old for a request to wait for it before it asks the partitions.
      running.clock.advance(PARTITION_TIMEOUT_MS)
      const taking = take(running, consumer, 4)
      await delay(50)
      isHeld = false
      expect(await taking).toEqual(['a', 'b', 'c', 'd'])
    })

    test('requeued messages belong to the request that redelivers them, and its retry gets them again', async () => {
      const consumer = await running.register('A')
      loseFetches()
      const request = { consumer_id: consumer, topic: 'A', max_messages: 2 }
      await running.request('POST', '/consumer/consume', request)
      heal()
      const got = await take(running, consumer, 2, ID)
      expect(got).toEqual(['a', 'b'])
      expect(await take(other, consumer, 2, ID)).toEqual(got)
      expect(await take(other, consumer, 2)).toEqual(['c', 'd'])
    })

    test('the messages of a disconnected client go to the next request', async () => {
      const consumer = await running.register('A')
      const leaving = new AbortController()
      running.cluster.script = async (call, next) => {
        const response = await next()
        if (call.method !== RpcMethod.FETCH) return response
        leaving.abort()
        await eventually(async () => expect(await running.connectionCount()).toBe(0))
        return response
      }
      const url = `http://127.0.0.1:${running.manager.port}/consumer/consume?consumer_id=${consumer}&topic=A`
      await fetch(url, { signal: leaving.signal }).catch(() => undefined)
      heal()
      await eventually(() => expect(running.cluster.partition('A').cursor(consumer)).toBe(0))
      expect(await take(other, consumer, 4)).toEqual(['a', 'b', 'c', 'd'])
    })

    test('a fetch with an unknown outcome is not retried for a client that has disconnected', async () => {
      const consumer = await running.register('A')
      const leaving = new AbortController()
      running.cluster.script = async (call, next) => {
        const response = await next()
        if (call.method !== RpcMethod.FETCH) return response
        leaving.abort()
        await eventually(async () => expect(await running.connectionCount()).toBe(0))
        throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
      }
      const url = `http://127.0.0.1:${running.manager.port}/consumer/consume?consumer_id=${consumer}&topic=A`
      await fetch(url, { signal: leaving.signal }).catch(() => undefined)
      await eventually(() => expect(running.cluster.callsOf(RpcMethod.REQUEUE)).not.toHaveLength(0))
      expect(running.cluster.callsOf(RpcMethod.FETCH)).toHaveLength(1)
      heal()
      await eventually(() => expect(running.cluster.partition('A').cursor(consumer)).toBe(0))
      expect(await take(other, consumer, 4)).toEqual(['a', 'b', 'c', 'd'])
    })

    test('a retry whose lookup fails in one partition is rejected, so that later messages do not overtake', async () => {
      const consumer = await running.register('A')
      running.cluster.metadata.propose({ kind: 'add-partition', at: 1, topic: 'A' })
      await publish(running.cluster, { topic: 'A', partition: 2 }, ['x'])
      const first = { 'x-request-id': 'bb'.repeat(16), 'x-sluice-retry': '1' }
      // The first response never reaches the client: it had a and b of A.1.
      expect(await take(running, consumer, 2, first)).toEqual(['a', 'b'])
      // The request waits in real time for a requeue that cannot succeed, so its timeouts are short.
      await other.stop()
      other = await runReadManager(
        { SLUICE_PARTITION_TIMEOUT_MS: '100', SLUICE_CONSUME_TIMEOUT_MS: '1000' },
        running.cluster,
      )
      running.cluster.moveLeader(running.cluster.groupOf('A', 1), 99)
      other.timeOutFailuresOf(RpcMethod.FETCH)
      const request = { consumer_id: consumer, topic_name: 'A', max_messages: 2 }
      const rejected = await other.request('POST', '/consumer/consume', request, first)
      expect(rejected).toMatchObject({ status: 503, body: { code: 'NO_QUORUM', retriable: true } })
      heal()
      running.cluster.moveLeader(running.cluster.groupOf('A', 1), 1)
      const rest: unknown[] = []
      await eventually(async () => {
        rest.push(...(await take(other, consumer, 4)))
        expect(rest).toHaveLength(5)
      })
      expect(rest.filter((message) => message !== 'x')).toEqual(['a', 'b', 'c', 'd'])
    })

    test('the later attempt holds the messages, whichever is executed last', async () => {
      const consumer = await running.register('A')
      const nth = (number: number) => ({ ...ID, 'x-sluice-try': String(number) })
      expect(await take(running, consumer, 2, nth(2000))).toEqual(['a', 'b'])
      // A paused manager reads the earlier attempt. The broker rejects it, and its requeue has no effect.
      const request = { consumer_id: consumer, topic: 'A', max_messages: 2 }
      expect((await other.request('POST', '/consumer/consume', request, nth(1000))).body).toMatchObject({
        code: 'MANAGER_UNAVAILABLE',
      })
      expect(await take(other, consumer, 2)).toEqual(['c', 'd'])
    })

    describe('a retry with a lower number than the attempt whose response was lost', () => {
      const AHEAD = (Date.now() + 3_600_000) * ATTEMPTS_PER_MS
      const LOWER = { ...ID, 'x-sluice-try': '1000' }
      let consumer: number
      const retry = (): Promise<unknown> =>
        other.request(
          'POST',
          '/consumer/consume',
          { consumer_id: consumer, topic: 'A', max_messages: 2 },
          LOWER,
        )
      const REJECTED = { status: 503, body: { retriable: true, outcome: 'no' } }

      beforeEach(async () => {
        consumer = await running.register('A')
        // Without a lookup, this attempt leaves no fence, as if another leader had served it.
        const first = { 'x-request-id': ID['x-request-id'], 'x-sluice-try': String(AHEAD) }
        await take(running, consumer, 2, first)
      })

      test('does not receive messages that the other attempt can still requeue', async () => {
        expect(await retry()).toMatchObject(REJECTED)
        const requeue = {
          consumerId: consumer,
          requestId: ID['x-request-id'],
          from: 0,
          attempt: AHEAD,
          orEarlier: false,
        }
        await running.cluster
          .partition('A')
          .replica.leader()
          .updateConsumer({ kind: 'requeue', ...requeue })
        expect(await take(running, consumer, 4)).toEqual(['a', 'b', 'c', 'd'])
      })

      test('does not skip them by responding with those of another partition, and the next retry receives them', async () => {
        running.cluster.metadata.propose({ kind: 'add-partition', at: 1, topic: 'A' })
        await publish(running.cluster, { topic: 'A', partition: 2 }, ['x'])
        await eventually(async () => expect(await take(other, await other.register('A'), 5)).toContain('x'))
        expect(await retry()).toMatchObject(REJECTED)
        expect(await take(other, consumer, 2, ID)).toEqual(['a', 'b'])
        const rest = [...(await take(other, consumer, 5)), ...(await take(other, consumer, 5))]
        expect(rest.toSorted()).toEqual(['c', 'd', 'x'])
      })

      test('does not skip them with the empty response of a paused consumer', async () => {
        await other.request('POST', '/consumer/pause', { consumer_id: consumer, topic: 'A' })
        expect(await retry()).toMatchObject(REJECTED)
        expect(await take(other, consumer, 2, ID)).toEqual(['a', 'b'])
      })
    })
  })

  test('a corrupt batch is neither delivered nor skipped', async () => {
    await running.createTopic('A')
    await publish(running.cluster, { topic: 'A' }, ['a'])
    await publish(running.cluster, { topic: 'A' }, ['b'])
    const consumer = await running.register('A')
    running.cluster.partition('A').corrupt(0)
    expect((await running.consume(consumer, 'A')).body).toMatchObject({
      code: 'CORRUPT_BATCH',
      component: 'broker',
    })
    running.cluster.partition('A').corrupt(0)
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'a' })
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'b' })
  })
})
