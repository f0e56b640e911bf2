import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf, systemClock } from '@sluice/foundation'
import { Command, Option } from 'commander'
import { parseWhole } from '../behind/options.js'
import { checkBlocks, PERFORMANCE_PAGE, writeBlocks } from '../generated-blocks.js'
import { interruptionSignal } from '../interruption.js'
import { describeMachine, requireDisk, syncsReachDisk, thisMachine } from '../machine.js'
import { describeBench } from './bench-report.js'
import { runBench } from './bench-run.js'
import { BENCH_BLOCKS } from './manual-blocks.js'
import { parseShortSeconds, parseWorks } from './options.js'
import { DEFAULT_WORKS, WORK_NAMES } from './work-names.js'

interface Flags {
  readonly works: readonly string[]
  readonly rounds: number
  readonly seconds: number
  readonly brokers: number
  readonly json: string
  readonly writeDocs?: true
}

const program = new Command('bench')
  .description(
    'Measures throughput, latency and CPU time per request for a full cluster and for each layer in isolation, compared with a bare Fastify server. Starts its own processes. Messages have 100 bytes. Three rounds of all workloads take about four minutes. Exits with 1 if a request failed.',
  )
  .option('--works <list>', `workloads to run: ${WORK_NAMES.join(', ')}`, parseWorks, DEFAULT_WORKS)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 3)
  .option('--seconds <number>', 'duration of each workload in each round', parseShortSeconds, 3)
  .option('--brokers <number>', 'number of brokers in the full cluster', parseWhole(1, 9), 3)
  .option('--json <file>', 'JSON file for the results', 'node_modules/.cache/bench.json')
  .addOption(
    new Option('--write-docs', `write the tables to ${PERFORMANCE_PAGE}`).conflicts(['works', 'brokers']),
  )
  .addHelpText(
    'after',
    `
Examples:
  npm run bench
  npm run bench -- --works produce,consume --rounds 5
  npm run bench -- --works produce --brokers 5
  npm run bench -- --works produce,produce-secure --rounds 5
  npm run bench -- --works load-balancer --seconds 10 --json load-balancer.json`,
  )

try {
  const { json, writeDocs, ...flags } = program.parse().opts<Flags>()
  const at = new Date(systemClock.now()).toISOString()
  const machine = thisMachine()
  // Fail now if the file cannot be written, not after minutes of measuring.
  mkdirSync(path.dirname(json), { recursive: true })
  appendFileSync(json, '')
  if (writeDocs) {
    requireDisk()
    await checkBlocks(BENCH_BLOCKS)
  }
  const rows = await runBench({
    ...flags,
    programs: fileURLToPath(new URL('..', import.meta.url)),
    say: (text) => process.stderr.write(`${text}\n`),
    signal: interruptionSignal(),
  })
  writeFileSync(json, `${JSON.stringify({ at, machine, ...flags, rows }, null, 2)}\n`)
  const lines = [describeMachine(machine), ...describeBench(rows), '', `Results are in ${json}.`]
  if (!syncsReachDisk())
    lines.push('The data was on tmpfs, where fsync has no effect. Set TMPDIR to a directory on a disk.')
  process.stdout.write(`\n${lines.join('\n')}\n`)
  const hasFaults = rows.some(({ faults }) => faults.length > 0)
  if (writeDocs) {
    if (hasFaults) throw new Error(`${PERFORMANCE_PAGE} was not changed, because a request failed.`)
    await writeBlocks(BENCH_BLOCKS, { machine, ...flags, rows })
  }
  process.exitCode = hasFaults ? 1 : 0
} catch (error) {
  process.stderr.write(`The benchmark was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
}
