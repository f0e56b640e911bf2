import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { messagesOf, stateOf } from './queries.js'

const WAIT_MS = 120_000
const UNIQUE = { dedupKey: 'k', dedupUntil: 'finished' } as const
const LATER = { delayMs: 3_600_000 }
const NEVER = '0 0 29 2 *'

let topicCount = 0

useCluster({ client: { timeoutMs: WAIT_MS } })

const command = (...args: string[]) => runSluice(args, cluster)

async function join(topic: string, settings: object = {}) {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic,
    group: 'workers',
    ack: 'each',
    ...settings,
  })
  const send = (route: string, body: object = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...body })
  const settle = async (route: 'ack' | 'nack', body: object = {}): Promise<void> => {
    const { messages } = await send('consume', { max_messages: 1, wait_ms: 30_000 })
    await send(route, { ack_ids: (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id), ...body })
  }
  return { topic, send, settle }
}

test.each<[string, (group: Awaited<ReturnType<typeof join>>) => Promise<unknown>]>([
  ['an ack', ({ settle }) => settle('ack')],
  ['a cancellation', ({ topic }) => sluice.job({ topic, dedupKey: 'k' }).cancel()],
  ['a seek', ({ send }) => send('seek', { to: 'latest' })],
  [
    'the last attempt',
    async ({ topic, settle }) => {
      await settle('nack')
      await eventually(async () => expect(await stateOf({ topic, dedupKey: 'k' })).toBe('failed'), WAIT_MS)
    },
  ],
  [
    "the group's deletion",
    ({ topic, send }) => send('deregister', { force: true }).then(() => join(topic, { start: 'earliest' })),
  ],
])('a unique key is free after %s', async (_name, finish) => {
  const topic = `free-${++topicCount}`
  await sluice.publish(topic, '', { ...UNIQUE, dedupGroup: 'workers' })
  const group = await join(topic, { max_deliveries: 1 })
  await (await join(topic, { group: 'other' })).settle('ack')
  expect(await sluice.publish(topic, '', UNIQUE)).toMatchObject({ offset: 0, duplicate: true })
  await finish(group)
  expect(await sluice.publish(topic, '', UNIQUE)).toMatchObject({ offset: 1 })
})

test('without a named group, a key waits for workers if that group exists, and otherwise for every group', async () => {
  const publish = async () => (await sluice.publish('unnamed', '', UNIQUE)).offset
  expect([await publish(), await publish()]).toEqual([0, 0])
  const [a, b] = [await join('unnamed', { group: 'a' }), await join('unnamed', { group: 'b' })]
  await a.settle('ack')
  expect(await publish()).toBe(0)
  await b.settle('ack')
  expect(await publish()).toBe(1)
  await a.settle('ack')
  await b.send('deregister', { force: true })
  await eventually(async () => expect(await publish()).toBe(2), WAIT_MS)
  const workers = await join('unnamed', { start: 'latest' })
  await eventually(async () => expect(await publish()).toBe(3), WAIT_MS)
  expect(await publish()).toBe(3)
  await workers.settle('ack')
  expect(await publish()).toBe(4)
})

test("a schedule's mistyped group is reported, and a correction applies to the previous run", async () => {
  const set = (group?: string, cron = NEVER) =>
    sluice.schedule('typo', 's', { cron, overlap: 'skip', group }, '')
  const run = () => sluice.runSchedule('typo', 's')
  await set('reportr')
  const { settle } = await join('typo', { group: 'reporter' })
  await run()
  expect((await command('schedule', 'list', 'typo')).output).toMatch(/skip +reportr \(does not exist\)/)
  expect((await command('schedule', 'run', 'typo', 's')).output).toContain(
    'group reportr, which does not exist',
  )
  await set('reporter')
  expect((await run()).reason).toContain('is unfinished in group reporter')
  await settle('ack')
  expect(await run()).toMatchObject({ offset: 1, skipped: false })
  await sluice.unschedule('typo', 's')
  await set(undefined, '* * * * * *')
  for (let tick = 0; tick < 3; tick++) await settle('ack')
  await sluice.unschedule('typo', 's')
})

test.each(['key', 'fair'])(
  'jobs that back off or wait in a group with %s order keep their keys',
  async (order) => {
    const publishAll = () =>
      Promise.all(
        ['a', 'b', 'c'].map((dedupKey) => sluice.publish(order, '', { ...UNIQUE, dedupKey, key: 'tenant' })),
      )
    const receipts = await publishAll()
    const { send, settle } = await join(order, { order })
    await settle('nack', { delay_ms: 600_000 })
    await send('consume', { max_messages: 1 })
    expect(await publishAll()).toEqual(receipts.map((receipt) => ({ ...receipt, duplicate: true })))
  },
)

test('a delayed message holds its key until it is cancelled, or released and finished', async () => {
  await sluice.createTopic('later', { partitions: 3 })
  const { settle } = await join('later')
  const first = await sluice.publish('later', 'first', { ...UNIQUE, ...LATER })
  for (const options of [{}, { delayMs: 1 }, { key: 'other' }])
    expect(await sluice.publish('later', '', { dedupKey: 'k', ...options })).toEqual({
      ...first,
      duplicate: true,
    })
  expect(await sluice.job(first).status()).toMatchObject({ state: 'delayed', deliverAt: first.deliverAt })
  expect([
    (await sluice.job(first).cancel()).state,
    await stateOf({ topic: 'later', dedupKey: 'k' }),
  ]).toEqual(['cancelled', 'cancelled'])
  for (const text of ['a', 'b', 'c']) {
    expect(await sluice.publish('later', text, { ...UNIQUE, delayMs: 0 })).not.toHaveProperty('duplicate')
    await settle('ack')
  }
  expect(await stateOf({ topic: 'later', dedupKey: 'k' })).toBe('completed')
  expect(await messagesOf('later')).toMatchObject(['a', 'b', 'c'].map((text) => ({ text, dedupKey: 'k' })))
})

test('a schedule runs now once per idempotency key, and not while its previous run is unfinished', async () => {
  await sluice.createTopic('cron', { partitions: 3 })
  const { settle } = await join('cron')
  await command('schedule', 'set', 'cron', 'a/b', 'tick', '--cron', NEVER, '--overlap', 'skip')
  const before = await sluice.schedules('cron')
  expect(before).toMatchObject([{ overlap: 'skip', awaitedGroups: ['workers'] }])
  const run = async () =>
    (
      await fetch(`${cluster.simulated.url}/topics/cron/schedules/a%2Fb/run`, {
        method: 'POST',
        headers: { 'idempotency-key': 'once' },
      })
    ).json()
  const first = await run()
  expect([first, await sluice.runSchedule('cron', 'a/b')]).toMatchObject([
    { offset: 0, skipped: false },
    { offset: 0, skipped: true },
  ])
  await settle('ack')
  expect((await command('schedule', 'run', 'cron', 'a/b')).output).toMatch(/^Published job cron\.\d:1:/)
  expect(await sluice.schedules('cron')).toEqual([{ ...before[0], lastRun: expect.anything() }])
  await sluice.unschedule('cron', 'a/b')
  expect(await run()).toEqual(first)
  await expect(sluice.runSchedule('cron', 'a/b')).rejects.toMatchObject({ code: 'SCHEDULE_NOT_FOUND' })
  expect((await messagesOf('cron')).map(({ headers }) => headers['schedule-id'])).toEqual(['a/b', 'a/b'])
})
