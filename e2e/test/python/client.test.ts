import { readdirSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ALL_PASSED, CLIENT, LIMIT_MS, Programs, PYTHON } from './python.js'
import { startShopDatabase } from './shop-database.js'

/** `access.test.ts` runs the other file, on a cluster with TLS. */
const FILES = readdirSync(path.join(CLIENT, 'tests')).filter(
  (file) => file.startsWith('test_') && file !== 'test_access.py',
)
/** Most of their time is spent waiting for leases, so they run beside the other files. */
const WAITING = 'test_processes.py'

const closers = new Closers()
const programs = new Programs()
let env: { readonly SLUICE_URL: string; readonly SLUICE_TEST_DATABASE_URL: string }
let waiting: Promise<string>

beforeAll(async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('the cluster', () => cluster.destroy())
  await cluster.retryImmediately()
  env = {
    SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
    SLUICE_TEST_DATABASE_URL: await startShopDatabase(cluster, [undefined, 'billing'], closers),
  }
  closers.add('the programs', () => programs.killAll())
  waiting = programs.pytest(WAITING, env).catch(String)
})

afterAll(() => closers.closeAll())

test.each(FILES.filter((file) => file !== WAITING))('the tests in %s pass', async (file) => {
  expect(await programs.pytest(file, env)).toMatch(ALL_PASSED)
})

test('Node and Python exchange progress, results and cancellations in both directions', async () => {
  const sluice = new Sluice(env.SLUICE_URL)
  closers.add('the client', () => sluice.close({ timeoutMs: 0 }))
  void sluice.work('to-node', { results: true }, async (message) => {
    while (message.text === 'endless') {
      message.progress('from Node')
      await delay(50, undefined, { signal: message.signal })
    }
    message.progress({ done: true })
    return { square: message.json<number>() ** 2 }
  })
  const python = programs.start([PYTHON, 'tests/programs/with_node.py'], { env })
  await python.printed("{'square': 16} {'done': True}\n")
  await python.printed('JOB_CANCELLED from Node\n')

  const job = sluice.job(await sluice.publish('to-python', 3))
  expect(await job.result({ timeoutMs: LIMIT_MS })).toEqual({ square: 9 })
  expect(await job.status()).toMatchObject({ progress: { done: true } })
  const endless = sluice.job(await sluice.publish('to-python', 'endless'))
  await expect(endless.result({ onProgress: () => void endless.cancel() })).rejects.toMatchObject({
    code: 'JOB_CANCELLED',
    job: { progress: 'from Python' },
  })
  await python.printed('stopped\n')
  expect(await python.kill('SIGTERM')).toBe(0)
})

test(`the tests in ${WAITING} pass`, async () => {
  expect(await waiting).toMatch(ALL_PASSED)
})
