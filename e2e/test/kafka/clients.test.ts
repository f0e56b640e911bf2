import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals'
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import { type FieldFilter, Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { FETCH } from '@sluice/kafka-protocol'
import kafkajs from 'kafkajs'
import { type StubServer, startNtpStub } from '../../../libs/service/test/ntp-stub.js'
import { sluice as runSluice } from '../../src/harness/command.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { WireClient } from '../../src/harness/kafka-wire-client.js'
import { PROCESSORS } from './processors.js'

const WAIT_MS = 120_000
const GROWS_AT = 2000
const { Kafka, ConfigResourceTypes, Partitioners, logLevel } = kafkajs

let cluster: LocalCluster
let time: StubServer
let laterMs = 0
let kafka: kafkajs.Kafka
let admin: kafkajs.Admin
let sluice: Sluice
let closers: Closers

beforeAll(async () => {
  time = await startNtpStub(() => laterMs)
  cluster = await LocalCluster.start({
    single: true,
    env: {
      SLUICE_PARTITION_MESSAGES_MAX: String(GROWS_AT),
      BROKER_RETENTION_CHECK_MS: '200',
      BROKER_RETENTION_ACKED_MS_MIN: '0',
      // Consumers must read the compacted batches, not the original ones in memory.
      BROKER_RECENT_BYTES: '0',
      BROKER_READ_CACHE_BYTES: '0',
      SLUICE_DEAD_AFTER_MS: '3600000',
      SLUICE_NTP_SERVERS: `${time.host}:${time.port}`,
      SLUICE_NTP_INTERVAL_MS: '16000',
    },
  })
  kafka = new Kafka({ brokers: cluster.kafkaBrokers, logLevel: logLevel.NOTHING, connectionTimeout: 30_000 })
  admin = kafka.admin()
  await admin.connect()
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
}, 120_000)
afterAll(async () => {
  await sluice.close()
  await admin.disconnect()
  await cluster.destroy()
  await time.close()
})
beforeEach(() => {
  closers = new Closers()
})
afterEach(() => closers.closeAll())

const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => String(from + i))

async function kcat(args: string, input: readonly string[] = []): Promise<string[]> {
  const running = promisify(execFile)('kcat', ['-b', cluster.kafkaBrokers[0]!, ...args.split(' ')], {
    timeout: WAIT_MS,
  })
  running.child.stdin!.end(input.map((line) => `${line}\n`).join(''))
  return (await running).stdout.split('\n').slice(0, -1)
}

async function kafkajsProducer(): Promise<kafkajs.Producer> {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  closers.add('producer', () => producer.disconnect())
  await producer.connect()
  return producer
}

async function overHttp(topic: string) {
  const messages = []
  for await (const message of sluice.subscribe(topic, { follow: false })) messages.push(message)
  return messages
}

const overSql = (topic: string) =>
  inDatabase(databaseUrl(cluster, 1), async (client) => {
    const text = 'SELECT key, value FROM messages WHERE topic = $1 ORDER BY message_offset'
    return (await client.query<{ key: string; value: string }>(text, [topic])).rows.map(
      ({ key, value }) => `${key}:${value}`,
    )
  })

const committedCount = async (groupId: string, topic: string) =>
  (await admin.fetchOffsets({ groupId, topics: [topic] }))[0]!.partitions.reduce(
    (sum, { offset }) => sum + Math.max(Number(offset), 0),
    0,
  )

interface Client {
  readonly produce: (topic: string, values: readonly string[]) => Promise<unknown>
  /** Consumes `count` messages in a group, commits them, and leaves. */
  readonly consume: (topic: string, count: number) => Promise<string[]>
}

const CLIENTS: Record<string, Client> = {
  kafkajs: {
    produce: async (topic, values) =>
      (await kafkajsProducer()).send({ topic, messages: values.map((value) => ({ key: value, value })) }),
    async consume(topic, count) {
      const values: string[] = []
      const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 200 })
      closers.add('consumer', () => consumer.disconnect())
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({
        eachMessage: ({ message }) => Promise.resolve(void values.push(String(message.value))),
      })
      await eventually(() => expect(values.length).toBeGreaterThanOrEqual(count), WAIT_MS)
      await consumer.disconnect()
      return values
    },
  },
  platformatic: {
    async produce(topic, values) {
      const options = {
        clientId: 'test',
        bootstrapBrokers: cluster.kafkaBrokers,
        serializers: stringSerializers,
      }
      const producer = new Producer({ ...options, idempotent: true })
      closers.add('producer', () => producer.close())
      await producer.send({ messages: values.map((value) => ({ topic, key: value, value })) })
    },
    async consume(topic, count) {
      const values: string[] = []
      const options = {
        clientId: 'test',
        bootstrapBrokers: cluster.kafkaBrokers,
        deserializers: stringDeserializers,
      }
      const consumer = new Consumer({ ...options, groupId: topic, maxWaitTime: 200 })
      try {
        const stream = await consumer.consume({
          topics: [topic],
          mode: 'committed',
          fallbackMode: 'earliest',
          autocommit: false,
        })
        for await (const message of stream) {
          await message.commit()
          if (values.push(message.value) === count) break
        }
      } finally {
        await new Promise((resolve) => consumer.close(true, resolve))
      }
      return values
    },
  },
  kcat: {
    produce: (topic, values) =>
      kcat(
        `-P -t ${topic} -K :`,
        values.map((value) => `${value}:${value}`),
      ),
    consume: (topic) => kcat(`-G ${topic} -e -X auto.offset.reset=earliest ${topic}`),
  },
}

test.each(Object.keys(CLIENTS))('%s produces, consumes in a group, commits and resumes', async (topic) => {
  const { produce, consume } = CLIENTS[topic]!
  await admin.createTopics({ topics: [{ topic, numPartitions: 3 }] })
  for (const [from, to] of [
    [0, 60],
    [60, 90],
  ] as const) {
    await produce(topic, numbers(from, to))
    expect((await consume(topic, to - from)).sort()).toEqual(numbers(from, to).sort())
    expect(await committedCount(topic, topic)).toBe(to)
  }
})

test('what is published over HTTP reaches Kafka clients without internal headers, in the partition of its key', async () => {
  await sluice.createTopic('shared', { partitions: 3 })
  const timestamp = Date.now() - 1000
  await sluice.publishAll(
    'shared',
    numbers(0, 9).map((key) => ({ key, value: 'http', headers: { a: 'b' }, timestamp, dedupKey: key })),
  )
  const messages = numbers(0, 9).map((key) => ({
    key,
    value: 'kafka',
    headers: { a: 'b' },
    timestamp: String(timestamp),
  }))
  await (await kafkajsProducer()).send({ topic: 'shared', messages })
  const lines = await kcat('-C -t shared -e -f %k/%p/%h/%T/%s\\n')
  const placed = (await overHttp('shared')).filter(({ text }) => text === 'http')
  const expected = placed.flatMap(({ key, partition }) =>
    ['http', 'kafka'].map(
      (value) => `${String(key)}/${Number(partition.split('.')[1]) - 1}/a=b/${timestamp}/${value}`,
    ),
  )
  expect([lines.length, lines.sort()]).toEqual([18, expected.sort()])
})

test('a topic that Kafka clients use neither grows nor shrinks, so no key moves', async () => {
  for (const topic of ['fixed', 'growing'])
    await sluice.createTopic(topic, { partitions: 2, growth: 'default' })
  await kcat(
    '-P -t fixed -K :',
    numbers(0, 3 * GROWS_AT).map((n) => `${Number(n) % 50}:${n}`),
  )
  const countOf = async (topic: string) =>
    (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0]!.partitions.length
  await eventually(async () => {
    for (const topic of ['fixed', 'growing'])
      await sluice.publishAll(
        topic,
        numbers(0, GROWS_AT).map((value) => ({ value })),
      )
    expect(await countOf('growing')).toBeGreaterThan(2)
  }, WAIT_MS)
  expect(await countOf('fixed')).toBe(2)
  await admin.createPartitions({ topicPartitions: [{ topic: 'fixed', count: 3 }] })
  await expect(sluice.request('PATCH', '/topics/fixed', { partitions: 2 })).rejects.toThrow(
    'Kafka clients use it',
  )
  expect(await countOf('fixed')).toBe(3)
})

test('an administrator creates, configures and deletes a topic, and HTTP agrees', async () => {
  const topic = 'managed'
  const entries = (given: Record<string, string>) =>
    Object.entries(given).map(([name, value]) => ({ name, value }))
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
  const described = async () => {
    const { resources } = await admin.describeConfigs({ resources: [resource], includeSynonyms: false })
    const set = resources[0]!.configEntries.filter(({ isDefault }) => !isDefault)
    return Object.fromEntries(set.map(({ configName, configValue }) => [configName, configValue]))
  }
  const configEntries = entries({ 'retention.ms': '86400000', 'segment.ms': '1000' })
  await admin.createTopics({ topics: [{ topic, configEntries }], validateOnly: true, waitForLeaders: false })
  expect(await admin.listTopics()).not.toContain(topic)
  const wanted = { topics: [{ topic, numPartitions: 2, replicationFactor: 3, configEntries }] }
  expect([await admin.createTopics(wanted), await admin.createTopics(wanted)]).toEqual([true, false])
  expect(await described()).toEqual({ 'retention.ms': '86400000', 'segment.ms': '1000' })
  expect(JSON.stringify(await sluice.request('GET', `/topics/${topic}`))).toContain('"retention_ms":86400000')

  // As in Kafka, retention does not apply to a topic that is only compacted.
  const compacted = { 'cleanup.policy': 'compact', 'retention.ms': '5' }
  await admin.alterConfigs({
    validateOnly: false,
    resources: [{ ...resource, configEntries: entries(compacted) }],
  })
  expect(await described()).toEqual(compacted)
  await eventually(async () => {
    const settings = JSON.stringify(await sluice.request('GET', `/topics/${topic}`))
    expect([settings.includes('"retention_by_key":true'), settings.includes('"retention_ms":5')]).toEqual([
      true,
      false,
    ])
  })
  for (const bad of [{ 'no.such': '1' }, { 'retention.ms': 'soon' }, { 'cleanup.policy': 'burn' }])
    await expect(
      admin.alterConfigs({ validateOnly: false, resources: [{ ...resource, configEntries: entries(bad) }] }),
    ).rejects.toMatchObject({ type: 'INVALID_CONFIG' })
  expect(await described()).toEqual(compacted)
  await admin.deleteTopics({ topics: [topic] })
  expect((await admin.listTopics()).filter((name) => name === topic || name.includes(':'))).toEqual([])
})

test.each(Object.keys(PROCESSORS))('%s consumes, transforms and produces exactly once', async (name) => {
  const topic = `transform-${name}`
  const output = `${topic}-out`
  await admin.createTopics({ topics: [{ topic }, { topic: output }] })
  const values = numbers(0, 5).map((n) => n.padEnd(2000, 'x'))
  await kcat(`-P -t ${topic} -X transactional.id=kcat`, values)
  await PROCESSORS[name]!({ brokers: cluster.kafkaBrokers, topic, count: values.length, closers })

  const expected = values.map((value) => value.toUpperCase())
  expect(await committedCount(topic, topic)).toBe(values.length)
  expect((await overHttp(output)).map(({ text }) => text)).toEqual(expected)
  expect(await kcat(`-C -e -q -t ${output}`)).toEqual(expected)
  expect(await kcat(`-C -e -q -t ${output} -X isolation.level=read_uncommitted`)).toEqual(
    expected.flatMap((value) => [value, value]),
  )
})

// It comes last, because it sets the cluster's clock ahead.
test('batches in each codec are read over HTTP, by SQL, by a worker in key order, and after compaction', async () => {
  const codecs = ['gzip', 'snappy', 'lz4', 'zstd']
  await admin.createTopics({
    topics: [{ topic: 'codecs', configEntries: [{ name: 'cleanup.policy', value: 'compact' }] }],
  })
  const lines = codecs.map((codec) =>
    numbers(0, 200).map((n) => `k${Number(n) % 5}:${codec} ${'x'.repeat(50)} ${n}`),
  )
  for (const [i, codec] of codecs.entries())
    await kcat(`-P -t codecs -K : -z ${codec} -X linger.ms=500`, lines[i])
  const all = lines.flat()
  expect((await overHttp('codecs')).map(({ key, text }) => `${String(key)}:${text}`)).toEqual(all)
  await eventually(async () => expect(await overSql('codecs')).toEqual(all), WAIT_MS)
  const handled: string[] = []
  const stop = new AbortController()
  await sluice.work('codecs', { order: 'key', concurrency: 5, signal: stop.signal }, ({ key, text }) => {
    if (handled.push(`${String(key)}:${text}`) === all.length) stop.abort()
  })
  const byKey = (list: readonly string[]) => list.toSorted((a, b) => a[1]!.localeCompare(b[1]!))
  expect(byKey(handled)).toEqual(byKey(all))

  // The newest batch is never compacted, and others only once they are ten minutes old.
  await kcat('-P -t codecs -K :', ['last:1'])
  laterMs = 11 * 60_000
  const kept = [...all.slice(-5), 'last:1']
  await eventually(async () => expect(await overSql('codecs')).toEqual(kept), WAIT_MS)
  await sluice.publish('other', 'evicts the one page that the read cache always keeps')
  await eventually(async () => {
    await overHttp('other')
    expect(await kcat('-C -t codecs -e -o 300 -K :')).toEqual(kept)
  }, WAIT_MS)

  // Even the smallest fetch that starts inside the gap reaches a message.
  const client = await WireClient.open(
    cluster.kafkaBrokers[
      (await admin.fetchTopicMetadata({ topics: ['codecs'] })).topics[0]!.partitions[0]!.leader - 1
    ]!,
  )
  closers.add('connection', () => void client.socket.destroy())
  const { responses } = await client.send(FETCH, 11, {
    maxBytes: 1,
    topics: [{ topic: 'codecs', partitions: [{ fetchOffset: 300, partitionMaxBytes: 1 }] }],
  })
  expect(Buffer.concat(responses[0]!.partitions[0]!.records).toString('latin1')).toContain(kept[0]!.slice(3))
})

test('a work queue deletes only what its Kafka groups have committed', async () => {
  const topic = 'work-queue'
  await sluice.createTopic(topic, { partitions: 2 })
  for (const partition of [0, 1]) await kcat(`-P -t ${topic} -p ${partition}`, numbers(0, 5))
  const commit = (groupId: string, offsets: readonly string[]) =>
    admin.setOffsets({
      groupId,
      topic,
      partitions: offsets.map((offset, partition) => ({ partition, offset })),
    })
  await Promise.all([commit('queue-fast', ['5', '4']), commit('queue-slow', ['2', '5'])])
  await sluice.alterTopic(topic, { retentionAckedMs: 1 })
  await eventually(
    async () => expect(await sluice.listOffsets(topic)).toMatchObject([{ start: 2 }, { start: 4 }]),
    WAIT_MS,
  )
})

test.each([
  [
    'kcat',
    async (topic: string) => {
      const types = {
        plain: ['=paid'],
        binary: ['=paid\u0001é'],
        null: [''],
        empty: ['='],
        last: ['=new', '=paid'],
        first: ['=paid', ''],
      }
      for (const [value, headers] of Object.entries(types))
        await kcat(`-P -t ${topic} ${headers.map((header) => `-H type${header}`).join(' ')}`, [value])
    },
  ],
  [
    'confluent-kafka',
    async (topic: string) => {
      const args = [fileURLToPath(new URL('headers.py', import.meta.url)), cluster.kafkaBrokers.join(), topic]
      await promisify(execFile)(process.env['SLUICE_TEST_PYTHON'] ?? 'python3', args, { timeout: WAIT_MS })
    },
  ],
])('a filter compares the binary, null and repeated headers of %s', async (client, produce) => {
  const topic = `filtered-${client}`
  await sluice.createTopic(topic, { partitions: 1 })
  await produce(topic)
  const matches = async (type: FieldFilter, group?: string) => {
    const texts = []
    for await (const { text } of sluice.subscribe(topic, {
      group,
      filter: { headers: { type } },
      follow: false,
    }))
      texts.push(text)
    return texts
  }
  expect(await matches('paid', 'paid')).toEqual(['plain', 'last'])
  expect(await matches({ prefix: 'paid' })).toEqual(['plain', 'binary', 'last'])
  expect(await matches({ not: { prefix: '' } })).toEqual(['null', 'first'])
  await eventually(async () => {
    const { output } = await runSluice(
      ['why', `${topic}.1/1`, '--data-dir', cluster.dataDirectory],
      cluster.dataDirectory,
    )
    expect(output).toContain('(group paid) skips the message: its header "type" does not match the filter.')
  }, WAIT_MS)
})
