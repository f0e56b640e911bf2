import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { hashOfKey, newKey } from '@sluice/access'
import { TestCluster } from '@sluice/broker/testing'
import { encodeJson, RpcMethod } from '@sluice/contracts'
import { Closers, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { pino } from 'pino'
import { startWriteManager } from '../src/app.js'
import { readWriteManagerConfig } from '../src/config.js'

let closers: Closers

beforeEach(() => {
  closers = new Closers()
})
afterEach(() => closers.closeAll())

async function startManager(cluster: TestCluster): ReturnType<typeof startWriteManager> {
  const brokers = cluster.addresses().map(({ host, port }) => `${host}:${port}`)
  const manager = await startWriteManager(
    readWriteManagerConfig({
      WRITE_MANAGER_PORT: '0',
      SLUICE_CLUSTER_ID: cluster.clusterId,
      SLUICE_BROKERS: brokers.join(),
    }),
    { clock: systemClock, random: new SeededRandom(3), logger: pino({ level: 'silent' }) },
  )
  closers.add('manager', () => manager.stop())
  return manager
}

const deadAfterMs = { broker: 7000, producer: 8000, consumer: 9000 }

test.each([
  ['/brokers', { message: '3 brokers' }],
  ['/settings', { dead_after_ms: deadAfterMs }],
])('GET %s waits for the metadata in a manager that has just started', async (url, expected) => {
  const cluster = await TestCluster.start(3, { deadAfterMs })
  closers.add('cluster', () => cluster.close())
  const metadata: PromiseWithResolvers<void> = Promise.withResolvers()
  cluster.script = async ({ method }, next) => {
    if (method === RpcMethod.META_FOLLOW) await metadata.promise
    return next()
  }
  const manager = await startManager(cluster)
  const response = manager.app.inject({ method: 'GET', url })
  expect((await manager.app.inject({ method: 'GET', url: '/health/ready' })).statusCode).toBe(503)
  metadata.resolve()
  expect((await response).json()).toMatchObject(expected)
})

test('a manager that starts while its broker replays the metadata log revives no revoked key and no deleted topic', async () => {
  const cluster = await TestCluster.start()
  closers.add('cluster', () => cluster.close())
  const { metadata } = cluster
  const [kept, revoked] = [newKey(), newKey()]
  for (const { id, key } of [kept, revoked])
    metadata.propose({ kind: 'create-access-key', at: 1, id, hash: hashOfKey(key), scopes: ['view'] })
  metadata.propose({ kind: 'create-topic', at: 1, topic: 'deleted', partitions: 1 })
  const outdated = encodeJson({ entries: metadata.log, version: metadata.version })
  metadata.propose({ kind: 'revoke-access-key', at: 1, id: revoked.id, mayBeLast: false })
  metadata.propose({ kind: 'delete-topic', at: 1, topic: 'deleted' })
  const replayed: PromiseWithResolvers<void> = Promise.withResolvers()
  const polls = (): number => cluster.callsOf(RpcMethod.META_FOLLOW).length
  cluster.script = async ({ method }, next) => {
    if (method !== RpcMethod.META_FOLLOW) return next()
    if (polls() === 1) return outdated
    await replayed.promise
    return next()
  }
  const { app } = await startManager(cluster)
  const statusOf = async (url: string, { key } = kept): Promise<number> =>
    (await app.inject({ method: 'GET', url, headers: { authorization: `Bearer ${key}` } })).statusCode
  await eventually(() => expect(polls()).toBeGreaterThan(1))

  const [withRevokedKey, deletedTopic] = [statusOf('/brokers', revoked), statusOf('/topics/deleted')]
  const readiness = await statusOf('/health/ready')
  replayed.resolve()
  expect({ readiness, withRevokedKey: await withRevokedKey, deletedTopic: await deletedTopic }).toEqual({
    readiness: 503,
    withRevokedKey: 401,
    deletedTopic: 404,
  })
  expect(await statusOf('/health/ready?publish=false')).toBe(200)
})

test('a manager serves no request until its cluster is at a level that it runs', async () => {
  const cluster = await TestCluster.start(3, { featureLevel: RUNNING_LEVELS.min - 1 })
  closers.add('cluster', () => cluster.close())
  cluster.metadata.propose({ kind: 'create-topic', at: 1, topic: 'orders', partitions: 1 })
  const { app } = await startManager(cluster)
  const responses = async () => {
    const all = [
      await app.inject({ method: 'GET', url: '/topics/orders' }),
      await app.inject({ method: 'POST', url: '/producer/register', body: { topic: 'orders' } }),
      await app.inject({ method: 'GET', url: '/health/ready?publish=false' }),
    ]
    return all.map(({ statusCode, body }) => [statusCode, body.includes('raise the level with version')])
  }
  expect(await responses()).toEqual(Array(3).fill([503, true]))
  cluster.metadata.propose({ kind: 'raise-held-level', at: 1, level: RUNNING_LEVELS.min })
  expect(await responses()).toEqual(Array(3).fill([200, false]))
})
