/** Each released Python client runs the tests with which it was released, against the current cluster. */
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { ROOT } from '../packaging/documented-code.js'
import { ALL_PASSED, Programs, PYTHON } from './python.js'
import { startShopDatabase } from './shop-database.js'

const WITH_PYTHON = RELEASES.slice(RELEASES.findIndex(({ version }) => version === '0.6.0'))
const SUBJECTS = ['contract', 'filters', 'outbox', 'publishing', 'workers']
/** Prints a delayed job's id, and the receipt id of its handler, which versions before 0.8.0 lack, as the job's result. */
const DELAYED_JOB = `
import os, threading
from sluice import Sluice

with Sluice(os.environ["SLUICE_URL"]) as sluice:
    job_id = sluice.publish("reminders", "m", delay=0.01, dedup_key="a").job_id
    stop = threading.Event()

    def handle(message):
        stop.set()
        return getattr(message, "receipt_id", None)

    sluice.work("reminders", handle, results=True, stop=stop)
    print(job_id, sluice.job(job_id, topic="reminders").result())
`

describe.each(WITH_PYTHON)('the Python client of version $version', ({ version, featureLevel }) => {
  const closers = new Closers()
  let client: string
  let programs: Programs
  let env: NodeJS.ProcessEnv

  beforeAll(async () => {
    client = path.join(releasedBuild(version).root, 'clients/python')
    programs = new Programs(client)
    const cluster = await LocalCluster.start({ single: true, brokers: 1 })
    closers.add('the cluster', () => cluster.destroy())
    env = {
      SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
      SLUICE_TEST_DATABASE_URL: await startShopDatabase(cluster, [undefined, 'billing'], closers),
    }
    closers.add('the programs', () => programs.killAll())
  })

  afterAll(() => closers.closeAll())

  test('is imported from its archive', async () => {
    const file = await programs.run([PYTHON, '-c', 'import sluice; print(sluice.__file__)'])
    expect(file.trim()).toBe(path.join(client, 'src/sluice/__init__.py'))
  })

  test('finds a delayed job by an id with a ticket base', async () => {
    const [id, receiptId] = (await programs.run([PYTHON, '-c', DELAYED_JOB], { env })).trim().split(' ')
    expect(id).toMatch(/^ticket:\d{15}\.\d+:a$/)
    expect(receiptId).toBe(featureLevel < 9 ? 'None' : id)
  })

  test.each(SUBJECTS)('passes its test_%s.py', async (subject) => {
    const plugin = featureLevel < 10 && {
      PYTEST_PLUGINS: 'repeated_close',
      PYTHONPATH: [path.join(client, 'src'), path.join(ROOT, 'e2e/test/python')].join(path.delimiter),
    }
    expect(await programs.pytest(`test_${subject}.py`, { ...env, ...plugin })).toMatch(ALL_PASSED)
  })
})
