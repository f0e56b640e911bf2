import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { type Message, Sluice } from '@sluice/client'
import { until } from '@sluice/foundation/testing'
import { LocalCluster } from '../../src/harness/local-cluster.js'

let cluster: LocalCluster
let sluice: Sluice
beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
}, 120_000)
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
})

test('values of every kind come back as they were published, in order', async () => {
  const bytes = Uint8Array.of(0, 255, 128)
  const when = new Date('2026-02-28T09:30:00Z')
  const places = await Promise.all([
    sluice.publish('kinds', { id: 7, text: 'Zoë 😀' }, { key: 'customer-7', headers: { trace: 'a' } }),
    sluice.publish('kinds', 'plain text', { timestamp: when }),
    sluice.publish('kinds', bytes, { key: bytes }),
    sluice.publish('kinds', null),
  ])
  const read: Message[] = []
  for await (const message of sluice.subscribe('kinds', { follow: false })) read.push(message)
  expect(read.map(({ partition, offset }) => ({ partition, offset }))).toEqual(
    places.map(({ partition, offset }) => ({ partition, offset })),
  )
  expect(read[0]!.json()).toEqual({ id: 7, text: 'Zoë 😀' })
  expect(read[0]).toMatchObject({ key: 'customer-7', headers: { trace: 'a' }, deliveryCount: 1 })
  expect(read[1]).toMatchObject({ text: 'plain text', timestamp: when.getTime() })
  expect(read[2]!.key).toEqual(Buffer.from(bytes))
  expect(read[2]!.bytes).toEqual(Buffer.from(bytes))
  expect(() => read[2]!.text).toThrow('is not UTF-8 text')
  expect(read[3]!.json()).toBeNull()
})

test('a topic is created with its options, and an existing topic is unchanged', async () => {
  const options = {
    partitions: 2,
    partitionsMax: 2,
    replicationFactor: 1,
    retentionMs: 60_000,
    retentionBytes: 1000,
    retentionMessages: 500,
    compacted: true,
    messageBytesMax: 2048,
    growth: 'rate' as const,
    growthLimit: 100,
    acks: 'leader' as const,
  }
  expect(await sluice.createTopic('made', options)).toBe(true)
  expect(await sluice.createTopic('made', { partitions: 5 })).toBe(false)
  expect(await sluice.request('GET', 'topics/made')).toMatchObject({
    partitions: ['made.1', 'made.2'],
    partitions_max: 2,
    replication_factor: 1,
    retention_ms: 60_000,
    retention_bytes: 1000,
    retention_messages: 500,
    retention_by_key: true,
    message_bytes_max: 2048,
    growth: 'rate',
    growth_limit: 100,
    acks: 'leader',
  })
})

test('a group takes maxDeliveries and autoOffsetReset as its settings', async () => {
  const options = { group: 'strict', maxDeliveries: 7, autoOffsetReset: 'none', follow: false } as const
  expect(await sluice.subscribe('settings', options).next()).toMatchObject({ done: true })
  const registration = { topic_name: 'settings', group: 'strict', ack: 'each' }
  expect(await sluice.request('POST', 'consumer/register', registration)).toMatchObject({
    settings: { deliveries_max: 7, auto_offset_reset: 'none' },
  })
})

test('workers share the messages, and failed ones are redelivered until they are dead-lettered', async () => {
  const done: number[] = []
  const failures: string[] = []
  const values = Array.from({ length: 300 }, (_, i) => ({ value: i }))
  await sluice.publishAll('jobs', values)
  const stop = new AbortController()
  const onError = (error: unknown): void => void failures.push((error as Error).message)
  const options = { concurrency: 8, maxDeliveries: 3, signal: stop.signal, onError }
  const handler = async (message: Message): Promise<void> => {
    const value = message.json<number>()
    await new Promise((resolve) => setTimeout(resolve, 5))
    if (value === 13) throw new Error('no thirteen')
    if (value % 50 === 0 && message.deliveryCount === 1) throw new Error('not at once')
    done.push(value)
  }
  const working = [sluice.work('jobs', options, handler), sluice.work('jobs', options, handler)]
  await until(
    async () => (await cluster.api.get('/topics/jobs.dead')).status === 200,
    30_000,
    () => 'no dead letter',
  )
  for await (const dead of sluice.subscribe('jobs.dead')) {
    expect(dead.json()).toBe(13)
    expect(dead.headers).toMatchObject({ 'dead-letter-error': 'no thirteen' })
    break
  }
  await until(
    () => Promise.resolve(done.length === 299),
    30_000,
    () => `${done.length} are done`,
  )
  stop.abort()
  await Promise.all(working)
  expect(done.sort((a, b) => a - b)).toEqual(values.map(({ value }) => value).filter((value) => value !== 13))
  expect(failures.filter((failure) => failure === 'no thirteen')).toHaveLength(3)
})

test('the messages of a member that leaves are redelivered immediately', async () => {
  await sluice.publishAll(
    'shared',
    Array.from({ length: 10 }, (_, i) => ({ value: i })),
  )
  const read: number[] = []
  for await (const message of sluice.subscribe('shared', { group: 'billing' })) {
    read.push(message.json())
    if (read.length === 4) message.ack()
    if (read.length === 4) break
  }
  const started = performance.now()
  for await (const message of sluice.subscribe('shared', { group: 'billing' })) {
    read.push(message.json())
    if (read.length === 10) break
  }
  expect(read.sort((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
  expect(performance.now() - started).toBeLessThan(20_000)
})

test('a consumer without a group leaves nothing behind', async () => {
  const countConsumers = async (): Promise<number> => {
    const response = await sluice.request('GET', '/health-checks?type=consumer')
    return (response['health_checks'] as readonly unknown[]).length
  }
  await sluice.publish('once', 'hello')
  const before = await countConsumers()
  let first: unknown
  for await (const { text } of sluice.subscribe('once')) {
    first = { text, consumers: await countConsumers() }
    break
  }
  expect(first).toEqual({ text: 'hello', consumers: before + 1 })
  await until(
    async () => (await countConsumers()) === before,
    10_000,
    () => 'the consumer is still there',
  )
})
