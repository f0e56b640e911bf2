import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { cluster, connect, sluice, useClusterPerTest } from '../fixture.js'
import { recordWarnings } from './process-warnings.js'

const HOUR = 3_600_000
const WITHHELD = (field: string) => [expect.stringMatching(`^SLUICE_SETTING_WITHHELD: .* ${field}\\b`)]

const start = useClusterPerTest({ brokers: 1 })

const topicOf = (name: string) => sluice.request('GET', `/topics/${name}`)
const setDefaults = (retention: object) =>
  sluice.request('PATCH', '/settings', { default_retention: retention })

/** Returns what a topic shows, without its name and its time of creation. */
async function shapeOf(name: string): Promise<object> {
  const { created_at: _, topic_lineage: __, ...topic } = await topicOf(name)
  return JSON.parse(JSON.stringify(topic).replaceAll(name, '')) as object
}

async function startWorker(topic: string, handle: () => unknown = () => undefined): Promise<void> {
  void sluice.work(topic, {}, handle)
  await delay(1000)
}

test.each([
  { partitions: 6, retentionMs: 7 * HOUR, dedupWindowMs: HOUR, replicationFactor: 1 },
  { partitions: 2, growth: 'rate', growthLimit: 100, partitionsMax: 4, retentionAckedMs: HOUR },
  { compacted: true, messageBytesMax: 2048 },
  { partitions: 3 },
] as const)('createTopic(%j) gives the same topic before and after a worker', async (options) => {
  await start()
  await setDefaults({ retention_ms: HOUR, retention_messages: 100 })
  const takeWarnings = recordWarnings()
  expect(await sluice.createTopic('early', options)).toBe(true)
  for (const topic of ['early', 'tardy']) await startWorker(topic)
  expect(await sluice.createTopic('tardy', options)).toBe(false)
  expect(await shapeOf('tardy')).toEqual(await shapeOf('early'))
  expect(takeWarnings()).toEqual([])
})

test('a running worker receives the keys of the partitions that createTopic() adds', async () => {
  await start()
  let count = 0
  await startWorker('signups', () => count++)
  await sluice.publish('signups', 'without a key')
  await sluice.createTopic('signups', { partitions: 6 })
  const receipts = await Promise.all(
    Array.from({ length: 60 }, (_, i) => sluice.publish('signups', 'x', { key: `k${i}` })),
  )
  expect(new Set(receipts.map(({ partition }) => partition)).size).toBe(6)
  await delay(10_000)
  expect(count).toBe(61)
})

test.each([{ key: 'ada' }, { dedupKey: 'once' }, { delayMs: HOUR }])(
  'after a publish with %j has created the topic, createTopic() throws over another count, and changes nothing',
  async (options) => {
    await start()
    await sluice.publish('orders', 'paid', options)
    const before = await topicOf('orders')
    await expect(sluice.createTopic('orders', { partitions: 6, dedupWindowMs: HOUR })).rejects.toMatchObject({
      code: 'PARTITION_LIMIT',
    })
    expect(await topicOf('orders')).toEqual(before)
    expect(await sluice.createTopic('orders', { partitions: 1 })).toBe(false)
  },
)

test('no key moves if createTopic() races with the first publishes', async () => {
  await start({ brokers: 3 })
  const keys = Array.from({ length: 12 }, (_, i) => `k${i}`)
  const publisher = connect()
  const outcomes = new Set<boolean>()
  for (let leadMs = -30; leadMs <= 30; leadMs += 2) {
    const topic = `race${leadMs}`
    await sluice.createTopic(topic)
    const publish = async () =>
      (await Promise.all(keys.map((key) => publisher.publish(topic, 'x', { key })))).map(
        (one) => one.partition,
      )
    const [first, [creation]] = await Promise.all([
      delay(Math.max(leadMs, 0)).then(publish),
      Promise.allSettled([
        delay(Math.max(-leadMs, 0)).then(() => sluice.createTopic(topic, { partitions: 4 })),
      ]),
    ])
    expect(await publish()).toEqual(first)
    expect(await topicOf(topic)).toMatchObject({ key_partitions: creation.status === 'fulfilled' ? 4 : 1 })
    outcomes.add(creation.status === 'fulfilled')
  }
  expect(outcomes.size).toBe(2)
})

test("createTopic() overrides no operator's change, and does not throw over one", async () => {
  await start()
  for (const topic of ['altered', 'added']) await startWorker(topic)
  await sluice.alterTopic('altered', {
    partitions: 2,
    retentionMs: null,
    dedupWindowMs: 5000,
    growth: 'default',
  })
  await cluster.api.must('POST', '/partition', { topic: 'added' })
  const before = await Promise.all(['altered', 'added'].map(topicOf))
  await sluice.createTopic('altered', {
    partitions: 6,
    retentionBytes: 1000,
    dedupWindowMs: HOUR,
    growth: 'off',
  })
  await sluice.createTopic('added', { partitions: 6 })
  expect(await Promise.all(['altered', 'added'].map(topicOf))).toEqual(before)
})

test.each([
  [{ retentionMs: HOUR }, 'retention_ms'],
  [{ compacted: true }, 'compacted'],
  [{ partitions: 6 }, 'partitions'],
])(
  'over stored messages, createTopic() withholds %j with a warning, and applies the rest',
  async (options, field) => {
    await start()
    await sluice.createTopic('orders', { messageBytesMax: 2048 })
    await sluice.publish('orders', 'paid', { key: 'ada' })
    const { unset_settings: _, ...before } = await topicOf('orders')
    const takeWarnings = recordWarnings()
    await sluice.createTopic('orders', { ...options, dedupWindowMs: HOUR })
    expect(await topicOf('orders')).toEqual({
      ...before,
      dedup_window_ms: HOUR,
      unset_settings: expect.any(Array),
    })
    expect(takeWarnings()).toEqual(WITHHELD(field))
  },
)

test("a longer value for an inherited limit still keeps a worker group's stored jobs", async () => {
  await start()
  await setDefaults({ retention_ms: HOUR, retention_messages: 100 })
  await sluice.queue('jobs').create()
  for (const topic of ['jobs', 'stream']) {
    await sluice.publish(topic, 'stored')
    await sluice.createTopic(topic, { retentionMs: 2 * HOUR })
    expect(await topicOf(topic)).not.toHaveProperty('retention_messages')
  }
  expect(await topicOf('jobs')).toMatchObject({ retention_ms: 2 * HOUR, default_limits_keep_jobs: true })
  expect((await topicOf('stream'))['unset_settings']).not.toContain('retention_ms')
})

test("createTopic() after queue.create() sets the topic's retention, and leaves the group's longer period", async () => {
  await start()
  await sluice.queue('jobs').create({ retentionAckedMs: 3 * HOUR })
  await sluice.createTopic('jobs', { retentionMs: 9 * HOUR, retentionAckedMs: HOUR })
  expect(await topicOf('jobs')).toMatchObject({ retention_ms: 9 * HOUR, retention_acked_ms: 3 * HOUR })
})

test('POST /topics fails with TOPIC_EXISTS unless it passes something that was never set', async () => {
  await start()
  await startWorker('orders')
  const post = async (body: object) => (await cluster.api.post('/topics', { name: 'orders', ...body })).body
  expect(await post({})).toMatchObject({ code: 'TOPIC_EXISTS' })
  expect(await post({ partitions: 2 })).toMatchObject({ created: false, key_partitions: 2 })
  expect(await post({ partitions: 3 })).toMatchObject({ code: 'TOPIC_EXISTS' })
})

test('at the previous feature level, createTopic() leaves an existing topic', async () => {
  await start({ featureLevel: RUNNING_LEVELS.min })
  await startWorker('orders')
  const before = await topicOf('orders')
  expect(await sluice.createTopic('orders', { partitions: 6, retentionMs: HOUR })).toBe(false)
  await sluice.queue('orders').create({ ifMissing: true, retentionAckedMs: HOUR })
  expect(await topicOf('orders')).toEqual(before)
})

test('create({ ifMissing }) after a worker applies its periods once', async () => {
  await start()
  await startWorker('payouts')
  for (const periodMs of [HOUR, 2 * HOUR])
    await sluice
      .queue('payouts')
      .create({ ifMissing: true, retentionAckedMs: periodMs, deadLetterRetentionMs: periodMs })
  await sluice.createTopic('payouts.dead')
  expect(await topicOf('payouts')).toMatchObject({ retention_acked_ms: HOUR })
  expect(await topicOf('payouts.dead')).toMatchObject({ retention_ms: HOUR })
})

test("create({ ifMissing }) sets no period over finished messages, or against an operator's choice", async () => {
  await start()
  for (const topic of ['stored', 'removed']) await startWorker(topic)
  for (const topic of ['stored', 'unread']) await sluice.publish(topic, 'job')
  await sluice.alterTopic('removed', { retentionAckedMs: null })
  const takeWarnings = recordWarnings()
  const options = { ifMissing: true, retentionAckedMs: HOUR }
  for (const topic of ['removed', 'unread']) await sluice.queue(topic).create(options)
  for (const group of ['workers', 'new']) {
    await sluice.queue('stored', { group }).create(options)
    expect(takeWarnings()).toEqual(WITHHELD('retention_acked_ms'))
  }
  const topics = await Promise.all(['stored', 'removed', 'unread'].map(topicOf))
  expect(topics.map((topic) => topic['retention_acked_ms'])).toEqual([undefined, undefined, HOUR])
})

test('createTopic() withholds a compaction that needs force', async () => {
  await start()
  await startWorker('grown')
  await sluice.alterTopic('grown', { partitions: 3 })
  const takeWarnings = recordWarnings()
  await sluice.createTopic('grown', { compacted: true })
  await delay(1)
  expect(takeWarnings()).toEqual([expect.stringMatching(/^SLUICE_SETTING_WITHHELD: /)])
  expect(await topicOf('grown')).not.toHaveProperty('retention_by_key')
})
