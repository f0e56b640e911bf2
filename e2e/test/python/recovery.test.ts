/** The Python tests that wait for timeouts and restarts, which are too slow for the gate. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ALL_PASSED, CLIENT, Programs } from './python.js'
import { startShopDatabase } from './shop-database.js'

const FILES = readdirSync(path.join(CLIENT, 'tests/recovery')).filter((file) => file.startsWith('test_'))

const closers = new Closers()
const programs = new Programs()
let env: NodeJS.ProcessEnv

beforeAll(async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('the cluster', () => cluster.destroy())
  await cluster.retryImmediately()
  env = {
    SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
    SLUICE_TEST_DATABASE_URL: await startShopDatabase(cluster, [], closers),
  }
  closers.add('the programs', () => programs.killAll())
})

afterAll(() => closers.closeAll())

test.each(FILES)('the tests in %s pass', async (file) => {
  expect(await programs.pytest(`recovery/${file}`, env)).toMatch(ALL_PASSED)
})
