/**
 * Runs BullMQ's own tests against `sluice/bullmq` and a temporary broker, and compares the result with
 * `bullmq-suite/expected.json`.
 *
 *     node scripts/bullmq-suite.js <checkout of BullMQ> [test file without its extension…]
 *
 * Build Sluice first. In the checkout, install the dependencies, and run the scripts `pretest` and `tsc:all`.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { startTestBroker } from '../apps/cli/dist/test-broker/index.js'
import { compare } from './bullmq-suite/comparison.js'
import { root } from './bundling.js'

const readJson = (...path) => JSON.parse(readFileSync(join(...path), 'utf8'))

const [given, ...selected] = process.argv.slice(2)
if (given === undefined) throw new Error('Pass the folder of a checkout of BullMQ.')
const checkout = resolve(given)
const expected = readJson(root, 'scripts/bullmq-suite/expected.json')
const { version } = readJson(checkout, 'package.json')
if (version !== expected.version)
  throw new Error(`The list is for BullMQ ${expected.version}, not ${version}.`)

const omitted = Object.values(expected.omittedFiles).flat()
const runnable = readdirSync(join(checkout, 'tests'))
  .flatMap((file) => /^([\w-]+)\.test\.ts$/.exec(file)?.[1] ?? [])
  .filter((name) => !omitted.includes(name))
const files = selected.length > 0 ? selected : runnable
if (!files.every((name) => runnable.includes(name))) throw new Error(`Choose among ${runnable.join(', ')}.`)

const folder = mkdtempSync(join(tmpdir(), 'bullmq-suite-'))
const report = join(folder, 'report.json')
const broker = await startTestBroker()
try {
  await runVitest(broker.url)
} finally {
  await broker.stop()
}
const { summary, surprises } = compare(readJson(report), expected, files)
console.log([...surprises, ...summary, `Vitest's report is ${report}.`].join('\n'))
process.exitCode = surprises.length > 0 ? 1 : 0

async function runVitest(url) {
  const test = {
    root: checkout,
    include: files.map((name) => `tests/${name}.test.ts`),
    setupFiles: [join(root, 'scripts/bullmq-suite/setup.js')],
    server: { deps: { external: ['libs/bullmq/dist', 'libs/client/dist'] } },
    alias: {
      ioredis: join(root, 'scripts/bullmq-suite/no-redis.js'),
      sinon: join(root, 'scripts/bullmq-suite/no-clock.js'),
    },
    globals: true,
    testTimeout: 10_000,
    hookTimeout: 10_000,
    maxWorkers: 3,
    silent: true,
    reporters: ['json', 'verbose'],
    outputFile: report,
  }
  const config = join(folder, 'vitest.config.mjs')
  writeFileSync(config, `export default ${JSON.stringify({ test })}`)
  // With this value, the suite skips the test whose child process connects to Redis.
  const env = { ...process.env, SLUICE_URL: url, BULLMQ_TEST_BACKEND: 'postgres' }
  const args = ['node_modules/vitest/vitest.mjs', 'run', '--config', config]
  await once(spawn(process.execPath, args, { cwd: checkout, env, stdio: 'inherit' }), 'exit')
}
