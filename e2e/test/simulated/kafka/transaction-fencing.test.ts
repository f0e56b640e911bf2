import { afterEach, beforeAll, describe, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  ErrorCode,
  FIND_COORDINATOR,
  INIT_PRODUCER_ID,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { fetchStableOffset } from '../../../src/workload/transactions/committed-reads.js'
import { KafkaRouter } from '../../../src/workload/transactions/kafka-router.js'
import { TransactionalProducer } from '../../../src/workload/transactions/producer.js'
import { cluster, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

const ADMIN_KEY = 'x'.repeat(40)
const HOUR_MS = 3_600_000
const LIMIT_MS = 30_000

type Target = Parameters<KafkaRouter['request']>[0]

/** Stands in for a proxy between a producer and its transaction coordinator. */
class ProxiedRouter extends KafkaRouter {
  /** The latest request, which a test can deliver late, and the connection that it used. */
  latest!: { readonly client: WireClient; readonly send: (client: WireClient) => Promise<unknown> }
  /** If set, requests use this connection. */
  connection: WireClient | undefined
  /** If true, the producer continues without the coordinator's response. */
  forgesSuccess = false

  override async request<Result extends { readonly errorCode: number }>(
    target: Target,
    send: (client: WireClient) => Promise<Result>,
  ): Promise<Result> {
    if (!('transactionalId' in target)) return super.request(target, send)
    if (this.forgesSuccess) {
      void Promise.allSettled([send(this.latest.client)])
      await delay(50)
      return { errorCode: ErrorCode.NONE } as Result
    }
    return super.request(target, (client) => {
      this.latest = { client, send }
      return send(this.connection ?? client)
    })
  }
}

const closers: (() => unknown)[] = []
afterEach(() => {
  for (const close of closers.splice(0)) close()
})

async function connect(brokerId: number): Promise<WireClient> {
  const client = await WireClient.open(cluster.kafkaBrokers[brokerId - 1]!)
  closers.push(() => client.socket.destroy())
  return client
}

describe('a cluster of four brokers', () => {
  let clients: TransactionClients
  useCluster({ brokers: 4 })
  beforeAll(() => {
    clients = new TransactionClients(cluster)
  })
  afterEach(() => clients.close())

  async function proxied(id: string): Promise<readonly [TransactionalProducer, ProxiedRouter]> {
    const proxy = new ProxiedRouter(cluster.kafkaBrokers)
    closers.push(() => proxy.close())
    return [await TransactionalProducer.open(proxy, id, 600_000), proxy]
  }

  test('a fenced producer can neither write nor commit', async () => {
    const [first, second] = await clients.createTopic('fenced')
    const offset = { ...first, groupId: 'fenced', offset: 1 }
    const zombie = await clients.producer('fenced')
    await zombie.send(first, [{ value: 'before' }])
    await zombie.sendOffset(offset)
    const successor = await clients.producer('fenced')
    for (const value of ['a', 'b']) {
      await expect(zombie.send(first, [{ value: 'after' }])).rejects.toThrow('INVALID_PRODUCER_EPOCH')
      await expect(zombie.send(second, [{ value: 'after' }])).rejects.toThrow('PRODUCER_FENCED')
      await expect(zombie.sendOffset(offset)).rejects.toThrow('PRODUCER_FENCED')
      await expect(zombie.end('commit')).rejects.toThrow('PRODUCER_FENCED')
      await successor.send(first, [{ value }])
    }
    await successor.end('commit')
    expect(await clients.committed(first)).toEqual(['a', 'b'])
    expect(await fetchStableOffset(clients.router(), 'fenced', first)).toBe(0)
  })

  test.each([
    ['commit', 'abort', ['a']],
    ['abort', 'commit', ['b', 'c']],
  ] as const)('a delayed %s leaves the next transaction intact', async (first, second, expected) => {
    const [output] = await clients.createTopic(first)
    const [producer, proxy] = await proxied(first)
    await producer.send(output, [{ value: 'a' }])
    proxy.connection = await connect((await cluster.leaderOf(logOf(first))).id)
    await producer.end(first)
    const { client: abandoned, send: deliver } = proxy.latest
    await producer.send(output, [{ value: 'b' }])
    await expect(deliver(abandoned)).rejects.toThrow('closed')
    await producer.send(output, [{ value: 'c' }])
    await producer.end(second)
    expect(await clients.committed(output)).toEqual(expected)
  })

  test.each(['partition', 'group'])(
    'a %s aborts a transaction whose record the coordinator has lost',
    async (kind) => {
      const [own] = await clients.createTopic(`own-${kind}`)
      await cluster.api.must('POST', '/topics', { topic: kind, partitions: 8 })
      const [producer, proxy] = await proxied(kind)
      const replicas = await cluster.replicas()
      const voters = replicas.get(logOf(kind))!
      const isLedElsewhere = (partition: string): boolean => !voters.includes(replicas.get(partition)![0]!)
      const numbers = Array.from({ length: 50 }, (_, i) => i)
      const output = { topic: kind, index: numbers.find((i) => isLedElsewhere(`${kind}.${i + 1}`))! }
      const groupId = numbers.map(String).find((name) => isLedElsewhere(logOf(name)))!
      await eventually(async () => {
        for (const name of [logOf(kind), logOf(groupId), `${kind}.${output.index + 1}`])
          expect((await cluster.leaderOf(name)).id).toBe(replicas.get(name)![0])
      }, LIMIT_MS)
      await producer.send(output, [{ value: 'first' }])
      await producer.sendOffset({ ...own, groupId, offset: 1 })
      await producer.end('commit')

      const coordinator = await cluster.leaderOf(logOf(kind))
      const heals = voters
        .slice(1)
        .map((id) => currentWorld().network.impair(coordinator.name, `broker-${id}`, { isCut: true }))
      proxy.forgesSuccess = true
      if (kind === 'partition') await producer.send(output, [{ value: 'orphan' }])
      else await producer.sendOffset({ ...own, groupId, offset: 2 })
      const startedAt = performance.now()
      await cluster.whileDown(coordinator, async () => {
        const other = await clients.producer('other')
        await other.send(output, [{ value: 'blocked' }])
        await other.end('commit')
        await eventually(
          async () => expect(await clients.committed(output)).toEqual(['first', 'blocked']),
          LIMIT_MS,
        )
        expect(await fetchStableOffset(clients.router(), groupId, own)).toBe(1)
        for (const heal of heals) heal()
      })
      expect(performance.now() - startedAt).toBeLessThan(LIMIT_MS)
      await cluster.simulated.untilReady()
    },
  )

  test('a commit that is delayed until after a failover leaves the next transaction intact', async () => {
    const [output] = await clients.createTopic('moved')
    const abandoned = await Promise.all([1, 2, 3, 4].map(connect))
    const [producer, proxy] = await proxied('moved')
    await producer.send(output, [{ value: 'a' }])
    await producer.end('commit')
    const { send: deliver } = proxy.latest
    await producer.send(output, [{ value: 'b' }])
    await cluster.whileDown(await cluster.leaderOf(logOf('moved')), async () => {
      const { id } = await cluster.leaderOf(logOf('moved'))
      await expect(deliver(abandoned[id - 1]!)).rejects.toThrow('closed')
      await producer.end('abort')
    })
    expect(await clients.committed(output)).toEqual(['a'])
  })
})

describe('a cluster with access control', () => {
  const post = async (url: string, body: object): Promise<Record<string, unknown>> =>
    (await cluster.api.raw('POST', url, JSON.stringify(body), { authorization: `Bearer ${ADMIN_KEY}` })).body

  useCluster({
    brokers: 1,
    env: { SLUICE_ADMIN_KEY: ADMIN_KEY, SLUICE_KAFKA_TRANSACTION_TIMEOUT_MS_MAX: String(HOUR_MS) },
  })
  beforeAll(async () => {
    for (const topic of ['orders', 'news']) await post('/topics', { topic, partitions: 1 })
  })

  async function login(...scopes: string[]): Promise<WireClient> {
    const key = String((await post('/access-keys', { scopes }))['key'])
    const client = await connect(1)
    await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
    await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${key}`) })
    const coordinatorKeys = Array.from({ length: 50 }, (_, i) => `task-${i}`)
    await eventually(async () => {
      const { coordinators } = await client.send(FIND_COORDINATOR, 4, { keyType: 1, coordinatorKeys })
      expect(coordinators).toMatchObject(coordinatorKeys.map((id) => ({ key: id, nodeId: 1 })))
    }, LIMIT_MS)
    return client
  }

  const init = async (client: WireClient, transactionalId: string, transactionTimeoutMs = HOUR_MS) => ({
    transactionalId,
    ...(await client.send(INIT_PRODUCER_ID, 4, { transactionalId, transactionTimeoutMs })),
  })

  async function add(
    client: WireClient,
    producer: Awaited<ReturnType<typeof init>>,
    names: string[],
    version = 3,
  ): Promise<number[]> {
    const topics = names.map((name) => ({ name, partitions: [0] }))
    const { results } = await client.send(ADD_PARTITIONS_TO_TXN, version, { ...producer, topics })
    return results.map((topic) => topic.results[0]!.errorCode)
  }

  test('a key cannot fence, extend or end a transaction on a topic that it may not publish to', async () => {
    const errorCode = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    expect(await init(await login('view', 'consume:*'), 'shop')).toMatchObject({ errorCode })
    const owner = await login('publish:orders*')
    const stranger = await login('publish:news')
    const producer = await init(owner, 'shop')
    expect(await init(stranger, 'shop')).toMatchObject({ errorCode })
    expect(await add(owner, producer, ['orders', 'news', 'orders-missing'])).toEqual([
      ErrorCode.OPERATION_NOT_ATTEMPTED,
      ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ])
    await add(owner, producer, ['orders'])
    expect(await init(stranger, 'shop')).toMatchObject({ errorCode })
    expect(await add(stranger, producer, ['news'])).toEqual([errorCode])
    expect(await stranger.send(END_TXN, 3, { ...producer, committed: false })).toMatchObject({ errorCode })
    expect(await owner.send(END_TXN, 3, { ...producer, committed: true })).toMatchObject({ errorCode: 0 })
    expect(await init(await login('publish:orders'), 'shop')).toMatchObject({ producerEpoch: 1 })
  })

  test.each([
    [1, ErrorCode.INVALID_PRODUCER_EPOCH],
    [2, ErrorCode.PRODUCER_FENCED],
  ])('version %i reports fencing with the code %i', async (version, errorCode) => {
    const client = await login('publish:orders')
    const zombie = await init(client, `version-${version}`)
    await init(client, zombie.transactionalId)
    expect(await add(client, zombie, ['orders'], version)).toEqual([errorCode])
    expect([
      await client.send(ADD_OFFSETS_TO_TXN, version, { ...zombie, groupId: 'g' }),
      await client.send(END_TXN, version, { ...zombie, committed: true }),
      await client.send(INIT_PRODUCER_ID, version + 2, { ...zombie, transactionTimeoutMs: 1000 }),
    ]).toMatchObject([{ errorCode }, { errorCode }, { errorCode }])
  })

  test('a new process commits with the saved producer id and epoch, as Flink does, also twice', async () => {
    const writer = await login('publish:orders')
    expect(await init(writer, 'sink', HOUR_MS + 1)).toMatchObject({
      errorCode: ErrorCode.INVALID_TRANSACTION_TIMEOUT,
    })
    const saved = await init(writer, 'sink')
    expect(saved.producerEpoch).toBe(0)
    await add(writer, saved, ['orders'])
    for (let i = 0; i < 2; i++) {
      cluster.losePower()
      await cluster.up()
      await eventually(async () => {
        const committer = await login('publish:orders')
        expect(await committer.send(END_TXN, 3, { ...saved, committed: true })).toMatchObject({
          errorCode: 0,
        })
      }, LIMIT_MS)
    }
  })
})
