import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { LocalCluster } from '@sluice/e2e'
import { MISSED_GOAL_EXIT_CODE } from '../../src/goal.js'
import { SMOKE_RUNS, type SmokeRun } from './smoke-runs.js'

const PROGRAM = fileURLToPath(new URL('../../dist/main.js', import.meta.url))
const RUN_MS_MAX = 600_000
/** One file would be longer than a whole stage of the release check. */
const PARTS = ['a', 'b', 'c', 'd'] as const
/** The program that has Celery. */
const PYTHON = process.env['SLUICE_TEST_CELERY_PYTHON'] ?? 'python3'

/** Returns the output if a check of correctness fails. A missed goal is no failure. */
async function failureOf(name: string, run: SmokeRun): Promise<string | undefined> {
  if (typeof run === 'function') {
    const cluster = await LocalCluster.start()
    return failureOf(name, run(cluster)).finally(() => cluster.destroy())
  }
  const args = [name, ...(run.match(/\S+/g) ?? []), ...(name === 'python' ? ['--python', PYTHON] : [])]
  const options = { env: { ...process.env, BENCH_SMOKE: 'true' }, timeout: RUN_MS_MAX }
  return new Promise((resolve) => {
    execFile(process.execPath, [PROGRAM, ...args], options, (error, stdout) => {
      const isCorrect = error === null || error.code === MISSED_GOAL_EXIT_CODE
      resolve(isCorrect ? undefined : `BENCH_SMOKE=true ${error.message}\n${stdout}`)
    })
  })
}

/** Declares the tests of `smoke-<part>.test.ts`. The parts take the runs in turn. */
export function testSmokeRuns(part: (typeof PARTS)[number]): void {
  const all = Object.entries(SMOKE_RUNS).flatMap(([name, runs]) =>
    runs.map((run, i) => [name, i + 1, run] as const),
  )
  test.each(all.filter((_, at) => PARTS[at % PARTS.length] === part))(
    'the benchmark %s passes its checks of correctness in smoke run %i',
    async (name, _, run) => {
      expect(await failureOf(name, run)).toBeUndefined()
    },
    RUN_MS_MAX + 120_000,
  )
}
