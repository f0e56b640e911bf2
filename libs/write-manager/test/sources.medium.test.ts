import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { encodeSourceBatch } from '@sluice/domain'
import { type Running, runWriteManager } from './running-write-manager.js'

let manager: Running
let producer: number

beforeEach(async () => {
  manager = await runWriteManager()
  await manager.request('POST', '/topics', { topic_name: 'A', partitions: 2 })
  producer = await manager.register('A')
})
afterEach(async () => {
  await manager.stop()
  await manager.cluster.close()
})

const produce = async (source: object, messages: unknown[]) =>
  (
    await manager.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      source: { id: 'export', ...source },
      messages,
    })
  ).body
const stored = () =>
  [1, 2]
    .flatMap((number) =>
      manager.cluster
        .partition('A', number)
        .records()
        .map(({ value }) => Buffer.from(value!).toString()),
    )
    .sort()
const SPREAD = [
  { message: 'a', partition: 1 },
  { message: 'b', partition: 2 },
  { message: 'c', key: 'k' },
  'd',
]

test('a resent position stores nothing and returns the same offsets, after idempotency keys expired and the topic grew', async () => {
  const first = (await produce({ position: 7 }, SPREAD))['messages'] as {
    partition: string
    offset: number
  }[]
  for (let minute = 0; minute < 60; minute++)
    for (const number of [1, 2]) manager.cluster.partition('A', number).replica.growOlder()
  await manager.request('PATCH', '/topics/A', { partitions: 5 })
  producer = await manager.register('A')
  const again = await produce({ position: 7 }, SPREAD)
  expect(again['messages']).toMatchObject(
    first.map(({ partition, offset }) => ({ partition, offset, duplicate: true })),
  )
  expect(stored()).toEqual(['a', 'b', 'c', 'd'])
})

test('a lower position, another token or other content is rejected', async () => {
  await produce({ position: 2, token: 't' }, ['a'])
  const responses = [
    await produce({ position: 0, token: 't' }, ['b']),
    await produce({ position: 2, token: 'u' }, ['b']),
  ]
  await produce({ position: 4 }, ['c'])
  responses.push(await produce({ position: 4 }, ['d']))
  for (const response of responses) expect(response).toMatchObject({ code: 'SOURCE_BEHIND', outcome: 'no' })
  expect(stored()).toEqual(['a', 'c'])
})

test('concurrent attempts store one batch, and a token may be reused at a higher position', async () => {
  await Promise.all([1, 2, 3].map(() => produce({ position: 2, token: 't' }, ['a'])))
  await produce({ position: 4, token: 't' }, ['b'])
  expect(stored()).toEqual(['a', 'b'])
})

test('a partition takes 1000 sources, until one is deleted', async () => {
  const record = { timestamp: 1, key: null, value: Buffer.from(''), headers: [] }
  const partition = manager.cluster.partition('A')
  await Promise.all(
    Array.from({ length: 1000 }, (_, n) =>
      partition.produce(encodeSourceBatch([record], { id: `s${n}`, position: n, token: 't' }, 1)),
    ),
  )
  expect(await produce({ position: 0 }, ['a'])).toMatchObject({ code: 'SOURCE_LIMIT', outcome: 'no' })
  await manager.request('DELETE', '/topics/A/sources/s0')
  expect(await produce({ position: 0 }, ['a'])).toMatchObject({ status: 'success' })
  const { sources } = (await manager.request('GET', '/topics/A/sources')).body as { sources: object[] }
  expect([sources.length, ...sources.slice(0, 2)]).toEqual([
    1000,
    { id: 'export', position: 0 },
    { id: 's1', position: 1 },
  ])
})

test.each([
  [{}, ['a'], 'source.position'],
  [{ position: 1, id: 'scheduled:2' }, ['a'], 'source.id'],
  [{ position: 1 }, [{ message: 'a', message_id: 'x' }], 'source'],
  [{ position: 1 }, ['a', { message: 'b', partition: 3 }], 'partition'],
])('the source %j with %j is rejected', async (source, messages, field) => {
  expect(await produce(source, messages)).toMatchObject({ code: 'INVALID_REQUEST', field })
  expect(stored()).toEqual([])
})

test("a source's position and token are returned for each partition", async () => {
  await produce({ position: 1, token: 'a' }, SPREAD)
  await produce({ position: 2, token: 'b' }, [{ message: 'e', partition: 2 }])
  await produce({ id: 'other', position: 9 }, SPREAD)
  expect((await manager.request('GET', '/topics/A/sources/export')).body['partitions']).toEqual([
    { partition: 'A.1', position: 1, token: 'a' },
    { partition: 'A.2', position: 2, token: 'b' },
  ])
})

test('a cancellation needs a source and a valid id, and cannot have a value', async () => {
  const body = { producer_id: producer, topic_name: 'A', messages: [{ cancel_schedule_id: 'x' }] }
  expect([
    (await manager.request('POST', '/producer/produce', body)).body,
    await produce({ position: 1 }, ['a', { cancel_schedule_id: '' }]),
    await produce({ position: 1 }, [{ cancel_schedule_id: 'x', message: 'a' }]),
  ]).toMatchObject([
    { field: 'messages[0].cancel_schedule_id' },
    { field: 'messages[1].cancel_schedule_id' },
    { field: 'messages[0].message' },
  ])
  expect(stored()).toEqual([])
})
