/** Each released Python client runs the tests with which it was released, against the current cluster. */
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { ALL_PASSED, Programs, PYTHON } from './python.js'
import { startShopDatabase } from './shop-database.js'

const WITH_PYTHON = RELEASES.slice(RELEASES.findIndex(({ version }) => version === '0.6.0'))
const SUBJECTS = ['contract', 'filters', 'outbox', 'publishing', 'workers']

describe.each(WITH_PYTHON)('the Python client of version $version', ({ version }) => {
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

  test.each(SUBJECTS)('passes its test_%s.py', async (subject) => {
    expect(await programs.pytest(`test_${subject}.py`, env)).toMatch(ALL_PASSED)
  })
})
