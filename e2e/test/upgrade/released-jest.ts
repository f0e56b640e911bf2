import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { expect } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import { ROOT } from '../packaging/documented-code.js'
import type { Failure } from './intended-breaks.js'

export const JEST_TIMEOUT_MS = 600_000

interface Report {
  readonly testResults: readonly {
    readonly name: string
    readonly status: string
    readonly message: string
    readonly assertionResults: readonly {
      readonly fullName: string
      readonly status: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

/** Returns the output of a Node program that fails, and `undefined` if it succeeds. */
export function failureOf(args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string | undefined> {
  const options = { cwd: ROOT, env: { ...process.env, ...env }, timeout: JEST_TIMEOUT_MS, maxBuffer: 1 << 26 }
  return promisify(execFile)(process.execPath, args, options).then(
    () => undefined,
    (error: unknown) => `${messageOf(error)}\n${(error as { readonly stdout: string }).stdout}`,
  )
}

/** Runs the `fileCount` test files under a folder of released sources, and returns the tests that did not pass. */
export async function failedTestsIn(folder: string, fileCount: number): Promise<readonly Failure[]> {
  const report = path.join(folder, 'report.json')
  const jest = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--ci', '--no-watchman']
  const options = ['--config', 'scripts/jest/released-config.js', '--json', '--outputFile', report]
  const failure = await failureOf([...jest, ...options], { SLUICE_TEST_RELEASED_FOLDER: folder })
  const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as Report
  expect(testResults).toHaveLength(fileCount)
  const failed = testResults.flatMap(({ name, status, message, assertionResults }) => {
    const file = path.basename(name)
    const tests = assertionResults
      .filter((test) => test.status !== 'passed')
      .map((test) => ({ name: `${file}, ${test.fullName}`, message: test.failureMessages.join('\n') }))
    // A file can fail without a failed test, for example in an import.
    return status === 'failed' && tests.length === 0 ? [{ name: file, message }] : tests
  })
  if (failed.length === 0) expect(failure).toBeUndefined()
  return failed
}
