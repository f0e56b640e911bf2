import type { Table } from '../table.js'
import {
  type Comparison,
  type MeasuredSystem,
  type Metric,
  ratioOf,
  type Series,
  type Spread,
  valueOf,
} from './comparison.js'
import { SINGLE_NODE_PEERS, type SystemName } from './system.js'
import type { Workload } from './workloads.js'

/** Each group is a Sluice deployment, followed by the peers that have as many nodes. */
const GROUPS: Readonly<Record<string, readonly [ours: SystemName, ...peers: SystemName[]]>> = {
  'Three nodes': ['sluice', 'rabbitmq', 'nats', 'baseline'],
  'One node': ['single', ...SINGLE_NODE_PEERS],
}

const UNITS: Readonly<Record<Metric, string>> = {
  messagesPerSecond: ' msg/s',
  p50Ms: ' ms',
  p99Ms: ' ms',
  acknowledgedPerSecond: ' msg/s',
  cpuMsPerMessage: ' ms',
  corePercent: '% of a core',
  brokerPeakMb: ' MB',
}

interface Row extends Omit<Series, 'system'> {
  readonly kind?: Workload['kind']
  readonly title: string
}

interface Group {
  readonly heading: string
  readonly ours: SystemName
  /** The measured systems, beginning with ours. */
  readonly members: readonly MeasuredSystem[]
  readonly rows: readonly Row[]
}

const MEMORY_ROW: Row = { title: 'Peak memory of the largest broker', metric: 'brokerPeakMb' }

/** The README's workloads: the usual use with 1 kB messages, and large messages, for which Sluice is slowest. */
const HEADLINE_WORKLOADS = [
  'publish-64-1kb',
  'workers-prefetch-1kb',
  'latency-steady',
  'publish-64-10kb',
  'publish-64-100kb',
]

/** The questions by which the manual divides the results of three nodes, each with a filter for its rows. */
const QUESTIONS: Readonly<Record<string, (row: Row) => boolean>> = {
  'How fast can a client publish?': (row) => isThroughput(row) && row.kind === 'publish',
  'How fast can a worker drain a backlog?': (row) => isThroughput(row) && row.kind !== 'publish',
  'How long does one message take?': ({ metric }) => metric === 'p50Ms' || metric === 'p99Ms',
  'How much idle CPU time and memory does a cluster need?': ({ metric }) =>
    metric === 'corePercent' || metric === 'brokerPeakMb',
}

export function resultTables(comparison: Comparison): Table[] {
  return groupsOf(comparison, resultRowsOf(comparison)).map((group) => resultTable(comparison, group))
}

/** Returns the rows of `resultTables()` in one table for each question. The few rows of one node stay together. */
export function questionTables(comparison: Comparison): { question: string; table: Table }[] {
  return groupsOf(comparison, resultRowsOf(comparison)).flatMap((group) => {
    if (group.ours === 'single')
      return [{ question: 'How does a single node compare?', table: resultTable(comparison, group) }]
    return Object.entries(QUESTIONS).flatMap(([question, isRelevant]) => {
      const rows = group.rows.filter(isRelevant)
      return rows.length === 0 ? [] : [{ question, table: resultTable(comparison, { ...group, rows }) }]
    })
  })
}

function resultRowsOf({ workloads }: Comparison): Row[] {
  const withKinds = (rowsFor: (workload: Workload) => Row[]): Row[] =>
    workloads.flatMap((workload) => rowsFor(workload).map((row) => ({ ...row, kind: workload.kind })))
  return [...withKinds(rowsOf), ...withKinds(acknowledgedRowsOf), MEMORY_ROW]
}

function isThroughput({ metric }: Row): boolean {
  return metric === 'messagesPerSecond' || metric === 'acknowledgedPerSecond'
}

function resultTable({ samples }: Comparison, { ours, members, rows }: Group): Table {
  const peers = members.slice(1)
  return {
    headings: ['workload', ...members.map(titleOf), ...peers.map(({ title }) => `ratio to ${title}`)],
    rows: rows.map((row) => [
      row.title,
      ...members.map(({ name }) => formatValue(valueOf(samples, { ...row, system: name }), row.metric)),
      ...peers.map(({ name }) =>
        formatRatio(
          ratioOf(samples, { dividend: { ...row, system: ours }, divisor: { ...row, system: name } }),
        ),
      ),
    ]),
  }
}

/**
 * Returns the medians of the main workloads, and each system's durability. A peer's median is bold if it beats Sluice's,
 * and has a dagger if the rounds disagree.
 */
export function headlineTables(comparison: Comparison): Table[] {
  const { workloads, samples } = comparison
  const main = workloads.filter(({ name }) => HEADLINE_WORKLOADS.includes(name))
  const candidates = main.flatMap(rowsOf).filter(({ metric }) => metric !== 'p99Ms')
  return groupsOf(comparison, candidates).map(({ heading, ours, members, rows }) => {
    const cellOf = (row: Row, system: SystemName): string => {
      const value = valueOf(samples, { ...row, system })
      const excess =
        value === undefined ? 0 : value.median - valueOf(samples, { ...row, system: ours })!.median
      const isBetter = row.metric === 'messagesPerSecond' ? excess > 0 : excess < 0
      let text = formatValue(value, row.metric)
      const ratio = ratioOf(samples, { dividend: { ...row, system: ours }, divisor: { ...row, system } })
      if (ratio !== undefined && ratio.lowest < 1 && ratio.highest > 1) text += ' †'
      return isBetter ? `**${text}**` : text
    }
    return {
      headings: [heading, ...members.map(titleOf)],
      rows: [
        ...rows.map((row) => [row.title, ...members.map(({ name }) => cellOf(row, name))]),
        ['An acknowledged message is', ...members.map(({ durability }) => durability)],
      ],
    }
  })
}

function groupsOf({ systems, samples }: Comparison, candidates: readonly Row[]): Group[] {
  return Object.entries(GROUPS).flatMap(([heading, names]) => {
    const [ours] = names
    const members = names.flatMap((wanted) => systems.filter(({ name }) => name === wanted))
    const rows = candidates.filter((row) => valueOf(samples, { ...row, system: ours }) !== undefined)
    return rows.length === 0 ? [] : [{ heading, ours, members, rows }]
  })
}

export function describeVersions({ server, serverVersion, library, libraryVersion }: MeasuredSystem): string {
  return `${server} ${serverVersion}, ${library} ${libraryVersion}`
}

/** Formats a median ratio, with the lowest and highest ratio of the rounds if they differ. */
export function formatRatio(ratio: Spread | undefined): string {
  if (ratio === undefined) return '-'
  const format = (value: number): string => value.toFixed(value < 0.1 ? 3 : 2)
  const { median, lowest, highest } = ratio
  return lowest === highest ? format(median) : `${format(median)} (${format(lowest)}–${format(highest)})`
}

export function formatValue(value: Spread | undefined, metric: Metric): string {
  return value === undefined ? '-' : formatNumber(value.median) + UNITS[metric]
}

export function formatNumber(value: number): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits: 3 })
}

function rowsOf(workload: Workload): Row[] {
  const { name: work, title } = workload
  const p50: Row = { title: `${title}, p50`, work, metric: 'p50Ms' }
  if (workload.kind === 'idle') return [{ title, work, metric: 'corePercent' }]
  // At such a rate, a round has too few messages for a p99.
  if (workload.kind === 'latency' && workload.intervalMs >= 100) return [p50]
  if (workload.kind === 'latency') return [p50, { title: `${title}, p99`, work, metric: 'p99Ms' }]
  if (workload.kind === 'publish' && workload.inFlight === 1) return [p50]
  return [{ title, work, metric: 'messagesPerSecond' }]
}

function acknowledgedRowsOf(workload: Workload): Row[] {
  if (workload.kind !== 'publish' || workload.inFlight === 1) return []
  return [
    {
      title: `${workload.title}, without the flush wait`,
      work: workload.name,
      metric: 'acknowledgedPerSecond',
    },
  ]
}

function titleOf({ title }: MeasuredSystem): string {
  return title
}
