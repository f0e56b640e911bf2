import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf, systemClock } from '@sluice/foundation'
import { Command, Option } from 'commander'
import { Api } from './api.js'
import { parseWhole } from './behind/options.js'
import { checkBlocks, writeBlocks } from './generated-blocks.js'
import { runLoadTest } from './load-test.js'
import { describeMachine, requireDisk, syncsReachDisk, thisMachine } from './machine.js'
import { parseConnections, parseLoopbackUrl, parseScenarios, parseSeconds } from './options.js'
import { SCENARIO_NAMES, type ScenarioName } from './original.js'
import { reportPage } from './page/page.js'
import { COMPARISON_BLOCKS } from './peers/manual-blocks.js'
import { parsePeers, parseWorkloads, WORKLOAD_NAMES } from './peers/options.js'
import { describePeers } from './peers/report.js'
import { runPeers } from './peers/run.js'
import { PEER_NAMES, type PeerName } from './peers/system.js'
import { allWorkloads, type Workload } from './peers/workloads.js'
import { describeReport } from './report.js'
import { interruptionOfRun } from './run-cleanup.js'

interface Flags {
  readonly url: string
  readonly connections: number[]
  readonly seconds: number
  readonly scenarios: ScenarioName[]
  readonly json?: string
  readonly report?: string
  readonly peers?: PeerName[]
  readonly rounds: number
  readonly workloads?: Workload[]
  readonly warmUp: number
  readonly writeDocs?: true
}

/** The default of `--seconds` with `--peers`, where six systems take turns. */
const PEER_SECONDS = 1.5

const program = new Command('loadtest')
  .description(
    'Load-tests a running cluster on this machine, and verifies that every acknowledged message can be read. With --peers, starts its own cluster and compares it with other systems, each through its own Node library.',
  )
  .option('--url <address>', 'public address of the cluster', parseLoopbackUrl, 'http://127.0.0.1:8080')
  .option(
    '--connections <list>',
    'connection counts to test, one run each; with --peers: publishes in flight, by default 1,64',
    parseConnections,
    [1, 16, 60],
  )
  .option(
    '--seconds <number>',
    `duration of each run; with --peers, by default ${PEER_SECONDS}`,
    parseSeconds,
    10,
  )
  .option('--scenarios <list>', SCENARIO_NAMES.join(', '), parseScenarios, [...SCENARIO_NAMES])
  .option('--json <file>', 'also write the results to this JSON file')
  .option('--report <folder>', 'write an HTML report with charts to index.html in this folder')
  .addOption(
    new Option('--peers <list>', `systems to compare with: ${PEER_NAMES.join(', ')}, or none`)
      .argParser(parsePeers)
      .conflicts(['url', 'scenarios', 'report']),
  )
  .option('--rounds <number>', 'with --peers: number of rounds per system', parseWhole(1, 100), 3)
  .addOption(
    new Option('--workloads <list>', `with --peers: ${WORKLOAD_NAMES.join(', ')} (default: all)`)
      .argParser(parseWorkloads)
      .conflicts('connections'),
  )
  .option(
    '--warm-up <seconds>',
    'with --peers: duration of the warm-up of each system',
    parseWhole(0, 600),
    10,
  )
  .addOption(
    new Option('--write-docs', 'with all peers: write the comparison to the manual and the README').conflicts(
      ['connections', 'workloads'],
    ),
  )
  .addHelpText(
    'after',
    `
Examples:
  npm run loadtest -- --connections 60 --seconds 10
  npm run loadtest -- --peers nats,rabbitmq,bullmq,pg-boss
  npm run loadtest -- --peers none --rounds 1
  npm run loadtest -- --peers rabbitmq --workloads publish-64,workers`,
  )

const say = (text: string): void => void process.stderr.write(`${text}\n`)
const startedAt = systemClock.now()

try {
  const flags = program.parse().opts<Flags>()
  if (flags.writeDocs && flags.peers?.length !== PEER_NAMES.length)
    throw new Error('--write-docs needs --peers nats,rabbitmq,bullmq,pg-boss.')
  if (flags.peers === undefined && (isGiven('workloads') || isGiven('warmUp')))
    throw new Error('--workloads and --warm-up need --peers. Use --peers none to measure only Sluice.')
  if (flags.peers === undefined) await loadCluster(flags)
  else await comparePeers(flags, flags.peers)
} catch (error) {
  process.stderr.write(`The load test was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
}

async function loadCluster({ json, report, ...flags }: Flags): Promise<void> {
  const { url, seconds } = flags
  // Fail now if the folder cannot be created, not after minutes of measuring.
  if (report !== undefined) mkdirSync(report, { recursive: true })
  const [loadBefore] = loadavg() as [number, ...number[]]
  const cluster = await new Api(url).describeCluster()
  const rows = await runLoadTest({
    ...flags,
    bareScript: fileURLToPath(new URL('./bare-server.js', import.meta.url)),
    runId: startedAt.toString(36),
    signal: interruptionOfRun(say),
    say,
  })
  process.stdout.write(`\n${describeReport(rows).join('\n')}\n`)
  const results = { at: new Date(startedAt).toISOString(), url, seconds, machine: thisMachine(), rows }
  if (json !== undefined) writeJson(json, results)
  if (report !== undefined) {
    const file = path.join(report, 'index.html')
    writeFileSync(file, reportPage({ ...results, cluster, loadBefore }))
    process.stdout.write(`\nThe report is in ${file}.\n`)
  }
  process.exitCode = rows.every(({ verdict }) => verdict === 'passed') ? 0 : 1
}

async function comparePeers(flags: Flags, peers: readonly PeerName[]): Promise<void> {
  const { json, writeDocs } = flags
  if (writeDocs) {
    requireDisk()
    await checkBlocks(COMPARISON_BLOCKS)
  }
  const interruption = new AbortController()
  // Handle repeated signals too, because exiting before the cleanup would leave the peers' servers running.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(name, () => interruption.abort(new Error(`interrupted by ${name}`)))
  const machine = thisMachine()
  const comparison = await runPeers({
    peers,
    workloads: flags.workloads ?? allWorkloads(isGiven('connections') ? flags.connections : undefined),
    rounds: flags.rounds,
    seconds: isGiven('seconds') ? flags.seconds : PEER_SECONDS,
    warmUpSeconds: flags.warmUp,
    say,
    signal: interruption.signal,
  })
  const lines = [describeMachine(machine), '', ...describePeers(comparison)]
  if (!syncsReachDisk())
    lines.push('', 'The data was on tmpfs, where fsync has no effect. Set TMPDIR to a directory on a disk.')
  process.stdout.write(`\n${lines.join('\n')}\n`)
  const results = { at: new Date(startedAt).toISOString(), machine, ...comparison }
  if (json !== undefined) writeJson(json, results)
  if (writeDocs) await writeBlocks(COMPARISON_BLOCKS, results)
}

function isGiven(flag: keyof Flags): boolean {
  return program.getOptionValueSource(flag) === 'cli'
}

function writeJson(file: string, results: object): void {
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`)
}
