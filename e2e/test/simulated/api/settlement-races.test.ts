import { expect, test } from '@jest/globals'
import type { SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { sluice, useCluster } from '../fixture.js'

const LEASE_MS = 10_000
/** Virtual time between the two requests. It spans the move of a dead letter. */
const GAPS_MS = [0, 3, 12, 60]

let topicCount = 0

useCluster()

const ACTIONS = ['ack', 'result', 'nack', 'deadLetter', 'release', 'postpone', 'extend', 'cancel'] as const
const RACES = ACTIONS.flatMap((first) =>
  ACTIONS.flatMap((second) => GAPS_MS.map((gapMs) => ({ first, second, gapMs }))),
)

test.each([
  { max_deliveries: 1 },
  { max_deliveries: 3 },
  { max_deliveries: 1, order: 'key', on_dead_letter: 'block' },
])('with %j, a job has one outcome after any two requests for the same delivery', async (settings) => {
  const topic = `races-${++topicCount}`
  await sluice.createTopic(topic)
  const group = { topic, group: 'workers', ack: 'each', lease_ms: LEASE_MS, ...settings }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  const send = (route: string, body: object) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...body })
  const consume = async () =>
    (await send('consume', { max_messages: 1000, wait_ms: 2 * LEASE_MS }))['messages'] as {
      message: string
      ack_id: string
    }[]

  const receipts = await Promise.all(
    RACES.map((_, i) => sluice.publish(topic, String(i), { key: String(i) })),
  )
  const jobs = receipts.map((receipt) => sluice.job(receipt))
  const leased = await consume()
  expect(leased).toHaveLength(RACES.length)
  const acked = new Set<string>()
  await Promise.all(
    leased.map(async ({ message, ack_id }, i) => {
      const ack_ids = [ack_id]
      const ack = (fields: object) => send('ack', { ack_ids, ...fields }).then(() => acked.add(message))
      const actions = {
        ack: () => ack({ may_wait: true }),
        result: () => ack({ results: { [ack_id]: 1 } }),
        nack: () => send('nack', { ack_ids }),
        deadLetter: () => send('nack', { ack_ids, dead_letter: true }),
        release: () => send('release', { ack_ids }),
        postpone: () => send('release', { ack_ids, delay_ms: 1000 }),
        extend: () => send('extend', { ack_ids }),
        cancel: () => jobs[Number(message)]!.cancel(),
      }
      const run = (action: keyof typeof actions): Promise<unknown> =>
        actions[action]().catch((error: unknown) => {
          if ((error as SluiceError).code !== 'LEASE_EXPIRED') throw error
        })
      const { first, second, gapMs } = RACES[Number(message)]!
      await delay(20 * i)
      await Promise.all([run(first), delay(gapMs).then(() => run(second))])
    }),
  )
  for (let rest = await consume(); rest.length > 0; rest = await consume()) {
    expect(rest.filter(({ message }) => acked.has(message))).toEqual([])
    await send('ack', { ack_ids: rest.map(({ ack_id }) => ack_id) })
  }

  const letters = (await sluice.request('GET', `/topics/${topic}.dead/messages?max_messages=200`))[
    'messages'
  ] as {
    message: string
  }[]
  const endings = await Promise.all(
    jobs.map(async (job, i) => ({
      ...RACES[i],
      state: (await job.status()).state,
      letterCount: letters.filter(({ message }) => message === String(i)).length,
    })),
  )
  expect(endings.filter(({ state, letterCount }) => letterCount !== (state === 'failed' ? 1 : 0))).toEqual([])
  expect(new Set(endings.map(({ state }) => state))).toEqual(new Set(['completed', 'failed', 'cancelled']))
})

test('partitions that race to create the dead-letter topic move their jobs without a retry', async () => {
  for (let round = 0; round < 5; round++) {
    const topic = `races-${++topicCount}`
    await sluice.createTopic(topic, { partitions: 4 })
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic,
      group: 'workers',
      ack: 'each',
    })
    const receipts = await Promise.all(
      [1, 2, 3, 4].map((partition) => sluice.publish(topic, 'a', { partition })),
    )
    const ack_ids: unknown[] = []
    while (ack_ids.length < receipts.length)
      ack_ids.push((await sluice.request('POST', '/consumer/consume', { topic, consumer_id }))['ack_id'])
    await sluice.request('POST', '/consumer/nack', { topic, consumer_id, ack_ids, dead_letter: true })
    await delay(2000)
    for (const receipt of receipts) expect((await sluice.job(receipt).status()).state).toBe('failed')
  }
})

test.each([
  ['ack', 'acknowledged'],
  ['nack', 'returned'],
  ['release', 'released'],
])('%s counts a repeated ack id once, and no extension succeeds after it', async (route, countField) => {
  const topic = `races-${++topicCount}`
  await sluice.createTopic(topic)
  const { consumer_id } = await sluice.request('POST', '/consumer/register', { topic, ack: 'each' })
  const send = (path: string, body: object) =>
    sluice.request('POST', `/consumer/${path}`, { topic, consumer_id, ...body })
  await sluice.publish(topic, 'a')
  await sluice.publish(topic, 'b')
  const [a, b] = [(await send('consume', {}))['ack_id'], (await send('consume', {}))['ack_id']]
  const ack_ids = [a, b, a]

  expect(await send('extend', { ack_ids })).toMatchObject({ extended: 2 })
  expect(await send(route, { ack_ids })).toMatchObject({ [countField]: 2 })
  await expect(send('extend', { ack_ids })).rejects.toMatchObject({
    code: 'LEASE_EXPIRED',
    response: { ack_ids: [a, b] },
  })
})
