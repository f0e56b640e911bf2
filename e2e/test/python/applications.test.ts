import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ALL_PASSED, Programs } from './python.js'
import { startShopDatabase } from './shop-database.js'

const closers = new Closers()

afterAll(() => closers.closeAll())

test('the tests with asyncio, FastAPI, Sentry, OpenTelemetry and the pytest fixtures pass', async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('the cluster', () => cluster.destroy())
  await cluster.retryImmediately()
  const env = {
    SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
    SLUICE_TEST_DATABASE_URL: await startShopDatabase(cluster, [undefined], closers),
  }
  const programs = new Programs()
  closers.add('the programs', () => programs.killAll())
  expect(await programs.pytest('applications', env)).toMatch(ALL_PASSED)
})
