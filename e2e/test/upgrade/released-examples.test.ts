import { execFile } from 'node:child_process'
import { readdirSync, readFileSync, symlinkSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import { linkReleasedLibraries } from '../../src/harness/drivers/packages.js'
import { ROOT } from '../packaging/documented-code.js'
import { releasedSources } from './released-sources.js'

const TIMEOUT_MS = 600_000
/**
 * The released tests that expect a wrong result, by example. Each must now fail. An entry names the work that was lost, as
 * a record in `changed-descriptions.txt` does, and is deleted with the next release.
 */
const CORRECTED: Readonly<Record<string, readonly string[]>> = {
  // A stop failed the job permanently, although `maxStalls` repeats it after a kill. See stop-timeout.test.ts.
  crm: ['a job whose server stops during its only attempt does not run again'],
}

interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly title: string; readonly status: string }[]
  }[]
}

const root = releasedSources(['examples', 'tsconfig.base.json'])
// The examples' projects refer to the client library by this path.
symlinkSync(path.join(ROOT, 'libs'), path.join(root, 'libs'))
await linkReleasedLibraries(root)
const files = readdirSync(path.join(root, 'examples'), { recursive: true, encoding: 'utf8' })
/** django-example.test.ts runs the one example that is not an npm package. */
const examples = files
  .filter((file) => path.basename(file) === 'package.json')
  .map((file) => path.dirname(file))

/** Returns the output of a Node program that fails, and `undefined` if it succeeds. */
function failureOf(args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string | undefined> {
  const options = { cwd: ROOT, env: { ...process.env, ...env }, timeout: TIMEOUT_MS, maxBuffer: 1 << 26 }
  return promisify(execFile)(process.execPath, args, options).then(
    () => undefined,
    (error: unknown) => `${messageOf(error)}\n${(error as { readonly stdout: string }).stdout}`,
  )
}

describe.each(examples)("against the current library and cluster, the last release's example %s", (name) => {
  const folder = path.join(root, 'examples', name)

  test('compiles', async () => {
    const compiler = 'node_modules/@typescript/native/bin/tsc'
    const projects = files.includes(`${name}/page/tsconfig.json`) ? [folder, `${folder}/page`] : [folder]
    for (const project of projects) expect(await failureOf([compiler, '-p', project])).toBeUndefined()
  })

  test(
    'passes its own tests',
    async () => {
      const report = path.join(folder, 'report.json')
      const jest = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--ci', '--no-watchman']
      const options = ['--config', 'scripts/jest/released-config.js', '--json', '--outputFile', report]
      const failure = await failureOf([...jest, ...options], { SLUICE_TEST_EXAMPLE: folder })
      const testFiles = files.filter((file) => file.startsWith(`${name}/`) && file.endsWith('.test.ts'))
      const result = JSON.parse(readFileSync(report, 'utf8')) as Report
      const failed = result.testResults
        .flatMap(({ assertionResults }) => assertionResults)
        .flatMap(({ title, status }) => (status === 'passed' ? [] : [title]))
      const corrected = CORRECTED[name] ?? []
      const isExpected = corrected.length > 0 && failed.join() === corrected.join()
      expect(isExpected ? undefined : failure).toBeUndefined()
      expect(failed).toEqual(corrected)
      expect(result).toMatchObject({ numTotalTestSuites: testFiles.length, numRuntimeErrorTestSuites: 0 })
    },
    TIMEOUT_MS,
  )
})
