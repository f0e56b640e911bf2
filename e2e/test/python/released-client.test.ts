/** The last release's Python client runs the tests with which it was released, against the current cluster. */
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { LAST_RELEASE, releasedBuild } from '../../src/harness/mixed/build.js'
import { expectIntendedBreaks } from '../upgrade/intended-breaks.js'
import { Programs, PYTHON } from './python.js'
import { startShopDatabase } from './shop-database.js'

const SUBJECTS = [
  'contract',
  'filters',
  'job_options',
  'jobs',
  'outbox',
  'publishing',
  'schedules',
  'workers',
]
const PYTEST = [PYTHON, '-m', 'pytest', '--quiet', '--tb=short', '-p', 'no:cacheprovider', '-p', 'no:django']

const breaks = expectIntendedBreaks('python')
const closers = new Closers()
let client: string
let programs: Programs
let env: NodeJS.ProcessEnv

beforeAll(async () => {
  client = path.join(releasedBuild(LAST_RELEASE.version).root, 'clients/python')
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

test('the client is imported from its archive', async () => {
  const file = await programs.run([PYTHON, '-c', 'import sluice; print(sluice.__file__)'])
  expect(file.trim()).toBe(path.join(client, 'src/sluice/__init__.py'))
})

test.each(SUBJECTS)('it passes its test_%s.py', async (subject) => {
  const pytest = programs.start([...PYTEST, `tests/test_${subject}.py`], { env })
  await pytest.ended
  const { output } = pytest
  const failed = Array.from(output.matchAll(/^FAILED tests\/(.+?)(?: - (.*))?$/gm), ([, name, message]) => ({
    name: name!,
    message: message ?? '',
  }))
  expect({ unintended: breaks.unintended(failed), output }).toEqual({
    unintended: '',
    // The summary also shows errors and skipped tests.
    output: expect.stringMatching(
      `\\n${failed.length > 0 ? `${failed.length} failed, ` : ''}\\d+ passed in `,
    ),
  })
})
