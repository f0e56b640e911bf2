import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf, systemClock } from '@sluice/foundation'
import { Command } from 'commander'
import { interruptionSignal } from '../interruption.js'
import { parseSeconds } from '../options.js'
import { faultsOf } from './measurement.js'
import { parseRows, parseTimes, parseWhole } from './options.js'
import { describeBehind } from './report.js'
import { ROW_NAMES, type ReadRow, rowsNamed } from './rows.js'
import { runBehind } from './run.js'

interface Flags {
  readonly times: readonly number[]
  readonly recentBytes: number
  readonly batch: number
  readonly seconds: number
  readonly rounds: number
  readonly rows?: readonly ReadRow[]
  readonly port?: number
  readonly json?: string
}

const MIB = 1024 ** 2

const program = new Command('behind')
  .description(
    'Measures the throughput of lagging consumers, before and after a restart, compared with the same reads from memory. Starts its own clusters. Exits with 1 if a request failed, or a message was missing, duplicated or out of order.',
  )
  .option(
    '--times <list>',
    "amounts of stored data, in multiples of a broker's recent-message cache",
    parseTimes,
    [1, 10, 100],
  )
  .option('--recent-bytes <number>', 'size of the recent-message cache', parseWhole(1024, 64 * MIB), MIB)
  .option('--batch <number>', 'messages per stored batch', parseWhole(1, 1000), 500)
  .option('--seconds <number>', 'duration of each measurement', parseSeconds, 3)
  .option('--rounds <number>', 'number of rounds; the median is reported', parseWhole(1, 100), 1)
  .option('--rows <list>', ROW_NAMES.join(', '), parseRows)
  .option(
    '--port <number>',
    'public port of the cluster under test (default: a free port)',
    parseWhole(1, 65_535),
  )
  .option('--json <file>', 'also write the results to this JSON file')

try {
  const { batch, json, rows = rowsNamed(ROW_NAMES), ...flags } = program.parse().opts<Flags>()
  const startedAt = systemClock.now()
  if (json !== undefined) {
    // Fail now if the file cannot be written, not after minutes of measuring.
    mkdirSync(path.dirname(json), { recursive: true })
    appendFileSync(json, '')
  }
  const measurements = await runBehind({
    ...flags,
    rows,
    batchMessages: batch,
    bareScript: fileURLToPath(new URL('../bare-server.js', import.meta.url)),
    say: (text) => process.stderr.write(`${text}\n`),
    signal: interruptionSignal(),
  })
  process.stdout.write(`\n${describeBehind(measurements, flags.recentBytes).join('\n')}\n`)
  if (json !== undefined) {
    const machine = { node: process.version, cores: availableParallelism() }
    const at = new Date(startedAt).toISOString()
    writeFileSync(json, `${JSON.stringify({ at, ...flags, batch, machine, measurements }, null, 2)}\n`)
  }
  process.exitCode = measurements.some((row) => faultsOf(row).length > 0) ? 1 : 0
} catch (error) {
  process.stderr.write(`The load test was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
}
