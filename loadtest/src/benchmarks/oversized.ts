import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import {
  type ClusterProcess,
  httpListCases,
  type KafkaCase,
  kafkaCases,
  KafkaTarget,
  ListTarget,
  LocalCluster,
} from '@sluice/e2e'
import { systemClock } from '@sluice/foundation'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { peakMbOf } from '../peak-memory.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly heapMib: number
  readonly only?: RegExp
}

interface Case extends Omit<KafkaCase, 'prepare'> {
  readonly prepare: () => ReturnType<KafkaCase['prepare']>
}

interface Measurement {
  readonly durationMs: number
  readonly peakMb: number
  readonly electionCount: number
  readonly isExpected: boolean
  readonly isPassed: boolean
}

const DURATION_MS_MAX = 1000
const PEAK_MB_MAX = 400
const KEY = randomBytes(24).toString('hex')

export async function run({ heapMib, only }: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const cluster = await LocalCluster.start({
    env: { SLUICE_ADMIN_KEY: KEY, NODE_OPTIONS: `--max-old-space-size=${heapMib}` },
  })
  closers.add('the cluster', () => cluster.destroy())
  const http = new ListTarget(`http://127.0.0.1:${cluster.port}`, KEY)
  closers.add('the HTTP client', () => http.close())
  const kafka = await KafkaTarget.create(cluster.kafkaBrokers[0]!, KEY)
  const brokers = cluster.processes().filter(({ kind }) => kind === 'broker')
  const cases = [
    ...kafkaCases().map((one) => ({ ...one, name: `Kafka ${one.name}`, prepare: () => one.prepare(kafka) })),
    ...httpListCases().map((one) => ({ ...one, prepare: () => one.prepare(http) })),
  ].filter(({ name }) => only?.test(name) !== false)
  const results: Measurement[] = []
  for (const one of cases) if (!signal.aborted) results.push(await measure(one, brokers))
  const passedCount = results.filter(({ isPassed }) => isPassed).length
  const worst = (name: Exclude<keyof Measurement, 'isExpected' | 'isPassed'>): number =>
    Math.max(0, ...results.map((result) => result[name]))
  print(
    `${passedCount} of ${cases.length} requests passed. Worst: ${worst('durationMs')} ms, ${worst('peakMb')} MB of broker RSS, ${worst('electionCount')} elections.`,
  )
  reportGoal(passedCount === cases.length)
  return results.length > 0 && results.every(({ isExpected }) => isExpected)
}

async function measure(one: Case, brokers: readonly ClusterProcess[]): Promise<Measurement> {
  const send = await one.prepare()
  const termsBefore = await termsOf(brokers)
  const leaderBefore = await metadataLeaderOf(brokers)
  // Resets the peak RSS to the current one.
  for (const { pid } of brokers) writeFileSync(`/proc/${pid}/clear_refs`, '5')
  const startedMs = systemClock.monotonic()
  const { outcome, responseBytes } = await send()
  const durationMs = Math.round(systemClock.monotonic() - startedMs)
  const terms = await termsOf(brokers)
  const electionCount =
    Number(leaderBefore !== (await metadataLeaderOf(brokers))) +
    [...termsBefore].filter(([name, term]) => term > 0 && (terms.get(name) ?? 0) > term).length
  const peakMb = Math.max(...brokers.map(peakMbOf))
  const isExpected = outcome === one.outcome && responseBytes <= one.responseBytesMax
  const isPassed = isExpected && durationMs <= DURATION_MS_MAX && peakMb < PEAK_MB_MAX && electionCount === 0
  print(
    `${isPassed ? 'ok  ' : 'FAIL'} ${String(durationMs).padStart(5)} ms  ${peakMb} MB  ${electionCount} elections  ${one.name}: ${outcome}, ${responseBytes} bytes`,
  )
  return { durationMs, peakMb, electionCount, isExpected, isPassed }
}

/** Returns the highest Raft term of each partition. */
async function termsOf(brokers: readonly ClusterProcess[]): Promise<ReadonlyMap<string, number>> {
  const terms = new Map<string, number>()
  for (const broker of brokers) {
    const { partitions } = JSON.parse(await read(broker, '/status')) as {
      partitions: { name: string; term: number }[]
    }
    for (const { name, term } of partitions) terms.set(name, Math.max(term, terms.get(name) ?? 0))
  }
  return terms
}

async function metadataLeaderOf(brokers: readonly ClusterProcess[]): Promise<number> {
  const metrics = await Promise.all(brokers.map((broker) => read(broker, '/metrics')))
  return metrics.findIndex((text) => /^sluice_metadata_leader\S* 1$/m.test(text))
}

async function read({ name, port }: ClusterProcess, path: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    headers: { authorization: `Bearer ${KEY}` },
  })
  if (!response.ok) throw new Error(`Could not read ${path} of ${name}: ${await response.text()}`)
  return response.text()
}
