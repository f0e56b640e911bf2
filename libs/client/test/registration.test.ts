import { afterEach, expect, jest, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { failure, placesOf, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  jest.restoreAllMocks()
  await sluice.close()
  await stub.stop()
})

/** Publishes to a cluster that loses the first response and then deletes the producer. */
async function publishInDoubt(): Promise<unknown> {
  stub = await StubCluster.start((request, nth) => {
    if (request.path !== '/producer/produce') return { producer_id: nth }
    return nth === 1 ? 'hang up' : nth === 2 ? failure('PRODUCER_NOT_FOUND') : placesOf(request)
  })
  sluice = new Sluice(stub.url)
  return sluice.publish('t', 'one', { id: 'a' })
}

test('a batch in doubt keeps its idempotency key and its message ids when the producer registers again', async () => {
  await publishInDoubt()
  const sent = stub.of('/producer/produce')
  expect(sent.map(({ body, key }) => [body['producer_id'], key])).toEqual(
    [1, 1, 2].map((id) => [id, sent[0]!.key]),
  )
  expect(sent.map(({ body }) => body['unique_key'])).toEqual([true, true, true])
  expect(stub.of('/producer/register')[1]!.body).toMatchObject({ original_id: 1 })
})

test('each batch has its own idempotency key, which it declares unique', async () => {
  stub = await StubCluster.start((request) =>
    'messages' in request.body ? placesOf(request) : { producer_id: 1 },
  )
  sluice = new Sluice(stub.url)
  for (const value of ['a', 'a']) await sluice.publish('t', value)
  const sent = stub.of('/producer/produce')
  expect(sent.map(({ body }) => body['unique_key'])).toEqual([true, true])
  expect(sent[0]!.key).not.toBe(sent[1]!.key)
})

test('a consumer that was suspended during its first fetch continues at its start position', async () => {
  const now = performance.now.bind(performance)
  stub = await StubCluster.start(({ path }, nth) => {
    const cursors = [{ partition: 't.1', cursor: nth === 1 ? 7 : 0 }]
    if (path === '/consumer/register')
      return { consumer_id: nth, ephemeral: { expire_after_ms: 3_600_000, topic_epoch: 'e', cursors } }
    if (path !== '/consumer/consume' || nth > 1) return { messages: [] }
    jest.spyOn(performance, 'now').mockImplementation(() => now() + 7_200_000)
    return 'hang up'
  })
  sluice = new Sluice(stub.url)
  expect(await sluice.subscribe('t', { from: 'latest', follow: false }).next()).toMatchObject({ done: true })
  expect(stub.of('/consumer/seek')).toMatchObject([{ body: { consumer_id: 2, partition: 't.1', offset: 7 } }])
})

test('a worker that may not create its topic says that the topic is missing', async () => {
  stub = await StubCluster.start(({ path }) => failure(path === '/topics' ? 'FORBIDDEN' : 'TOPIC_NOT_FOUND'))
  sluice = new Sluice(stub.url)
  await expect(sluice.work('t', () => undefined)).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringContaining('The topic t does not exist'),
  })
})

test("from: 'kafka' needs a group", async () => {
  stub = await StubCluster.start(() => failure('GROUP_NOT_FOUND'))
  sluice = new Sluice(stub.url)
  await expect(sluice.work('t', { from: 'kafka' }, () => undefined)).rejects.toMatchObject({
    code: 'GROUP_NOT_FOUND',
  })
  await expect(async () => sluice.subscribe('t', { from: 'kafka' }).next()).rejects.toThrow('Set group')
  expect(stub.of('/consumer/register')).toMatchObject([{ body: { start: 'kafka' } }])
})
