import { readdirSync, symlinkSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from '@jest/globals'
import { linkReleasedLibraries } from '../../src/harness/drivers/packages.js'
import { ROOT } from '../packaging/documented-code.js'
import { expectIntendedBreaks } from './intended-breaks.js'
import { failedTestsIn, failureOf, JEST_TIMEOUT_MS } from './released-jest.js'
import { releasedSources } from './released-sources.js'

const breaks = expectIntendedBreaks('examples')
const root = releasedSources(['examples', 'tsconfig.base.json'])
// The examples' projects refer to the client library by this path.
symlinkSync(path.join(ROOT, 'libs'), path.join(root, 'libs'))
await linkReleasedLibraries(root)
const files = readdirSync(path.join(root, 'examples'), { recursive: true, encoding: 'utf8' })
/** django-example.test.ts runs the one example that is not an npm package. */
const examples = files
  .filter((file) => path.basename(file) === 'package.json')
  .map((file) => path.dirname(file))

describe.each(examples)("against the current library and cluster, the last release's example %s", (name) => {
  const folder = path.join(root, 'examples', name)

  test('compiles', async () => {
    const compiler = 'node_modules/@typescript/native/bin/tsc'
    const projects = files.includes(`${name}/page/tsconfig.json`) ? [folder, `${folder}/page`] : [folder]
    await breaks.run(`${name}, types`, async () => {
      for (const project of projects) expect(await failureOf([compiler, '-p', project])).toBeUndefined()
    })
  })

  test(
    'passes its own tests',
    async () => {
      const testFiles = files.filter((file) => file.startsWith(`${name}/`) && file.endsWith('.test.ts'))
      expect(breaks.unintended(await failedTestsIn(folder, testFiles.length))).toBe('')
    },
    JEST_TIMEOUT_MS,
  )
})
