import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { TestCluster } from '@sluice/broker/testing'
import { RpcMethod } from '@sluice/contracts'
import { Closers, type Deferred, deferred, SeededRandom, systemClock } from '@sluice/foundation'
import { pino } from 'pino'
import { startWriteManager } from '../src/app.js'
import { readWriteManagerConfig } from '../src/config.js'

let closers: Closers

beforeEach(() => {
  closers = new Closers()
})
afterEach(() => closers.closeAll())

const deadAfterMs = { broker: 7000, producer: 8000, consumer: 9000 }

test.each([
  ['/brokers', { message: '3 brokers' }],
  ['/settings', { dead_after_ms: deadAfterMs }],
])('GET %s waits for the metadata in a manager that has just started', async (url, expected) => {
  const cluster = await TestCluster.start(3, { deadAfterMs })
  closers.add('cluster', () => cluster.close())
  const metadata: Deferred<void> = deferred()
  cluster.script = async ({ method }, next) => {
    if (method === RpcMethod.META_FOLLOW) await metadata.promise
    return next()
  }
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
  const response = manager.app.inject({ method: 'GET', url })
  expect((await manager.app.inject({ method: 'GET', url: '/health/ready' })).statusCode).toBe(503)
  metadata.resolve()
  expect((await response).json()).toMatchObject(expected)
})
