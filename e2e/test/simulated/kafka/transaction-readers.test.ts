import { beforeAll, expect, jest, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { EventStream, eventually } from '@sluice/foundation/testing'
import { DELETE_RECORDS, ErrorCode, FETCH, LIST_OFFSETS } from '@sluice/kafka-protocol'
import kafkajs, { type Producer, type Transaction } from 'kafkajs'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { scrape, total } from '../../../src/harness/scrape.js'
import { Link } from '../../../src/simulation/network/link.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

interface Message {
  readonly message: string
  readonly offset: number
  readonly ack_id?: string
}

interface Settings extends Record<string, unknown> {
  readonly ack: string
}

const POLLING: Readonly<Record<string, Settings>> = {
  auto: { ack: 'auto' },
  manual: { ack: 'manual' },
  pushed: { ack: 'each' },
  // A rate limit replaces the subscription with a shared long poll.
  throttled: { ack: 'each', rate_limit: 1000 },
  key: { ack: 'each', order: 'key' },
  partition: { ack: 'each', order: 'partition' },
  fair: { ack: 'each', order: 'fair' },
  time: { ack: 'each', order: 'time', window_ms: 100 },
}
const STREAMING: Readonly<Record<string, Settings>> = {
  stream: { ack: 'manual' },
  'leased-stream': { ack: 'each' },
}
/** Shorter than any long poll, so that a consumer that is not woken fails the test. */
const WAKE_MS = 2000
const WAIT_MS = 10_000

let kafka: kafkajs.Kafka
let producer: Producer

useCluster()
beforeAll(async () => {
  kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  producer = kafka.producer({
    transactionalId: 'writer',
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  onCleanup(() => producer.disconnect())
})

async function createTopic(topic: string): Promise<(message: string) => Promise<unknown>> {
  await cluster.api.must('POST', '/topics', { topic, partitions: 1 })
  const producer_id = await cluster.api.registerProducer(topic)
  return (message) =>
    cluster.api.must('POST', '/producer/produce', { producer_id, topic, key: 'key', message })
}

async function begin(topic: string, ...values: string[]): Promise<Transaction> {
  const transaction = await producer.transaction()
  for (const value of values) await transaction.send({ topic, messages: [{ key: 'key', value }] })
  return transaction
}

/** One consumer group in every mode. */
class Consumers {
  readonly received = new Map<string, string[]>()
  readonly #topic: string
  readonly #stops: (() => unknown)[] = []
  readonly #running: Promise<void>[] = []
  #requestCount = 0
  #isStopped = false

  constructor(topic: string) {
    this.#topic = topic
  }

  async start(): Promise<void> {
    for (const [group, settings] of Object.entries({ ...POLLING, ...STREAMING })) {
      const topic = this.#topic
      const { consumer_id } = await cluster.api.must('POST', '/consumer/register', {
        topic,
        group,
        ...settings,
      })
      const consumer = { consumer_id: Number(consumer_id), topic }
      this.received.set(group, [])
      const handle = async ({ message, offset, ack_id }: Message): Promise<void> => {
        this.received.get(group)!.push(message)
        const ack = settings.ack === 'each' ? { ack_ids: [ack_id] } : { partition: 1, offset }
        if (settings.ack !== 'auto') await cluster.api.must('POST', '/consumer/ack', { ...consumer, ...ack })
      }
      this.#running.push(
        group in POLLING ? this.#poll(consumer, handle) : this.#stream(consumer.consumer_id, handle),
      )
    }
    this.received.set('kafka', await this.joinKafka('kafka', false))
  }

  async joinKafka(groupId: string, readUncommitted: boolean): Promise<string[]> {
    const received: string[] = []
    const consumer = kafka.consumer({ groupId, readUncommitted })
    this.#stops.push(() => consumer.disconnect())
    consumer.on(consumer.events.FETCH, () => this.#requestCount++)
    await consumer.subscribe({ topic: this.#topic, fromBeginning: true })
    await consumer.run({
      eachMessage: ({ message }) => Promise.resolve(void received.push(String(message.value))),
    })
    return received
  }

  /** Counts the traffic of three virtual seconds. Subscriptions and shared long polls have no metric, but send packets. */
  async traffic(): Promise<{ readonly requests: number; readonly packets: number }> {
    const count = async (): Promise<number> =>
      total(await scrape(cluster, 'broker'), 'sluice_broker_call_duration_seconds_count') + this.#requestCount
    const before = await count()
    const send = jest.spyOn(Link.prototype, 'send')
    await delay(3000)
    const packets = send.mock.calls.length
    send.mockRestore()
    return { requests: (await count()) - before, packets }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all([...this.#stops.map((stop) => stop()), ...this.#running])
  }

  async #poll(consumer: object, handle: (message: Message) => Promise<void>): Promise<void> {
    for (; !this.#isStopped; this.#requestCount++) {
      const { messages } = await cluster.api.must('POST', '/consumer/consume', {
        ...consumer,
        max_messages: 10,
        wait_ms: WAIT_MS,
      })
      for (const message of messages as Message[]) await handle(message)
    }
  }

  async #stream(id: number, handle: (message: Message) => Promise<void>): Promise<void> {
    const stream = await EventStream.open(
      `http://127.0.0.1:${cluster.port}/consumer/stream?consumer_id=${id}&topic=${this.#topic}`,
    )
    this.#stops.push(() => stream.close())
    for (let next = await stream.next(); next !== undefined; next = await stream.next())
      if (next.event === 'message') await handle(JSON.parse(next.data) as Message)
  }
}

test('every kind of consumer waits for a transaction without spinning, and receives only committed messages', async () => {
  const topic = 'orders'
  const publish = await createTopic(topic)
  const consumers = new Consumers(topic)
  await consumers.start()
  const uncommitted = await consumers.joinKafka('uncommitted', true)
  const idle = await consumers.traffic()
  const groups = [...consumers.received.keys()]
  const expectIdleAt = async (values: readonly string[], lag: number): Promise<void> => {
    const expected = new Map(groups.map((group) => [group, values]))
    await eventually(() => expect(consumers.received).toEqual(expected), WAKE_MS)
    const { requests, packets } = await consumers.traffic()
    expect(requests).toBeLessThan(60)
    expect(packets).toBeLessThan(2 * idle.packets)
    expect(consumers.received).toEqual(expected)
    for (const group of groups) {
      const described = await cluster.api.must('GET', `/groups/${group}`)
      expect([group, described['kafka_group'] ?? described]).toMatchObject([group, { topics: [{ lag }] }])
    }
    const listed = (await cluster.api.must('GET', '/group-stats'))['groups'] as {
      group: string
      lag: number
    }[]
    expect(listed.filter((one) => one.group !== 'uncommitted').map((one) => one.lag)).toEqual(
      groups.map(() => lag),
    )
  }

  await publish('a')
  let transaction = await begin(topic, 'b', 'c')
  await publish('d')
  await expectIdleAt(['a'], 3)
  expect(uncommitted).toEqual(['a', 'b', 'c', 'd'])
  await transaction.commit()
  await expectIdleAt(['a', 'b', 'c', 'd'], 0)

  transaction = await begin(topic, 'x')
  await publish('e')
  await transaction.abort()
  await expectIdleAt(['a', 'b', 'c', 'd', 'e'], 0)

  await (await begin(topic, 'y', 'z')).abort()
  await expectIdleAt(['a', 'b', 'c', 'd', 'e'], 0)
  expect(uncommitted.join('')).toBe('abcdxeyz')
  const late = await consumers.joinKafka('late', false)
  await eventually(() => expect(late.join('')).toBe('abcde'), WAIT_MS)
  await consumers.stop()
})

test('browsing, the seed API, seeks and offset requests end at the last stable offset', async () => {
  const { api } = cluster
  const topic = 'ledger'
  const publish = await createTopic(topic)
  await publish('a')
  await (await begin(topic, 'x', 'y')).abort()
  await publish('b')
  const transaction = await producer.transaction()
  const timestamp = Date.now() + 1000
  await transaction.send({ topic, messages: [{ value: 'c', timestamp: String(timestamp) }] })
  await publish('d')

  const browse = async (query: string): Promise<string> => {
    const { messages } = await api.must('GET', `/topics/${topic}/messages?partition=1&${query}`)
    return (messages as Message[]).map(({ message }) => message).join('')
  }
  const queries = ['offset=0', 'max_messages=2', 'before=6', 'offset=5', 'contains=x', 'contains=c']
  expect(await Promise.all(queries.map(browse))).toEqual(['ab', 'ab', 'ab', '', '', ''])

  const { consumer_id } = await api.must('POST', '/consumer/register', { topic })
  const next = async (): Promise<unknown> =>
    (await api.post('/consumer/consume', { consumer_id, topic })).body['message']
  expect([await next(), await next(), await next()]).toEqual(['a', 'b', expect.not.stringMatching(/^.$/)])
  for (const to of ['latest', new Date(timestamp + 60_000).toISOString()])
    expect(await api.must('POST', '/consumer/seek', { consumer_id, topic, to })).toMatchObject({
      partitions: [{ cursor: 4 }],
    })

  const clients = await Promise.all(cluster.kafkaBrokers.map((address) => WireClient.open(address)))
  const list = async (client: WireClient, isolationLevel: number, at = -1) => {
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, timestamp: at }] }]
    return (await client.send(LIST_OFFSETS, 2, { isolationLevel, topics })).topics[0]!.partitions[0]!
  }
  const ends = await Promise.all(clients.map((client) => list(client, 0)))
  const leader = clients[ends.findIndex(({ offset }) => offset === 6)]!
  expect([
    await list(leader, 1),
    await list(leader, 1, timestamp),
    await list(leader, 0, timestamp),
  ]).toMatchObject([{ offset: 4 }, { offset: -1 }, { offset: 4 }])
  const partitions = [{ partition: 0, fetchOffset: 5, partitionMaxBytes: 1000 }]
  const { responses } = await leader.send(FETCH, 11, { isolationLevel: 1, topics: [{ topic, partitions }] })
  expect(responses[0]!.partitions).toMatchObject([
    { errorCode: ErrorCode.NONE, highWatermark: 6, lastStableOffset: 4, abortedTransactions: [] },
  ])
  const deleteBefore = async (offset: number) => {
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset }] }]
    return (await leader.send(DELETE_RECORDS, 1, { topics })).topics[0]!.partitions[0]
  }
  expect([await deleteBefore(5), await deleteBefore(-1)]).toMatchObject([
    { errorCode: ErrorCode.OFFSET_OUT_OF_RANGE },
    { lowWatermark: 4 },
  ])
  for (const { socket } of clients) socket.destroy()

  await transaction.commit()
  expect([await next(), await next()]).toEqual(['c', 'd'])
})

test('a redrive passes aborted messages, and keeps the dead letters after an open transaction', async () => {
  const { api } = cluster
  const topic = 'mail'
  const publish = await createTopic(topic)
  await createTopic('mail.dead')
  const { consumer_id } = await api.must('POST', '/consumer/register', { topic, ack: 'each' })
  const take = async () =>
    (await api.must('POST', '/consumer/consume', { consumer_id, topic, max_messages: 10 }))[
      'messages'
    ] as Message[]
  await publish('failed')
  const transaction = await begin('mail.dead', 'x')
  const ack_ids = (await take()).map(({ ack_id }) => ack_id)
  await api.must('POST', '/consumer/nack', { consumer_id, topic, ack_ids, dead_letter: true })
  await eventually(
    async () =>
      expect(
        await api.must('GET', `/consumer/lag?consumer_id=${String(consumer_id)}&topic=${topic}`),
      ).toMatchObject({ lag: 0 }),
    WAIT_MS,
  )
  const redrive = () => api.must('POST', '/topics/mail.dead/redrive', {})
  expect(await redrive()).toMatchObject({ moved: 0, left: 2 })
  await transaction.abort()
  expect(await redrive()).toMatchObject({ moved: 1, left: 0 })
  expect(await take()).toMatchObject([{ message: 'failed' }])
  await (await begin('mail.dead', 'y')).abort()
  expect(await redrive()).toMatchObject({ moved: 0, left: 0 })
})

test.each([
  ['commit', { value: 'done' }],
  ['abort', { reason: { code: 'JOB_UNKNOWN' } }],
] as const)("a job's result waits for the %s of its transaction", async (end, settlement) => {
  const topic = `job-${end}`
  await createTopic(topic)
  await cluster.api.must('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  try {
    const timestamp = Date.now()
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [{ value: 'v', timestamp: String(timestamp) }] })
    const job = sluice.job({ partition: `${topic}.1`, offset: 0, timestamp })
    const result = Promise.allSettled([job.result({ timeoutMs: 1000 + WAKE_MS })])
    await expect(job.result({ timeoutMs: 1000 })).rejects.toMatchObject({
      code: 'JOB_TIMEOUT',
      job: { state: 'waiting' },
    })
    await transaction[end]()
    if (end === 'commit') void sluice.work(topic, { results: true }, () => 'done')
    expect(await result).toMatchObject([settlement])
  } finally {
    await sluice.close()
  }
})
