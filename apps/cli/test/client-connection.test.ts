import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { type Message, Sluice, type SluiceError, type SluiceOptions } from '@sluice/client'
import { Closers, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  cancelFrame,
  gaugeOf,
  Operation,
  RawConnection,
  rejectionOf,
  requestFrame,
} from '../../../libs/load-balancer/test/raw-connection.js'
import { startTestBroker, type TestBroker } from '../src/test-broker/index.js'
import { FaultyProxy } from './faulty-proxy.js'

const ADMIN_KEY = 'k'.repeat(40)
const LIMIT_MS = 60_000
/** The operations that the connection carries. */
const CARRIED = /^\/(producer\/produce|consumer\/(consume|ack|nack|release|extend))$/

let broker: TestBroker
/** A client that uses only HTTP. */
let admin: Sluice
let closers = new Closers()

beforeAll(async () => {
  broker = await startTestBroker({ env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })
  admin = new Sluice(broker.url, { key: ADMIN_KEY, transport: 'http' })
})
afterEach(async () => {
  await closers.closeAll()
  closers = new Closers()
})
afterAll(async () => {
  await admin.close()
  await broker.stop()
})

interface Client {
  readonly sluice: Sluice
  readonly proxy: FaultyProxy
  /** Returns the requests that could have used the connection, but were sent over HTTP. */
  readonly overHttp: () => readonly string[]
}

async function proxiedClient(options: SluiceOptions = {}): Promise<Client> {
  const proxy = await FaultyProxy.start(broker.url)
  closers.add('proxy', () => proxy.stop())
  const sluice = new Sluice(proxy.url, { key: ADMIN_KEY, ...options })
  closers.add('client', () => sluice.close())
  return { sluice, proxy, overHttp: () => proxy.posts.filter((path) => CARRIED.test(path)) }
}

/** Returns a client whose latest publish, to the topic `warm-up`, has used the connection. */
async function connectedClient(options: SluiceOptions = {}): Promise<Client> {
  const client = await proxiedClient(options)
  await eventually(async () => {
    client.proxy.posts.length = 0
    await client.sluice.publish('warm-up', '')
    expect(client.overHttp()).toEqual([])
  }, LIMIT_MS)
  return client
}

async function rawConnection(key = ADMIN_KEY): Promise<RawConnection> {
  const connection = await RawConnection.open(broker.url, { headers: { authorization: `Bearer ${key}` } })
  closers.add('connection', () => connection.webSocket.terminate())
  return connection
}

async function readAll(topic: string, sluice = admin): Promise<readonly Message[]> {
  const messages: Message[] = []
  for await (const message of sluice.subscribe(topic, { follow: false })) messages.push(message)
  return messages
}

const textsIn = async (topic: string): Promise<readonly string[]> =>
  (await readAll(topic)).map(({ text }) => text)

async function createKey(fields: object): Promise<{ readonly key: string; readonly key_id: string }> {
  return (await admin.request('POST', '/access-keys', fields)) as { key: string; key_id: string }
}

describe('both transports', () => {
  test('store and deliver the same bytes', async () => {
    const { sluice, overHttp } = await connectedClient()
    const everyByte = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
    const texts = ['', 'plain', '12', '\0', '"\\\n', '\ufeffé€😀', 'x'.repeat(200_000)]
    const values = [...texts, Buffer.alloc(0), everyByte, Buffer.of(0xed, 0xa0, 0x80), Buffer.from('é')]
    const messages = values.flatMap((value) => [{ value }, { value, key: everyByte, headers: { h: '\0é' } }])
    await admin.createTopic('values', { partitions: 1 })
    for (const publisher of [sluice, admin]) await publisher.publishAll('values', messages)

    const contentOf = (message: Message): object => ({
      value: Buffer.from(message.bytes).toString('latin1'),
      key: message.key,
      headers: message.headers,
    })
    const expected = messages.map(({ value, key, headers = {} }) => ({
      value: Buffer.from(value).toString('latin1'),
      key,
      headers,
    }))
    for (const reader of [sluice, admin]) {
      const read = await readAll('values', reader)
      expect(read.map(contentOf)).toEqual([...expected, ...expected])
      expect(texts.map((_, index) => read[2 * index]!.text)).toEqual(texts)
      expect(() => read[2 * values.indexOf(everyByte)]!.text).toThrow('is not UTF-8')
    }
    expect(overHttp()).toEqual([])
    const metrics = await fetch(`${broker.url}/metrics`, {
      headers: { authorization: `Bearer ${ADMIN_KEY}` },
    })
    expect(gaugeOf(await metrics.text(), 'sluice_client_connections')).toBe(1)
  })

  test('reject a lone surrogate and an oversized message, and store the rest of the batch', async () => {
    const { sluice, overHttp } = await connectedClient()
    await admin.createTopic('rejected', { partitions: 1 })
    const values = ['a', 'half \ud83d', 'b', 'x'.repeat(1024 * 1024 + 1)]
    for (const publisher of [sluice, admin]) {
      const results = values.map((value) =>
        publisher.publish('rejected', value).then(
          () => 'stored',
          (error: unknown) => `${(error as SluiceError).code} ${(error as SluiceError).outcome}`,
        ),
      )
      expect(await Promise.all(results)).toEqual([
        'stored',
        'INVALID_REQUEST no',
        'stored',
        'MESSAGE_TOO_LARGE no',
      ])
    }
    expect(await textsIn('rejected')).toEqual(['a', 'b', 'a', 'b'])
    expect(overHttp()).toEqual([])
  })

  test('report the position of each message in a batch with several partitions and duplicates', async () => {
    const { sluice, overHttp } = await connectedClient()
    await admin.createTopic('places', { partitions: 3 })
    const publish = (n: number) => sluice.publish('places', `m${n}`, { key: `k${n >> 2}`, dedupKey: `d${n}` })
    await Promise.all([5, 6].map(publish))
    const numbers = Array.from({ length: 24 }, (_, n) => n)
    const places = await Promise.all(numbers.map(publish))
    const stored = await readAll('places')
    const textAt = places.map(
      (place) =>
        stored.find(({ partition, offset }) => partition === place.partition && offset === place.offset)
          ?.text,
    )
    expect(textAt).toEqual(numbers.map((n) => `m${n}`))
    expect(numbers.filter((n) => places[n]!.duplicate)).toEqual([5, 6])
    expect(overHttp()).toEqual([])
  })

  test('share idempotency keys, so a retry on the connection of a request over HTTP stores nothing', async () => {
    const fields = { producer_id: await admin.createProducer('changed'), topic_name: 'changed' }
    const key = 'c'.repeat(32)
    await fetch(`${broker.url}/producer/produce`, {
      method: 'POST',
      headers: {
        authorization: `Bearer ${ADMIN_KEY}`,
        'content-type': 'application/json',
        'idempotency-key': key,
      },
      body: JSON.stringify({ ...fields, messages: ['once'] }),
    })
    const connection = await rawConnection()
    const retry = { key, flags: 1, values: Buffer.from('once') }
    expect(await connection.request(Operation.PRODUCE, { ...fields, messages: [4] }, retry)).toMatchObject({
      json: { messages: [{ offset: 0, count: 1 }] },
    })
    expect(await textsIn('changed')).toEqual(['once'])
  })
})

test('a worker releases, nacks and acks over the connection, and extends leases over HTTP', async () => {
  const { sluice, overHttp } = await connectedClient()
  await sluice.publish('settled', 'one')
  const attempts: number[] = []
  void sluice.work('settled', { group: 'settled' }, async (message) => {
    await message.extend()
    attempts.push(message.deliveryCount)
    if (attempts.length === 1) message.release()
    if (attempts.length === 2) message.nack({ delayMs: 0 })
  })
  await broker.drained('settled', 'settled')
  expect(attempts).toEqual([1, 1, 2])
  expect(new Set(overHttp())).toEqual(new Set(['/consumer/extend']))
})

test('a malformed body fails only its own request', async () => {
  const connection = await rawConnection()
  for (const operation of Object.values(Operation))
    for (const body of ['', '{', 'null', '[]', '{"messages":[9]}', '{"messages":[0]}', '{}\0left over'])
      expect(await connection.request(operation, body)).toMatchObject({
        status: 400,
        json: { outcome: 'no' },
      })
})

test('a cancelled response is redelivered without using up an attempt', async () => {
  await admin.publish('cancelled', 'one')
  const topic = { topic_name: 'cancelled' }
  const { consumer_id } = await admin.request('POST', '/consumer/register', {
    ...topic,
    ack: 'each',
    lease_ms: 600_000,
  })
  const consume = { ...topic, consumer_id, max_messages: 1, wait_ms: 30_000 }
  const delivered = { json: { messages: [{ offset: 0, message: 3, delivery_count: 1 }] } }
  const connection = await rawConnection()
  connection.send(requestFrame(1, Operation.CONSUME, consume))
  expect(await connection.responseTo(1)).toMatchObject(delivered)
  connection.send(cancelFrame(1))
  expect(await connection.request(Operation.CONSUME, consume)).toMatchObject(delivered)
})

describe('access control', () => {
  test.each([{}, { authorization: 'Bearer wrong' }])(
    'rejects a handshake with the headers %j',
    async (headers) => {
      expect(await rejectionOf(broker.url, headers)).toBe('401 UNAUTHENTICATED')
    },
  )

  test('checks the scopes of every operation', async () => {
    const { key } = await createKey({ scopes: ['publish:warm-up', 'consume:warm-up'] })
    const connection = await rawConnection(key)
    const topic = { topic_name: 'secret' }
    const { PRODUCE, CONSUME, ...settlements } = Operation
    const responses = await Promise.all([
      connection.request(PRODUCE, {
        ...topic,
        producer_id: await admin.createProducer('secret'),
        messages: [0],
      }),
      connection.request(CONSUME, { ...topic, consumer_id: 1 }),
      ...Object.values(settlements).map((operation) =>
        connection.request(operation, { ...topic, consumer_id: 1, ack_ids: ['a'] }),
      ),
    ])
    for (const response of responses)
      expect(response).toMatchObject({ status: 403, json: { code: 'FORBIDDEN' } })
  })

  test('rejects the requests on an open connection once its key is revoked', async () => {
    const { key, key_id } = await createKey({ scopes: ['publish:warm-up'] })
    const { sluice, overHttp } = await connectedClient({ key })
    await admin.request('DELETE', `/access-keys/${key_id}`)
    await eventually(
      () =>
        expect(sluice.publish('warm-up', '')).rejects.toMatchObject({
          code: 'UNAUTHENTICATED',
          outcome: 'no',
        }),
      LIMIT_MS,
    )
    expect(overHttp()).toEqual([])
  })

  test('applies the rate limit to each request, and the client waits for Retry-After', async () => {
    const { key } = await createKey({ scopes: ['publish:warm-up'], calls_per_second: 1, burst: 10 })
    const retries: SluiceError[] = []
    const { sluice, overHttp } = await connectedClient({ key, onRetry: (error) => void retries.push(error) })
    retries.length = 0
    while (retries.length === 0) await sluice.publish('warm-up', '')
    expect(retries).toMatchObject([{ code: 'RATE_LIMITED', outcome: 'no', retryAfterMs: 1000 }])
    expect(overHttp()).toEqual([])
  })
})

describe.each([
  ['count', { batchMessagesMax: 4 }],
  ['size', { batchBytesMax: 64 }],
])('pipelined batches that are full by %s', (limit, options) => {
  const numbers = Array.from({ length: 60 }, (_, n) => String(n))

  test('keep their order when a batch in the middle is split around a rejected message', async () => {
    const { sluice } = await connectedClient(options)
    const topic = `split-${limit}`
    await admin.createTopic(topic, { partitions: 1 })
    await sluice.publish(topic, 'first')
    const publishes = numbers.map((text) => sluice.publish(topic, text, text === '9' ? { partition: 2 } : {}))
    const results = await Promise.allSettled(publishes)
    expect(results.flatMap(({ status }, at) => (status === 'rejected' ? [at] : []))).toEqual([9])
    expect(await textsIn(topic)).toEqual(['first', ...numbers.toSpliced(9, 1)])
  })

  test.each([
    ['requests', 100],
    ['requests', 700],
    ['responses', 0],
    ['responses', 900],
  ] as const)('are stored once and in order when %s are cut after %i bytes', async (direction, bytes) => {
    const topic = `pipelined-${limit}-${direction}-${bytes}`
    const { sluice, proxy } = await connectedClient(options)
    await admin.createTopic(topic, { partitions: 1 })
    await sluice.publish(topic, 'first')
    proxy.cutAfter(direction, bytes)
    const published = await Promise.all(numbers.map((text) => sluice.publish(topic, text)))
    expect(proxy.cutCount).toBe(1)
    expect(published.map(({ offset }) => String(offset - 1))).toEqual(numbers)
    expect(await textsIn(topic)).toEqual(['first', ...numbers])
  })
})

describe('a faulty network', () => {
  test('that rejects upgrades leaves the client on HTTP after one handshake', async () => {
    const { sluice, proxy, overHttp } = await proxiedClient()
    proxy.rejectsUpgrades = true
    await sluice.publish('warm-up', '')
    await eventually(() => expect(proxy.handshakeCount).toBe(1))
    for (let count = 0; count < 5; count++) await sluice.publish('warm-up', '')
    expect([overHttp().length, proxy.handshakeCount]).toEqual([6, 1])
  })

  test.each([
    ['loses the response', (proxy: FaultyProxy) => proxy.cutAfter('responses', 0)],
    ['falls silent', (proxy: FaultyProxy) => void (proxy.isSilent = true)],
  ])('that %s makes the client retry over HTTP, which stores the message once', async (name, fail) => {
    const topic = name.replaceAll(' ', '-')
    const retries: SluiceError[] = []
    const { sluice, proxy, overHttp } = await connectedClient({
      onRetry: (error) => void retries.push(error),
    })
    fail(proxy)
    await sluice.publish(topic, 'once')
    expect(retries[0]).toMatchObject({ code: 'UNREACHABLE', outcome: 'unknown' })
    expect(retries[0]!.message).not.toContain('no response within')
    expect(overHttp()).toEqual(['/producer/produce'])
    expect(await textsIn(topic)).toEqual(['once'])
  })

  test.each(Array.from({ length: 16 }, (_, seed) => seed))(
    'that cuts the connection at a random byte loses and duplicates nothing (seed %i)',
    async (seed) => {
      const topic = `cut-${seed}`
      await admin.createTopic(topic, { partitions: 1 })
      const { sluice, proxy } = await connectedClient()
      const errors: unknown[] = []
      const handled: string[] = []
      const streamed: string[] = []
      const options = {
        group: topic,
        concurrency: 4,
        leaseMs: 600_000,
        onError: (error: unknown) => void errors.push(error),
      }
      void sluice.work(
        topic,
        options,
        ({ text, deliveryCount }) => void handled.push(`${text} ${deliveryCount}`),
      )
      const reading = (async () => {
        for await (const { text } of sluice.subscribe(topic, { from: 'earliest' })) {
          if (text === 'end') break
          streamed.push(text)
        }
      })()

      proxy.cutAfter(seed % 2 === 0 ? 'requests' : 'responses', new SeededRandom(seed).below(4000))
      const published: string[] = []
      while (proxy.cutCount === 0) {
        const batch = [0, 1, 2].map((n) => `m${published.length + n}`)
        published.push(...batch)
        await Promise.all(batch.map((value) => sluice.publish(topic, value)))
      }
      await sluice.publish(topic, 'end')
      await Promise.all([reading, broker.drained(topic, topic, { timeoutMs: LIMIT_MS })])
      expect(streamed).toEqual(published)
      expect(handled.toSorted()).toEqual([...published, 'end'].map((text) => `${text} 1`).toSorted())
      expect(errors).toEqual([])
    },
  )
})
