import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { type Message, Sluice, type SluiceError, type StandardSchema } from '@sluice/client'
import { startTestBroker, type TestBroker } from '../src/test-broker/index.js'

let broker: TestBroker
let sluice: Sluice
beforeAll(async () => {
  broker = await startTestBroker()
  sluice = new Sluice(broker.url)
})
afterAll(async () => {
  await sluice.close({ timeoutMs: 0 })
  await broker.stop()
})

const LEASE_MS = 1000

test.each([
  { joined: 1, current: 1, reports: 1 },
  { joined: 5, current: 1, reports: 1 },
  { joined: 1, current: 5, reports: 0 },
])(
  'a late ack is reported $reports times if maxDeliveries was $joined when the member joined, and is $current now',
  async ({ joined, current, reports }) => {
    const name = `late-${joined}-${current}`
    const errors: SluiceError[] = []
    const onLost = (error: SluiceError): void => void errors.push(error)
    await sluice.publish(name, 'on time')
    for await (const message of sluice.subscribe(name, { group: name, maxDeliveries: joined, onLost })) {
      if (message.text === 'on time') {
        await sluice.request('PATCH', `/groups/${name}`, { max_deliveries: current, lease_ms: LEASE_MS })
        await sluice.publish(name, 'late')
        continue
      }
      // Blocks the event loop, so that the lease is not extended.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LEASE_MS + 50)
      message.ack()
      break
    }
    expect(errors.filter(({ message }) => message.includes('dead-lettered'))).toHaveLength(reports)
  },
)

const validate = (value: unknown) =>
  typeof value === 'number' ? { value } : { issues: [{ message: 'expected a number' }] }
const NUMBER: StandardSchema<number> = { '~standard': { version: 1, vendor: 'test', validate } }

test('a typed topic publishes null as a tombstone, and its loops and workers receive null', async () => {
  await sluice.createTopic('prices', { compacted: true, partitions: 1 })
  const prices = sluice.topic('prices', NUMBER, { tombstones: true })
  await prices.publish(7, { key: 'tea' })
  await prices.publish(null, { key: 'tea' })
  await prices.publishAll([{ value: null, key: 'rum' }])
  await sluice.publish('prices', '', { key: 'gin' })
  const expected = ['tea=7', 'tea=null', 'rum=null', 'gin=null']
  const entryOf = ({ key, value }: { key?: string | Uint8Array; value: number | null }): string =>
    `${String(key)}=${String(value)}`

  const stored: (string | null)[] = []
  for await (const { text, isTombstone } of sluice.subscribe('prices', { follow: false }))
    stored.push(isTombstone ? null : text)
  expect(stored).toEqual(['7', null, null, ''])

  const read: Record<'loop' | 'single' | 'batch', string[]> = { loop: [], single: [], batch: [] }
  for await (const message of prices.subscribe({ follow: false })) read.loop.push(entryOf(message))
  void prices.work({ group: 'single' }, (message) => void read.single.push(entryOf(message)))
  void prices.workBatch({ group: 'batch' }, (messages) => void read.batch.push(...messages.map(entryOf)))
  await broker.drained('prices', 'single')
  await broker.drained('prices', 'batch')
  expect(read).toEqual({ loop: expected, single: expected, batch: expected })
})

test('delayed and scheduled tombstones of a typed topic are null values', async () => {
  const offers = sluice.topic('offers', NUMBER, { tombstones: true })
  await offers.publish(null, { key: 'delayed', delayMs: 1 })
  await offers.schedule('reset', { cron: '* * * * * *', key: 'scheduled' }, null)
  const received = new Map<unknown, boolean>()
  for await (const { key, isTombstone } of offers.subscribe())
    if (received.set(key, isTombstone).size === 2) break
  expect([...received.values()]).toEqual([true, true])
  expect(await sluice.request('GET', '/topics/offers/schedules')).toMatchObject({
    schedules: [{ tombstone: true }],
  })
  await sluice.unschedule('offers', 'reset')
})

test('a tombstone needs a key and the tombstones option, and other values are still validated', async () => {
  await sluice.createTopic('stock', { partitions: 1 })
  const plain = sluice.topic('stock', NUMBER)
  const nullable = sluice.topic('stock', NUMBER, { tombstones: true })
  await expect(nullable.publish(null)).rejects.toThrow('a tombstone for topic stock needs the key to delete')
  await expect(nullable.publishAll([{ value: null }])).rejects.toThrow('needs the key')
  await expect(nullable.publish('' as never, { key: 'a' })).rejects.toThrow('expected a number')
  await expect(plain.publish(null as never, { key: 'a' })).rejects.toThrow('{ tombstones: true }')
  expect(() => sluice.topic('stock', NUMBER, { tombstones: 'yes' as never })).toThrow('tombstones must be')

  await sluice.publish('stock', '')
  await nullable.publish(null, { key: 'a' })
  await expect(nullable.subscribe().next()).rejects.toThrow(
    /^the message at offset 0 of stock\.1 does not match the topic's schema: the value is not JSON$/,
  )
  const problems: string[] = []
  await plain.subscribe({ follow: false, onInvalid: (_, problem) => problems.push(problem) }).next()
  expect(problems).toEqual(['the value is not JSON', expect.stringContaining('{ tombstones: true }')])
})

test('in a group, a message that onInvalid skips fails, unless the callback acks it', async () => {
  const receipts = []
  for (const text of ['skipped', 'dropped', '1']) receipts.push(await sluice.publish('readings', text))
  const onInvalid = (message: Message): void => {
    if (message.text === 'dropped') message.ack()
  }
  for await (const message of sluice.topic('readings', NUMBER).subscribe({ group: 'workers', onInvalid })) {
    message.ack()
    break
  }
  await expect(sluice.job(receipts[0]!).result()).rejects.toMatchObject({
    code: 'JOB_FAILED',
    job: { attempts: 1, error: expect.stringContaining('not JSON') },
  })
  await expect(sluice.job(receipts[1]!).result()).resolves.toBeUndefined()
})

test('concurrent schedule edits keep their order per id, fail alone, and finish before close()', async () => {
  const service = new Sluice(broker.url)
  const edits = Array.from({ length: 50 }, (_, n) => {
    const set = (cron: string, value: string) => service.schedule('digests', `t${n}`, { cron }, value)
    return Promise.all([
      set(`${n} 9 1 1 *`, 'old'),
      set('never', '').catch((error: unknown) => (error as SluiceError).code),
      service.unschedule('digests', `t${n}`),
      set('@yearly', 'new'),
    ])
  })
  await service.close()
  expect(await sluice.request('GET', '/topics/digests/schedules')).toMatchObject({
    schedules: edits.map(() => ({ message: 'new' })),
  })
  expect(await Promise.all(edits)).toMatchObject(
    edits.map(() => [{ changed: true }, 'INVALID_REQUEST', true, {}]),
  )
})

test('a topic, its offsets and the brokers can be inspected', async () => {
  await sluice.createTopic('inspected', { partitions: 2, replicationFactor: 1, retentionMs: 60_000 })
  const { partition } = await sluice.publish('inspected', 'one')
  const topic = await sluice.describeTopic('inspected')
  const partitions = ['inspected.1', 'inspected.2']
  expect(topic).toMatchObject({
    partitions,
    replicationFactor: 1,
    isReplicationSettled: true,
    retentionMs: 60_000,
  })
  expect(topic.createdAt.toISOString()).toBe((await sluice.request('GET', 'topics/inspected'))['created_at'])
  await sluice.alterTopic('inspected', { retentionMs: null })
  expect(await sluice.describeTopic('inspected')).toMatchObject({ retentionMs: null })
  expect(await sluice.listOffsets('inspected')).toEqual(
    partitions.map((name) => ({ partition: name, start: 0, end: name === partition ? 1 : 0 })),
  )
  expect(await sluice.listBrokers()).toEqual([
    { id: 1, host: '127.0.0.1', port: expect.any(Number), isAlive: true },
  ])
  await expect(sluice.describeTopic('absent')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})
