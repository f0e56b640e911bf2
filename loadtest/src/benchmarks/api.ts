import { mkdirSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { systemClock } from '@sluice/foundation'
import { Api } from '../api.js'
import { checkBlocks, writeBlocks } from '../generated-blocks.js'
import { reportGoal } from '../goal.js'
import { runLoadTest } from '../load-test.js'
import { describeMachine, requireDisk, syncsReachDisk, thisMachine } from '../machine.js'
import type { ScenarioName } from '../original.js'
import { checkWritable, print, progress, writeJson } from '../output.js'
import { reportPage } from '../page/page.js'
import type { Comparison } from '../peers/comparison.js'
import { missesGoal } from '../peers/goals.js'
import { COMPARISON_BLOCKS } from '../peers/manual-blocks.js'
import { describePeers } from '../peers/report.js'
import { DEFAULT_RESULTS_FILE, readResults, type Results } from '../peers/results-file.js'
import { runPeers } from '../peers/run.js'
import type { PeerName, SystemName } from '../peers/system.js'
import { allWorkloads, PEER_SECONDS, type Workload } from '../peers/workloads.js'
import { describeReport } from '../report.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly url: string
  readonly connections: number[]
  readonly seconds: number
  readonly scenarios: ScenarioName[]
  readonly json?: string
  readonly report?: string
  readonly peers?: PeerName[]
  readonly baseline?: string
  readonly fromJson?: string
  readonly rounds: number
  readonly workloads?: Workload[]
  readonly warmUp: number
  readonly writeDocs?: true
}

const DOCUMENTED_PEERS: readonly PeerName[] = ['nats', 'rabbitmq', 'bullmq', 'pg-boss']
const TMPFS_WARNING = 'The data was on tmpfs, where fsync has no effect. Set TMPDIR to a directory on a disk.'

const startedAt = systemClock.now()

export async function run(flags: Flags, context: RunContext): Promise<boolean> {
  const { isGiven } = context
  if (flags.peers === undefined && ['workloads', 'warmUp', 'baseline'].some(isGiven))
    throw new Error(
      '--baseline, --workloads and --warm-up need --peers. Use --peers none to measure only Sluice.',
    )
  if (flags.fromJson !== undefined) return reportComparison(readResults(flags.fromJson), flags)
  if (flags.writeDocs) requireDocumentedPeers(flags.peers ?? [])
  return flags.peers === undefined ? loadCluster(flags, context) : comparePeers(flags, flags.peers, context)
}

async function loadCluster({ json, report, ...flags }: Flags, { signal }: RunContext): Promise<boolean> {
  const { url, seconds } = flags
  // Fail now if the folder cannot be created, not after minutes of measuring.
  if (report !== undefined) mkdirSync(report, { recursive: true })
  const [loadBefore] = loadavg() as [number, ...number[]]
  const cluster = await new Api(url).describeCluster()
  const rows = await runLoadTest({
    ...flags,
    bareScript: fileURLToPath(new URL('../bare-server.js', import.meta.url)),
    runTag: startedAt.toString(36),
    signal,
    say: progress,
  })
  print(`\n${describeReport(rows).join('\n')}`)
  const results = { at: new Date(startedAt).toISOString(), url, seconds, machine: thisMachine(), rows }
  if (json !== undefined) writeJson(json, results)
  if (report !== undefined) {
    const file = path.join(report, 'index.html')
    writeFileSync(file, reportPage({ ...results, cluster, loadBefore }))
    print(`\nThe report is in ${file}.`)
  }
  return rows.every(({ verdict }) => verdict === 'passed')
}

async function comparePeers(
  flags: Flags,
  peers: readonly PeerName[],
  { closers, signal, isGiven }: RunContext,
): Promise<boolean> {
  const { json = DEFAULT_RESULTS_FILE, baseline, writeDocs } = flags
  if (writeDocs) {
    requireDisk()
    await checkBlocks(COMPARISON_BLOCKS)
  }
  checkWritable(json)
  progress(`The results are saved to ${json} after every workload.`)
  const setting = {
    at: new Date(startedAt).toISOString(),
    machine: thisMachine(),
    isOnDisk: syncsReachDisk(),
  }
  const plan = {
    workloads: flags.workloads ?? allWorkloads(isGiven('connections') ? flags.connections : undefined),
    rounds: flags.rounds,
    seconds: isGiven('seconds') ? flags.seconds : PEER_SECONDS,
    warmUpSeconds: flags.warmUp,
  }
  const say = (text: string): void => progress(`${process.uptime().toFixed(1)} s: ${text}`)
  const save = (partial: Comparison): void => writeJson(json, { ...setting, ...partial })
  const comparison = await runPeers(plan, { peers, baseline, closers, say, save, signal })
  return reportComparison({ ...setting, ...comparison }, flags)
}

async function reportComparison(results: Results, { writeDocs }: Flags): Promise<boolean> {
  const lines = [describeMachine(results.machine), '', ...describePeers(results)]
  if (!results.isOnDisk) lines.push('', TMPFS_WARNING)
  print(`\n${lines.join('\n')}`)
  if (writeDocs) {
    requireDocumentedPeers(results.systems.map(({ name }) => name))
    if (!results.isOnDisk) throw new Error(TMPFS_WARNING)
    await writeBlocks(COMPARISON_BLOCKS, results)
  }
  reportGoal(!missesGoal(results.samples))
  return results.isFinished && results.failures.length === 0
}

function requireDocumentedPeers(names: readonly SystemName[]): void {
  if (!DOCUMENTED_PEERS.every((name) => names.includes(name)))
    throw new Error(`--write-docs needs at least --peers ${DOCUMENTED_PEERS.join()}.`)
}
