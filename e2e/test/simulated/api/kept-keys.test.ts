import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { connect, sluice, useCluster } from '../fixture.js'
import { stateOf } from './queries.js'

const WAIT_MS = 120_000
/** Long enough for the sweeps to remove a free key. */
const SWEEPS_MS = 200_000
const KEPT = { dedupKey: 'k', dedupUntil: 'removed' } as const
const UNIQUE = { dedupKey: 'k', dedupUntil: 'finished' } as const
const WINDOW = { dedupKey: 'k' } as const
const LATER = { delayMs: 3_600_000 }

let topicCount = 0

useCluster({
  brokers: 1,
  env: { BROKER_RETENTION_CHECK_MS: '1000', BROKER_RETENTION_ACKED_MS_MIN: '1000' },
  client: { timeoutMs: WAIT_MS },
})

async function join(topic: string, settings: object = {}) {
  const registration = { topic, group: 'workers', ack: 'each', max_deliveries: 1, ...settings }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', registration)
  const send = (route: string, body: object = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...body })
  const take = async (): Promise<string[]> => {
    const { messages } = await send('consume', { max_messages: 1, wait_ms: 30_000 })
    return (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id)
  }
  const state = () => stateOf({ topic, dedupKey: 'k' })
  const reaches = (wanted: string) => eventually(async () => expect(await state()).toBe(wanted), WAIT_MS)
  return {
    topic,
    send,
    take,
    state,
    reaches,
    job: () => sluice.job({ topic, dedupKey: 'k' }),
    complete: async () => send('ack', { ack_ids: await take() }),
    fail: async () => send('nack', { ack_ids: await take() }).then(() => reaches('failed')),
    isDuplicate: async (options: object = KEPT) =>
      (await sluice.publish(topic, '', options)).duplicate === true,
  }
}

async function open(topicSettings: object = {}, groupSettings: object = {}) {
  const topic = `kept-${++topicCount}`
  await sluice.request('POST', '/topics', { topic_name: topic, partitions: 1, ...topicSettings })
  return join(topic, groupSettings)
}

type Queue = Awaited<ReturnType<typeof open>>

test.each<[string, string, (queue: Queue) => Promise<unknown>]>([
  ['an ack', 'completed', ({ complete }) => complete()],
  ['the last attempt', 'failed', ({ fail }) => fail()],
  ['a retry', 'waiting', ({ fail, job }) => fail().then(() => job().retry())],
  [
    'the ack of a cancelling job',
    'completed',
    async ({ take, job, send }) => {
      const ack_ids = await take()
      await job().cancel()
      await send('ack', { ack_ids })
    },
  ],
])('a kept key is still taken after %s', async (_name, state, change) => {
  const queue = await open()
  const receipt = await sluice.publish(queue.topic, '', KEPT)
  await change(queue)
  expect(await queue.state()).toBe(state)
  for (const options of [KEPT, WINDOW, { ...KEPT, ...LATER }])
    expect(await queue.isDuplicate(options)).toBe(true)
  expect(await sluice.publish(queue.topic, '', KEPT)).toEqual({ ...receipt, duplicate: true })
})

test.each<[string, string, (queue: Queue) => Promise<unknown>]>([
  ['a cancellation', 'cancelled', ({ job }) => job().cancel()],
  ["a running job's cancellation", 'cancelling', ({ take, job }) => take().then(() => job().cancel())],
  ["a failure's discard", 'unknown', ({ fail, job }) => fail().then(() => job().discard())],
  [
    "a completed job's discard",
    'unknown',
    ({ complete, job }) => complete().then(() => job().discard({ states: ['completed'] })),
  ],
  ['a seek past the job', 'unknown', ({ send }) => send('seek', { to: 'latest' })],
])('a kept key is free after %s', async (_name, state, change) => {
  const queue = await open()
  await sluice.publish(queue.topic, '', KEPT)
  await change(queue)
  expect(await queue.state()).toBe(state)
  expect([await queue.isDuplicate(), await queue.isDuplicate()]).toEqual([false, true])
  expect(await queue.state()).toBe('waiting')
})

test.each([
  [KEPT, UNIQUE, false],
  [KEPT, WINDOW, true],
  [UNIQUE, KEPT, true],
  [UNIQUE, WINDOW, false],
])(
  'after a job with %j has completed, a publish with %j is a duplicate: %s',
  async (first, second, isDuplicate) => {
    for (const place of [{ partition: 1 }, { partition: 2 }, LATER]) {
      const queue = await open({ partitions: 2 })
      await sluice.publish(queue.topic, '', { ...first, partition: 1 })
      await queue.complete()
      expect(await queue.isDuplicate({ ...second, ...place })).toBe(isDuplicate)
    }
  },
)

test("a delayed duplicate's receipt discards the completed original", async () => {
  const queue = await open()
  await sluice.publish(queue.topic, '', KEPT)
  await queue.complete()
  const receipt = await sluice.publish(queue.topic, '', { ...KEPT, ...LATER })
  expect(await sluice.job(receipt).discard({ states: ['completed'] })).toMatchObject({ discarded: true })
  expect(await queue.isDuplicate({ ...KEPT, ...LATER })).toBe(false)
})

test('a delayed job takes its kept key into the topic', async () => {
  const queue = await open()
  await sluice.publish(queue.topic, '', { ...KEPT, ...LATER })
  expect(await queue.isDuplicate()).toBe(true)
  await queue.job().promote()
  await queue.complete()
  expect([await queue.state(), await queue.isDuplicate(WINDOW)]).toEqual(['completed', true])
})

test('a kept key outlasts the window, and finds its failed job after a late retry', async () => {
  const queue = await open({ dedup_window_ms: 1000 })
  await sluice.publish(queue.topic, '', KEPT)
  await queue.fail()
  await delay(SWEEPS_MS)
  expect(await queue.isDuplicate(WINDOW)).toBe(true)
  await queue.job().retry()
  expect(await queue.state()).toBe('waiting')
  await queue.job().cancel()
  expect([await queue.state(), await queue.isDuplicate()]).toEqual(['cancelled', false])
})

test('the key of a unique job is kept once it has rejected a publish that wants that', async () => {
  const queue = await open({ dedup_window_ms: 1000 })
  for (const dedupKey of ['k', 'other']) {
    await sluice.publish(queue.topic, '', { ...UNIQUE, dedupKey })
    await queue.complete()
    if (dedupKey === 'k') expect(await queue.isDuplicate()).toBe(true)
  }
  await delay(SWEEPS_MS)
  expect([await queue.isDuplicate(), await queue.isDuplicate({ ...KEPT, dedupKey: 'other' })]).toEqual([
    true,
    false,
  ])
})

test.each([
  ['its message', false],
  ['its result', true],
])('a kept key is free exactly when retention has deleted %s', async (_name, hasResult) => {
  const queue = await open({ retention_acked_ms: 5000 }, { result_retention_ms: 60_000 })
  // The dead letter keeps the start of the partition, so the next message is deleted from its middle.
  await sluice.publish(queue.topic, '', UNIQUE)
  await queue.fail()
  const receipt = await sluice.publish(queue.topic, '', UNIQUE)
  const ack_ids = await queue.take()
  await queue.send('ack', { ack_ids, results: hasResult ? { [ack_ids[0]!]: 'done' } : undefined })
  let duplicateCount = 0
  while ((await queue.state()) === 'completed' && (await queue.isDuplicate())) {
    duplicateCount++
    await delay(2000)
  }
  expect(duplicateCount).toBeGreaterThan(1)
  expect(await stateOf(receipt)).toBe('unknown')
  expect(await queue.isDuplicate()).toBe(false)
})

test.each([{}, LATER])(
  'a job past its deadline keeps its key, except from a unique job: %j',
  async (options) => {
    const queue = await open()
    await sluice.publish(queue.topic, '', { ...KEPT, ...options, expiresAt: Date.UTC(2001, 0) })
    const duplicates = []
    for (const next of [KEPT, WINDOW, UNIQUE]) duplicates.push(await queue.isDuplicate(next))
    expect(duplicates).toEqual([true, true, false])
  },
)

test.each([{}, { source: { id: 's', position: 1 } }])(
  'each message of the request %j is judged by its own option',
  async (fields) => {
    const queue = await open()
    await sluice.publish(queue.topic, '', KEPT)
    await queue.complete()
    const messages = [
      ['k', 'removed'],
      ['k', 'finished'],
      ['new', 'removed'],
      ['new', 'finished'],
      ['new', 'removed'],
    ].map(([dedup_key, dedup_until]) => ({ message: '', dedup_key, dedup_until }))
    const response = await sluice.request('POST', `/topics/${queue.topic}/messages`, { messages, ...fields })
    expect(
      (response['messages'] as { duplicate?: true }[]).map(({ duplicate = false }) => duplicate),
    ).toEqual([true, false, false, true, true])
  },
)

test('concurrent publishes store one job, also while the previous one is being discarded', async () => {
  const queue = await open({ partitions: 3 })
  await sluice.publish(queue.topic, '', KEPT)
  await queue.complete()
  const clients = Array.from({ length: 10 }, () => connect())
  const publishAll = () =>
    Promise.all(
      Array.from({ length: 500 }, (_, i) =>
        clients[i % 10]!.publish(queue.topic, '', { ...KEPT, key: `${i}` }),
      ),
    )
  const [during] = await Promise.all([publishAll(), queue.job().discard({ states: ['completed'] })])
  expect([...during, ...(await publishAll())].filter(({ duplicate }) => duplicate !== true)).toHaveLength(1)
})

test('a group that replaces another keeps the keys of its finished jobs', async () => {
  const old = await open()
  await sluice.publish(old.topic, '', { ...KEPT, dedupGroup: 'workers' })
  await old.complete()
  const queue = await join(old.topic, { group: 'next', start: { group: 'workers' } })
  expect([await queue.state(), await queue.isDuplicate()]).toEqual(['completed', true])
  await queue.job().discard({ states: ['completed'] })
  expect([await queue.state(), await queue.isDuplicate()]).toEqual(['unknown', false])
})

test("a group with a filter keeps only its own jobs' keys", async () => {
  const topic = `kept-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
  const queue = await join(topic, { filter: { key: 'own' } })
  await sluice.publish(topic, '', { ...KEPT, key: 'other' })
  expect(await queue.isDuplicate({ ...KEPT, key: 'own' })).toBe(false)
  await queue.complete()
  expect(await queue.isDuplicate()).toBe(true)
})
