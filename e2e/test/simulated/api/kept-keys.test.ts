import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { sluice, useCluster } from '../fixture.js'
import { stateOf } from './queries.js'

const WAIT_MS = 120_000
const KEPT = { dedupKey: 'k', dedupUntil: 'removed' } as const
const UNIQUE = { dedupKey: 'k', dedupUntil: 'finished' } as const
const WINDOW = { dedupKey: 'k' } as const
const LATER = { delayMs: 3_600_000 }

let topicCount = 0

useCluster({ client: { timeoutMs: WAIT_MS } })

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

async function open(topicSettings: object = {}) {
  const topic = `kept-${++topicCount}`
  await sluice.request('POST', '/topics', { topic_name: topic, partitions: 1, ...topicSettings })
  return join(topic)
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

test('a delayed job takes its kept key into the topic', async () => {
  const queue = await open()
  await sluice.publish(queue.topic, '', { ...KEPT, ...LATER })
  expect(await queue.isDuplicate()).toBe(true)
  await queue.job().promote()
  await queue.complete()
  expect([await queue.state(), await queue.isDuplicate(WINDOW)]).toEqual(['completed', true])
})
