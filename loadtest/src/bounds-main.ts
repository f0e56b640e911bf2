import { writeFileSync } from 'node:fs'
import { messageOf, systemClock } from '@sluice/foundation'
import { Command } from 'commander'
import { type BoundsRow, runBounds } from './bounds-run.js'
import { parseConnections, parseCount, parseLoopbackUrl, parseSeconds } from './options.js'
import { interruptionOfRun } from './run-cleanup.js'

interface Flags {
  readonly url: string
  readonly connections: number[]
  readonly seconds: number
  readonly topics: number
  readonly partitions: number
  readonly actors: number
  readonly pid?: number
  readonly beside?: string
  readonly besidePid?: number
  readonly rounds: number
  readonly json?: string
}

const program = new Command('bounds')
  .description('Measures whether client registration and topic creation slow down as a cluster grows.')
  .option('--url <address>', 'public address of the cluster', parseLoopbackUrl, 'http://127.0.0.1:8080')
  .option('--connections <number>', 'number of concurrent connections', parseConnections, [60])
  .option('--seconds <number>', 'duration of each run', parseSeconds, 5)
  .option('--topics <number>', 'number of topics to fill the cluster with', parseCount, 1000)
  .option('--partitions <number>', 'number of partitions per topic', parseCount, 5)
  .option(
    '--actors <number>',
    'number of producers and consumers to fill the cluster with',
    parseCount,
    50_000,
  )
  .option(
    '--pid <number>',
    "pid of the cluster's supervisor, to also measure CPU time per request",
    parseCount,
  )
  .option(
    '--beside <address>',
    'address of a second cluster that stays small; the two are measured alternately',
    parseLoopbackUrl,
  )
  .option('--beside-pid <number>', "pid of the second cluster's supervisor", parseCount)
  .option('--rounds <number>', 'with --beside: number of rounds; the median is reported', parseCount, 3)
  .option('--json <file>', 'also write the results to this JSON file')

const say = (text: string): void => void process.stderr.write(`${text}\n`)

try {
  const { url, pid, beside, besidePid, connections, partitions, json, ...flags } = program
    .parse()
    .opts<Flags>()
  const rows = await runBounds({
    ...flags,
    cluster: { url, pid },
    beside: beside === undefined ? undefined : { url: beside, pid: besidePid },
    connections: connections[0]!,
    partitionsPerTopic: partitions,
    runId: systemClock.now().toString(36),
    say,
    signal: interruptionOfRun(say),
  })
  for (const row of rows) process.stdout.write(`${describe(row)}\n`)
  if (json !== undefined) writeFileSync(json, `${JSON.stringify(rows, null, 2)}\n`)
  process.exitCode = rows.every(({ faults }) => faults.length === 0) ? 0 : 1
} catch (error) {
  process.stderr.write(`The benchmark was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
}

function describe(row: BoundsRow): string {
  const cost = (ms: number | undefined): string => (ms === undefined ? '' : `, ${ms.toFixed(2)} ms of CPU`)
  const small = `${Math.round(row.small)}/s (p99 ${Math.round(row.p99SmallMs)} ms${cost(row.costSmallMs)})`
  const full = `${Math.round(row.full)}/s (p99 ${Math.round(row.p99FullMs)} ms${cost(row.costFullMs)})`
  const verdict = row.faults.length === 0 ? '' : ` FAILED: ${row.faults.join('; ')}`
  return `${row.scenario}: small ${small}, full ${full}${verdict}`
}
