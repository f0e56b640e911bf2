import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { describe, expect, test } from '@jest/globals'
import { PENDING_TIMEOUT_MS } from '@sluice/contracts'
import { delay, randomId, SeededRandom } from '@sluice/foundation'
import { RelayLink } from '@sluice/relay'
import { Api } from '../../../src/harness/api.js'
import type { SimulatedService } from '../../../src/simulation/simulated-service.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const start = useClusterPerTest()
const topic = 'events'
/** Together they exceed a socket's buffers. */
const LARGE = [0, 1, 2, 3, 4, 5, 6, 7]
const REQUEUED_MS = PENDING_TIMEOUT_MS + 3000

let consumer_id: number

async function prepare(count: number, value = 'small'): Promise<void> {
  await sluice.createTopic(topic, { partitions: 1 })
  for (let i = 0; i < count; i++) await sluice.publish(topic, value)
  consumer_id = await cluster.api.registerConsumer(topic)
}

const prepareLarge = (): Promise<void> => prepare(LARGE.length, '"'.repeat(900_000))

async function consume(fields: object = {}, api = cluster.api): Promise<number[]> {
  const body = await api.must('POST', '/consumer/consume', {
    topic,
    consumer_id,
    max_messages: 10,
    ...fields,
  })
  return (body['messages'] as readonly { offset: number }[]).map(({ offset }) => offset)
}

const size = async (): Promise<unknown> =>
  (await cluster.api.get(`/size?topic=${topic}&consumer_id=${consumer_id}`)).body['size']

/** Requests messages and reads nothing, so that most of the response cannot be written. */
async function stall({ port }: SimulatedService, query = 'max_messages=10', headers = ''): Promise<Socket> {
  const socket = connect(port, '127.0.0.1')
    .on('error', () => undefined)
    .pause()
  onCleanup(() => socket.destroy())
  await once(socket, 'connect')
  socket.write(
    `GET /consumer/consume?topic=${topic}&consumer_id=${consumer_id}&${query} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n${headers}\r\n`,
  )
  await delay(2000)
  return socket
}

async function restart(...services: SimulatedService[]): Promise<void> {
  for (const service of services) service.kill()
  for (const service of services) service.start()
  await cluster.simulated.untilReady()
}

const balancer = (): SimulatedService => cluster.simulated.loadBalancers[0]!
const readManager = (): SimulatedService => cluster.simulated.readManagers[0]!

async function expectNoRedelivery(): Promise<void> {
  await delay(2 * REQUEUED_MS)
  expect(await size()).toBe(0)
  expect(await consume()).toEqual([])
}

describe.each([
  ['the load balancer', balancer],
  ['a read manager without a load balancer', readManager],
])('a response that %s is writing', (_, sender) => {
  test('is not lag, and wakes a long poll after that process is killed', async () => {
    await start()
    await prepareLarge()
    await stall(sender())
    expect(await size()).toBe(0)
    await restart(sender())
    const startedMs = performance.now()
    expect(await consume({ wait_ms: 30_000 })).toEqual(LARGE)
    expect(performance.now() - startedMs).toBeLessThan(REQUEUED_MS)
    await expectNoRedelivery()
  })

  test('is not redelivered while its client reads slowly, even across an election', async () => {
    await start()
    await prepareLarge()
    const socket = await stall(sender())
    await delay(REQUEUED_MS)
    await restart(...cluster.simulated.brokers)
    await delay(REQUEUED_MS)
    expect(await size()).toBe(0)
    expect((await buffer(socket)).length).toBeGreaterThan(14_400_000)
    await expectNoRedelivery()
  })

  test('is redelivered if its client disconnects', async () => {
    await start()
    await prepareLarge()
    ;(await stall(sender())).destroy()
    await delay(REQUEUED_MS)
    expect(await consume()).toEqual(LARGE)
  })
})

test('an unsent response is redelivered after a power failure, without any request in between', async () => {
  await start()
  await prepareLarge()
  await stall(balancer())
  // The brokers have flushed the pending delivery by then.
  await delay(40_000)
  cluster.losePower()
  await cluster.up()
  await delay(REQUEUED_MS + 5000)
  expect(await size()).toBe(LARGE.length)
  expect(await consume()).toEqual(LARGE)
})

test('an unsent response is redelivered alone, although many later ones were sent', async () => {
  await start()
  await prepareLarge()
  await stall(balancer())
  await sluice.publishAll(
    topic,
    Array.from({ length: 200 }, () => ({ value: 'small' })),
  )
  for (let i = 0; i < 200; i++) expect(await consume({ max_messages: 1 })).toEqual([LARGE.length + i])
  await delay(1000)
  await restart(balancer())
  await delay(REQUEUED_MS)
  expect(await consume()).toEqual(LARGE)
  await expectNoRedelivery()
})

test('a retry receives an unsent response at once, and it is not redelivered', async () => {
  await start()
  await prepareLarge()
  const key = randomId()
  await stall(balancer(), 'max_messages=10', `idempotency-key: ${key}\r\n`)
  await restart(balancer())
  const request = { topic, consumer_id, max_messages: 10 }
  const { body } = await cluster.api.raw('POST', '/consumer/consume', JSON.stringify(request), {
    'content-type': 'application/json',
    'idempotency-key': key,
  })
  expect(body['count']).toBe(LARGE.length)
  await expectNoRedelivery()
})

test('a seek past an unsent response is final', async () => {
  await start()
  await prepareLarge()
  await stall(balancer())
  await restart(balancer())
  expect((await cluster.api.post('/consumer/seek', { topic, consumer_id, to: 'latest' })).status).toBe(200)
  await expectNoRedelivery()
})

test('work-queue retention keeps the messages of an unsent response', async () => {
  await start()
  await prepareLarge()
  const group = await cluster.api.must('POST', '/consumer/register', { topic, group: 'g', ack: 'auto' })
  await cluster.api.must('POST', '/consumer/deregister', { topic, consumer_id })
  consumer_id = group['consumer_id'] as number
  await cluster.api.must('PATCH', `/topics/${topic}`, { retention_acked_ms: 1000 })
  await stall(balancer())
  await delay(45_000)
  await restart(balancer())
  await delay(REQUEUED_MS)
  expect(await consume()).toEqual(LARGE)
})

test('an unsent response of an ephemeral consumer is redelivered if the request has no idempotency key', async () => {
  await start()
  await prepareLarge()
  const registered = await cluster.api.must('POST', '/consumer/register', { topic, ephemeral: true })
  consumer_id = Number(registered['consumer_id'])
  await stall(balancer())
  await restart(balancer())
  await delay(REQUEUED_MS)
  expect(await consume()).toEqual(LARGE)
})

test.each(['auto', 'http'] as const)(
  'a subscription with the transport %s receives each message once, although the load balancer crashes right after a response',
  async (transport) => {
    await start({ client: { transport } })
    await prepare(1)
    const subscription = sluice.subscribe(topic)
    const nextOffset = async (): Promise<number | undefined> => (await subscription.next()).value?.offset
    expect(await nextOffset()).toBe(0)
    await sluice.publish(topic, 'just before the crash')
    expect(await nextOffset()).toBe(1)
    await restart(balancer())
    await delay(2 * REQUEUED_MS)
    await sluice.publish(topic, 'after the crash')
    expect(await nextOffset()).toBe(2)
    await subscription.return()
  },
)

describe('a response that was sent is not redelivered', () => {
  test.each<[string, () => Promise<unknown>]>([
    ['a graceful stop of the cluster', () => cluster.down().then(() => cluster.up())],
    ['a crash of all read managers', () => restart(...cluster.simulated.readManagers)],
    ['a crash of all brokers', () => restart(...cluster.simulated.brokers)],
    [
      'a long pause of all brokers',
      async () => {
        for (const broker of cluster.simulated.brokers) broker.pause()
        await delay(2 * REQUEUED_MS)
        for (const broker of cluster.simulated.brokers) broker.resume()
      },
    ],
    [
      'the loss of the links between a read manager and the brokers',
      () => {
        for (const { name } of cluster.simulated.brokers)
          onCleanup(currentWorld().network.impair(readManager().name, name, { isCut: true }))
        return delay(REQUEUED_MS).then(() => readManager().kill())
      },
    ],
  ])('after %s', async (_, fault) => {
    await start()
    await prepare(3)
    expect(await consume()).toEqual([0, 1, 2])
    await fault()
    await expectNoRedelivery()
  })

  test('after a graceful stop of a read manager without a load balancer', async () => {
    await start()
    await prepare(3)
    const api = new Api(readManager().port)
    onCleanup(() => api.close())
    expect(await consume({}, api)).toEqual([0, 1, 2])
    await readManager().stop()
    await expectNoRedelivery()
  })

  test('behind a load balancer that confirms nothing', async () => {
    await start()
    await prepare(3)
    const link = new RelayLink({
      host: '127.0.0.1',
      port: readManager().port,
      nodeId: 'older',
      random: new SeededRandom(1),
    })
    onCleanup(() => link.close())
    await delay(1000)
    const requestId = randomId()
    const response = await link.call(
      {
        path: '/consumer/consume',
        requestId,
        logId: requestId,
        attempt: 1,
        isRetry: false,
        isClientSupplied: false,
        wantsProblem: false,
        isQuery: true,
        contentType: '',
        authorization: '',
        body: Buffer.from(`topic=${topic}&consumer_id=${consumer_id}&max_messages=10`),
      },
      5000,
    )
    expect(response).toMatchObject({ status: 200, isPending: undefined })
    await expectNoRedelivery()
  })
})

test('a new group must name its ack mode, unlike a member that joins one, or a consumer without a group', async () => {
  await start({ brokers: 1 })
  await prepare(1)
  const register = async (fields: object) =>
    (await cluster.api.post('/consumer/register', { topic, ...fields })).body
  expect(await register({ group: 'billing' })).toMatchObject({ code: 'INVALID_REQUEST', field: 'ack' })
  const created = await register({ group: 'billing', ack: 'auto' })
  expect(created).toMatchObject({ status: 'success' })
  expect(await register({ group: 'billing' })).toMatchObject({ consumer_id: created['consumer_id'] })
  expect(await register({})).toMatchObject({ status: 'success' })
})

test('deliveries become pending, and a group needs its ack mode, only at feature level 12', async () => {
  await start({ featureLevel: 11 })
  await prepareLarge()
  await cluster.api.must('POST', '/consumer/register', { topic, group: 'billing' })
  await stall(balancer())
  await restart(balancer())
  await expectNoRedelivery()

  await cluster.api.must('PATCH', '/settings', { feature_level: 12 })
  await delay(5000)
  await cluster.api.must('POST', '/consumer/seek', { topic, consumer_id, to: 'earliest' })
  await stall(balancer())
  await restart(balancer())
  await delay(REQUEUED_MS)
  expect(await consume()).toEqual(LARGE)
})
