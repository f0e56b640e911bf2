import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf, systemClock } from '@sluice/foundation'
import { Command, Option } from 'commander'
import { Api } from './api.js'
import { parseWhole } from './behind/options.js'
import { runLoadTest } from './load-test.js'
import { describeMachine, syncsReachDisk, thisMachine } from './machine.js'
import { parseConnections, parseLoopbackUrl, parseScenarios, parseSeconds } from './options.js'
import { SCENARIO_NAMES, type ScenarioName } from './original.js'
import { reportPage } from './page/page.js'
import { parsePeers, PEER_NAMES, type PeerName } from './peers/peer-names.js'
import { describePeers } from './peers/report.js'
import { runPeers } from './peers/run.js'
import { describeReport } from './report.js'

interface Flags {
  readonly url: string
  readonly connections: number[]
  readonly seconds: number
  readonly scenarios: ScenarioName[]
  readonly json?: string
  readonly report?: string
  readonly peers?: PeerName[]
  readonly rounds: number
}

const program = new Command('loadtest')
  .description(
    'Load-tests a running cluster on this machine, and verifies that every acknowledged message can be read. With --peers, starts its own cluster and compares it with other systems.',
  )
  .option('--url <address>', 'public address of the cluster', parseLoopbackUrl, 'http://127.0.0.1:8080')
  .option('--connections <list>', 'connection counts to test, one run each', parseConnections, [1, 16, 60])
  .option('--seconds <number>', 'duration of each run', parseSeconds, 10)
  .option('--scenarios <list>', SCENARIO_NAMES.join(', '), parseScenarios, [...SCENARIO_NAMES])
  .option('--json <file>', 'also write the results to this JSON file')
  .option('--report <folder>', 'write an HTML report with charts to index.html in this folder')
  .addOption(
    new Option('--peers <list>', `systems to compare with: ${PEER_NAMES.join(', ')}`)
      .argParser(parsePeers)
      .conflicts(['url', 'scenarios', 'report']),
  )
  .option('--rounds <number>', 'with --peers: number of rounds per system', parseWhole(1, 100), 3)

const say = (text: string): void => void process.stderr.write(`${text}\n`)
const startedAt = systemClock.now()

try {
  const flags = program.parse().opts<Flags>()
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

async function comparePeers(
  { connections, seconds, rounds, json }: Flags,
  peers: readonly PeerName[],
): Promise<void> {
  const interruption = new AbortController()
  // Handle repeated signals too, because exiting before the cleanup would leave the peers' servers running.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(name, () => interruption.abort(new Error(`interrupted by ${name}`)))
  const machine = thisMachine()
  const workload = { connections, seconds, rounds }
  const { samples, meanings } = await runPeers({ ...workload, peers, say, signal: interruption.signal })
  const lines = [
    describeMachine(machine),
    '',
    ...describePeers(samples),
    '',
    'A publish is acknowledged when',
    ...meanings,
  ]
  if (!syncsReachDisk())
    lines.push('', 'The data was on tmpfs, where fsync has no effect. Set TMPDIR to a directory on a disk.')
  process.stdout.write(`\n${lines.join('\n')}\n`)
  if (json !== undefined)
    writeJson(json, { at: new Date(startedAt).toISOString(), machine, ...workload, meanings, samples })
}

function writeJson(file: string, results: object): void {
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`)
}
