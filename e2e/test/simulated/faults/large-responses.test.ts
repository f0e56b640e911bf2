import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { CLIENT_UNSENT_LIMITS } from '@sluice/service'
import { Api } from '../../../src/harness/api.js'
import { scrape, total } from '../../../src/harness/scrape.js'
import { countOf, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, connect as connectClient, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const startCluster = useClusterPerTest()
const topic = 'documents'
const MIB = 1024 * 1024
const MESSAGE_BYTES = 100_000

interface Message {
  readonly offset: number
  readonly delivery_count?: number
}

async function start(messageCount: number): Promise<TrafficMeter> {
  const meter = new TrafficMeter(currentWorld().network)
  await startCluster({ brokers: 1 })
  await sluice.createTopic(topic, { partitions: 1 })
  for (let i = 0; i < messageCount; i++) await sluice.publish(topic, 'x'.repeat(MESSAGE_BYTES))
  return meter
}

async function register(count: number, ack: string): Promise<number[]> {
  const ids: number[] = []
  for (let i = 0; i < count; i++) {
    const group = { topic, group: `group-${i}`, ack, start: 'earliest' }
    const leases = ack === 'each' && { lease_ms: 600_000 }
    ids.push(
      (await cluster.api.must('POST', '/consumer/register', { ...group, ...leases }))[
        'consumer_id'
      ] as number,
    )
  }
  return ids
}

async function messagesOf(response: Promise<Record<string, unknown>>): Promise<Message[]> {
  const messages = (await response)['messages'] as readonly Message[]
  return messages.map(({ offset, delivery_count = 1 }) => ({ offset, delivery_count }))
}

const consume = (consumer_id: number, fields: object = {}, api = cluster.api): Promise<Message[]> =>
  messagesOf(api.must('POST', '/consumer/consume', { topic, consumer_id, max_messages: 100, ...fields }))

const firstDeliveries = (count: number): Message[] =>
  Array.from({ length: count }, (_, offset) => ({ offset, delivery_count: 1 }))

/** Runs the requests together, and checks that each gets a prefix of the log, and that no message is read in vain. */
async function expectServed(
  meter: TrafficMeter,
  requests: () => Promise<Message[]>[],
  messageBytes = MESSAGE_BYTES,
): Promise<number> {
  let responses: Message[][] = []
  const traffic = await meter.during(async () => (responses = await Promise.all(requests())))
  expect(responses).toEqual(responses.map(({ length }) => firstDeliveries(Math.max(length, 1))))
  const deliveredBytes = responses.flat().length * messageBytes
  expect(countOf(traffic, cluster.simulated.brokers[0]!.name, 'RPC').bytes).toBeLessThan(1.1 * deliveredBytes)
  return deliveredBytes
}

test.each([
  ['each', 0],
  ['each', 30_000],
  ['auto', 0],
  ['manual', 0],
])('60 groups with ack %s and a wait of %i ms all read a backlog of large messages', async (ack, wait_ms) => {
  const meter = await start(80)
  const ids = await register(60, ack)
  // The full responses would have 480 MB.
  expect(await expectServed(meter, () => ids.map((id) => consume(id, { wait_ms })))).toBeLessThan(200 * MIB)
})

test('60 clients without a group all read a backlog of large messages', async () => {
  const meter = await start(80)
  const browse = (): Promise<Message[]> =>
    messagesOf(cluster.api.must('GET', `/topics/${topic}/messages?partition=1&offset=0&max_messages=100`))
  expect(await expectServed(meter, () => Array.from({ length: 60 }, browse))).toBeLessThan(200 * MIB)
})

test('one large message reaches the waiting workers of 150 groups, and only a part is pushed', async () => {
  const meter = await start(0)
  const waiting = (await register(150, 'each')).map((id) => {
    // One `Api` has too few connections.
    const api = new Api(cluster.simulated.loadBalancers[0]!.port)
    onCleanup(() => api.close())
    return consume(id, { wait_ms: 30_000 }, api)
  })
  await delay(1000)
  const traffic = await meter.during(async () => {
    await sluice.publish(topic, 'x'.repeat(900_000))
    expect(await Promise.all(waiting)).toEqual(waiting.map(() => firstDeliveries(1)))
  })
  const bytesOf = (kind: string): number => countOf(traffic, cluster.simulated.brokers[0]!.name, kind).bytes
  expect(bytesOf('RPC SUBSCRIBE')).toBeLessThan(35 * MIB)
  expect(bytesOf('RPC')).toBeLessThan(1.1 * 150 * 900_000)
})

test('clients that stop reading hold a bounded memory for a bounded time, and use no delivery attempt', async () => {
  const meter = await start(80)
  const ids = await register(30, 'each')
  const { port } = cluster.simulated.loadBalancers[0]!
  const sockets: Socket[] = []
  const traffic = await meter.during(async () => {
    for (const id of ids) {
      const socket = connect(port, '127.0.0.1')
        .on('error', () => undefined)
        .pause()
      onCleanup(() => socket.destroy())
      sockets.push(socket)
      await once(socket, 'connect')
      socket.write(
        `GET /consumer/consume?topic=${topic}&consumer_id=${id}&max_messages=100 HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`,
      )
      await delay(200)
    }
  })
  const { bytes } = countOf(traffic, cluster.simulated.brokers[0]!.name, 'RPC LEASE')
  expect(bytes).toBeLessThan(CLIENT_UNSENT_LIMITS.softBytes + 16 * MIB)

  await delay(2 * CLIENT_UNSENT_LIMITS.stallMs)
  expect(await consume(ids[0]!)).toEqual(firstDeliveries(80))
  // The others stay connected while there is room.
  expect(await consume(ids[1]!)).toEqual([])
  sockets[1]!.destroy()
  await delay(1000)
  expect(await consume(ids[1]!)).toEqual(firstDeliveries(80))
})

test('one client on a slow link does not stop the others, and its cancelled responses are dropped', async () => {
  await start(0)
  const world = currentWorld()
  const loadBalancer = cluster.simulated.loadBalancers[0]!
  const stopping = new AbortController()
  const slow = world.spawn('slow')
  await slow.run(() => {
    const client = connectClient()
    for (let i = 0; i < 260; i++)
      void Array.fromAsync(client.subscribe(topic, { signal: stopping.signal })).catch(() => undefined)
    return delay(5000)
  })
  onCleanup(world.network.limitBandwidth([loadBalancer.name], ['slow'], 2))
  await sluice.publish(topic, 'x'.repeat(1_000_000))
  await delay(3000)
  const unsentBytes = async (): Promise<number> =>
    total(await scrape(cluster, 'load-balancer'), 'sluice_unsent_response_bytes')
  expect(await unsentBytes()).toBeGreaterThan(CLIENT_UNSENT_LIMITS.fullBytes)

  const [id] = await register(1, 'each')
  const startedMs = performance.now()
  expect(await consume(id!)).toEqual(firstDeliveries(1))
  expect(performance.now() - startedMs).toBeLessThan(1000)

  await slow.run(() => stopping.abort())
  await delay(1000)
  expect(await unsentBytes()).toBeLessThan(4 * MIB)
})
