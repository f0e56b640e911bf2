import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { LAST_RELEASE, releasedBuild } from '../../src/harness/mixed/build.js'
import { ROOT } from '../packaging/documented-code.js'
import { expectIntendedBreaks } from './intended-breaks.js'
import { failedTestsIn, JEST_TIMEOUT_MS } from './released-jest.js'
import { releasedSources } from './released-sources.js'

const FILES = [
  'apps/cli/test/client-library.test.ts',
  'apps/cli/test/client-scheduling.test.ts',
  'e2e/test/api/client.test.ts',
  'e2e/test/api/client-expiry.test.ts',
]
/** The released tests start their clusters with the current code in these folders. */
const HARNESSES = ['apps/cli/src', 'e2e/src']

const breaks = expectIntendedBreaks('node')
const root = releasedSources(FILES)

test(
  "the last release's Node library passes its own tests against the current cluster",
  async () => {
    const library = path.join(releasedBuild(LAST_RELEASE.version).root, 'libs/client/dist/index.js')
    for (const folder of HARNESSES) symlinkSync(path.join(ROOT, folder), path.join(root, folder))
    for (const file of FILES.map((name) => path.join(root, name))) {
      const parts = readFileSync(file, 'utf8').split("'@sluice/client'")
      expect(parts).toHaveLength(2)
      writeFileSync(file, parts.join(JSON.stringify(library)))
    }
    expect(breaks.unintended(await failedTestsIn(root, FILES.length))).toBe('')
  },
  JEST_TIMEOUT_MS,
)
