import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { KafkaRouter } from '../../../src/workload/transactions/kafka-router.js'
import { TransactionalProducer } from '../../../src/workload/transactions/producer.js'
import { sluice as command } from '../command.js'
import { cluster, connect, sluice, useCluster } from '../fixture.js'
import { listed } from './queries.js'

type Fields = Readonly<Record<string, unknown>>

const ADMIN_KEY = 'x'.repeat(40)
const WAIT_MS = 60_000
const DAY_MS = 86_400_000
const CONTENT = { message: '{"to":"é"}', key: 'k', headers: { name: 'welcome' } }
const DELAYED = { delay_ms: DAY_MS }

useCluster({
  env: { SLUICE_ADMIN_KEY: ADMIN_KEY, BROKER_RETENTION_CHECK_MS: '500' },
  client: { timeoutMs: WAIT_MS },
})

/** Creates a topic with one partition and a group. */
async function queue(topic: string, settings: Fields = {}) {
  await sluice.createTopic(topic, { partitions: 1 })
  const join = (more: Fields) =>
    sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each', ...more })
  const { consumer_id } = await join(settings)
  const send = (route: string, fields: Fields) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...fields })
  return {
    join,
    send,
    job: (id: string) => sluice.job({ topic, id }),
    add: async (fields: Fields): Promise<string> => {
      const receipt = await sluice.request('POST', `/topics/${topic}/messages`, fields)
      return (receipt['job_id'] ??
        ['partition', 'offset', 'timestamp'].map((name) => receipt[name]).join(':')) as string
    },
    take: async () =>
      ((await send('consume', { max_messages: 1, wait_ms: 5000 }))['messages'] as Fields[])[0]!,
    data: async (id: string, { group = 'workers', client = sluice } = {}): Promise<Fields> => {
      const path = `/topics/${topic}/jobs/${encodeURIComponent(id)}/data?group=${group}`
      const { status: _status, ...data } = await client.request('GET', path)
      return data
    },
  }
}

function missing(reason: string) {
  return { code: 'JOB_DATA_NOT_FOUND', message: expect.stringContaining(reason) }
}

test('a job has the data of its delivery in every state, by each of its ids, and after a takeover', async () => {
  const { add, data, job, join, send, take } = await queue('states', { deliveries_max: 2 })
  const content = { ...CONTENT, dedup_key: 'd' }
  const ticket = await add({ ...content, ...DELAYED, expires_in_ms: DAY_MS })
  const check = async (state: string, group = 'workers') => {
    await eventually(async () => expect(await job(ticket).status()).toMatchObject({ state }), WAIT_MS)
    for (const id of [ticket, 'key:d', (await job(ticket).status()).id])
      expect(await data(id, { group })).toEqual(content)
  }
  await check('delayed')
  await job(ticket).promote()
  await check('waiting')
  const delivery = await take()
  expect(delivery).toMatchObject(content)
  await check('active')
  await send('nack', { ack_ids: [delivery['ack_id']], delay_ms: 60_000 })
  await check('retrying')
  await job(ticket).retry()
  await send('nack', { ack_ids: [(await take())['ack_id']] })
  await check('failed')
  await job(ticket).retry()
  await send('ack', { ack_ids: [(await take())['ack_id']] })
  await check('completed')
  await join({ group: 'heir', start: { group: 'workers' } })
  for (const group of ['workers', 'heir']) await check('completed', group)
})

test.each<[string, Fields]>([
  ['binary', { message_base64: '/wD+', key_base64: '/g==' }],
  ['empty', { message: '' }],
  ['tombstone', { tombstone: true, key: 'k' }],
  ['large', { message: '"\n'.repeat(500_000) }],
])(
  'a value that is %s is the same before and after its delay, and after a cancellation',
  async (topic, fields) => {
    const { add, data, job, take } = await queue(topic)
    const id = await add({ ...fields, ...DELAYED })
    const before = await data(id)
    expect(before).toMatchObject(fields)
    await job(id).promote()
    expect(await take()).toMatchObject(before)
    await job(id).cancel()
    expect(await data(id)).toEqual(before)
  },
)

test('every read finds its job while delayed jobs are moved and released', async () => {
  const { add, data, job } = await queue('released')
  const kinds = (n: number) => [{}, { schedule_id: `s${n}` }, { dedup_key: `d${n}` }][n % 3]
  const reads = Array.from({ length: 12 }, async (_, n) => {
    const id = await add({ message: String(n), ...kinds(n), ...DELAYED })
    const moved = job(id).reschedule({ delayMs: 20 * n })
    const values = new Set<unknown>()
    for (let i = 0; i < 30; i++) {
      values.add((await data(id))['message'])
      await delay(10)
    }
    await moved
    return [...values]
  })
  expect(await Promise.all(reads)).toEqual(reads.map((_, n) => [String(n)]))
})

test('a job that was cancelled while delayed has all of its data or none', async () => {
  const { add, data, job, join } = await queue('cancelled')
  const cancelled = async (fields: Fields, options = {}) => {
    const id = await add({ ...fields, ...DELAYED })
    expect(await job(id).cancel(options)).toMatchObject({ state: 'cancelled' })
    return data(id)
  }
  const longest = { message: 'v'.repeat(1024), key: 'k'.repeat(1024) }
  const unique = { ...CONTENT, dedup_key: 'd' }
  for (const fields of [CONTENT, longest, unique]) expect(await cancelled(fields)).toEqual(fields)
  expect(await data('key:d')).toEqual(unique)
  const large = { message: 'v'.repeat(1025) }
  for (const fields of [
    large,
    { ...CONTENT, key: 'k'.repeat(1026) },
    { ...CONTENT, headers: { a: 'h'.repeat(4096) } },
  ])
    await expect(cancelled(fields)).rejects.toMatchObject(missing('cancelled while delayed'))
  await join({ group: 'other' })
  expect(await cancelled(large, { forAllGroups: false })).toEqual(large)
})

test('an id never finds another message', async () => {
  const { add, data } = await queue('other', { filter: { headers: { name: 'welcome' } } })
  const [id, ticket] = [await add(CONTENT), await add({ ...CONTENT, ...DELAYED, schedule_id: 's' })]
  await add({ ...CONTENT, ...DELAYED, schedule_id: 's' })
  const reasons: readonly (readonly [string, string])[] = [
    ['other.1:0:1', 'no such job'],
    [id.replace(':0:', ':2:'), 'no such job'],
    [id.replace(':0:', ':99:'), 'no such job'],
    [id.replace('.1:', '.2:'), 'no such job'],
    [ticket, 'was replaced'],
    ['ticket:6f1c2a52-8d0e-4b7a-9c55-2f4f1f0b7e11:', 'still in the outbox'],
    [await add({ message: 'skipped' }), "group's filter"],
    [await add({ message: 'skipped', ...DELAYED }), "group's filter"],
  ]
  for (const [other, reason] of reasons) await expect(data(other)).rejects.toMatchObject(missing(reason))
  expect(await data(id)).toEqual(CONTENT)
  await sluice.request('DELETE', '/topics/other')
  await (await queue('other')).add({ message: 'recreated' })
  await expect(data(id)).rejects.toMatchObject(missing('no such job'))
})

test('a Kafka transaction reveals its messages only once it has committed', async () => {
  const { add, data } = await queue('kafka')
  const router = new KafkaRouter(cluster.kafkaBrokers, undefined, ADMIN_KEY)
  const producer = await TransactionalProducer.open(router, 'writer', WAIT_MS)
  const partition = { topic: 'kafka', index: 0 }
  const timestamp = Date.now()
  const idOf = (offset: number) => `kafka.1:${offset}:${timestamp}`
  const aborted = await producer.send(partition, [{ value: 'aborted' }])
  await add({ message: 'next', timestamp })
  await producer.end('abort')
  await eventually(() => expect(data(idOf(aborted))).rejects.toMatchObject(missing('aborted')), WAIT_MS)
  await producer.send(partition, [{ value: 'open' }])
  const heldBack = data(await add(CONTENT))
  await delay(1000)
  await producer.end('commit')
  expect(await heldBack).toEqual(CONTENT)
  router.close()
})

test('once retention has deleted its message, only a failed job has data, for a key that may read its dead letter', async () => {
  const { add, data, join, send, take } = await queue('deleted', { deliveries_max: 1 })
  const content = { ...CONTENT, dedup_key: 'd' }
  const [failed, completed] = [await add(content), await add(CONTENT)]
  await send('nack', { ack_ids: [(await take())['ack_id']], error: 'broken' })
  await send('ack', { ack_ids: [(await take())['ack_id']] })
  await sluice.request('PATCH', '/topics/deleted', { retention_ms: 1000 })
  await eventually(() => expect(data(completed)).rejects.toMatchObject(missing('retention')), WAIT_MS)
  for (const id of [failed, 'key:d']) expect(await data(id)).toEqual(content)
  await expect(data('deleted.1:0:1')).rejects.toMatchObject(missing('retention'))
  await join({ group: 'heir', start: { group: 'workers' } })
  expect(await data(failed, { group: 'heir' })).toEqual(content)
  const query = { state: 'failed', data: true } as const
  expect((await listed('deleted', query)).map((job) => job.data?.text)).toEqual([content.message])
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['consume:deleted'] })
  const { value: denied } = await connect({ key: key as string })
    .jobs('deleted', query)
    .next()
  expect(denied).toHaveProperty('dataError', expect.stringContaining('needs the scope consume:deleted.dead'))
  expect(denied).not.toHaveProperty('data')
  for (const [scope, error] of [
    ['consume:deleted', missing('needs the scope consume:deleted.dead')],
    ['publish:deleted', { code: 'FORBIDDEN' }],
  ] as const) {
    const client = connect({
      key: (await sluice.request('POST', '/access-keys', { scopes: [scope] }))['key'] as string,
    })
    await expect(data(failed, { client })).rejects.toMatchObject(error)
    await client.close()
  }
})

test('sluice job data prints the exact value, or the data as JSON', async () => {
  const { add } = await queue('printed')
  const content = { ...CONTENT, message: 'a\u001b\n', dedup_key: 'd' }
  const id = await add(content)
  const run = (...args: string[]) =>
    command(['job', 'data', 'printed', ...args], cluster, { SLUICE_KEY: ADMIN_KEY })
  expect(await run(id)).toEqual({ code: 0, output: content.message })
  expect(JSON.parse((await run('--dedup-key', 'd', '--json')).output)).toEqual(content)
  expect(await run('printed.1:0:1')).toEqual({ code: 3, output: expect.stringContaining('no such job') })
})
