import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Message, Sluice } from '@sluice/client'
import { Cluster } from './cluster.js'
import { failTwice, type FailureTimes, type Fault, statusOf, until } from './failures.js'
import { freePorts } from './free-ports.js'
import { LoggingSystem } from './logging-system.js'
import { countRecords, type RecordCounts } from './record-counts.js'
import { Services } from './services.js'

/** The scenario of one run. Its fault is injected twice. */
interface Run {
  readonly acks: 'quorum' | 'leader'
  /** How many nodes each record is sent to. */
  readonly copies: number
  readonly fault: Fault
}

/** The results of one run. Every counted record was acknowledged. */
interface RunFigures extends Run, FailureTimes, RecordCounts {
  readonly records: number
}

export interface Proof {
  readonly runs: readonly RunFigures[]
  /** True if nothing was duplicated, only `acks: leader` lost records, and order was kept while a quorum was alive. */
  readonly holds: boolean
}

const CLOCK_ERRORS = [-500, 180, 500]
const WINDOW_MS = 1000
const RUNS: readonly Run[] = [
  { acks: 'quorum', copies: 2, fault: 'primary' },
  { acks: 'quorum', copies: 1, fault: 'all' },
  { acks: 'leader', copies: 1, fault: 'all' },
]

export interface ProofSettings {
  readonly records: number
  readonly runs: number
}

/**
 * Runs the failure scenarios on a temporary cluster.
 * @param stopped cancels the runs when it resolves
 * @throws Error when the system does not recover from a fault, or the runs are cancelled
 */
export async function prove({ records, runs: count }: ProofSettings, stopped: Promise<void>): Promise<Proof> {
  const early = stopped.then((): never => {
    throw new Error('The run was interrupted.')
  })
  // Avoid an unhandled rejection if the interrupt comes before the first run awaits this promise.
  early.catch(() => undefined)
  const dataDirectory = await mkdtemp(join(tmpdir(), 'sluice-logging-'))
  const [port] = await freePorts(1)
  const url = `http://127.0.0.1:${port!}`
  let cluster: Cluster | undefined
  try {
    cluster = await Cluster.start(url, ['--port', String(port), '--data-dir', dataDirectory])
    const runs: RunFigures[] = []
    for (const run of RUNS.slice(0, count))
      runs.push(await Promise.race([runOnce({ ...run, records, url, dataDirectory }), early]))
    const holds = runs.every(
      ({ acks, fault, lost, doubled, outOfOrder }) =>
        doubled === 0 && (acks === 'leader' || lost === 0) && (fault === 'all' || outOfOrder === 0),
    )
    return { runs, holds }
  } finally {
    await cluster?.stop()
    await rm(dataDirectory, { recursive: true, force: true })
  }
}

interface RunSettings extends Run, Pick<RunFigures, 'records'> {
  readonly url: string
  readonly dataDirectory: string
}

async function runOnce({ url, dataDirectory, ...run }: RunSettings): Promise<RunFigures> {
  const topic = `logs-${run.acks}-${run.fault}`
  const settings = { url, topic, acks: run.acks, windowMs: WINDOW_MS, clockErrors: CLOCK_ERRORS }
  const ports = await freePorts(CLOCK_ERRORS.length)
  const system = await LoggingSystem.start({ ...settings, dataDirectory, ports })
  const sluice = new Sluice(url)
  const delivered: Message[] = []
  const read = async (): Promise<never> => {
    for await (const message of sluice.subscribe(topic, { order: 'time' })) delivered.push(message)
    throw new Error('The subscription ended unexpectedly.')
  }
  const measure = async (): Promise<RunFigures> => {
    const { urls } = system
    const clockOffsets = (await statusOf(urls)).map((node) => node.clock_offset_ms!)
    const services = new Services({ urls, clockErrors: CLOCK_ERRORS, clockOffsets, ...run })
    const failing = failTwice(run.fault, { dataDirectory, urls, services })
    const [times] = await Promise.all([failing, services.run()])
    // Once a majority has stored this marker, it also has every earlier record that survived.
    await sluice.publish(topic, 'The end', { acks: 'quorum' })
    const stored: string[] = []
    for await (const { headers } of sluice.subscribe(topic, { follow: false }))
      stored.push(headers['id'] ?? '')
    await until(() => delivered.length >= stored.length, 'Timed out waiting for all records to be delivered.')
    const { written, acknowledged } = services
    const counts = countRecords({ written, acknowledged, stored, delivered, windowMs: WINDOW_MS })
    return { ...run, ...times, ...counts }
  }
  try {
    return await Promise.race([measure(), read()])
  } finally {
    await sluice.close()
    await system.stop()
  }
}

export function describeProof({ runs, holds }: Proof): string {
  const head = [
    'acks',
    'fault',
    'sent',
    'records',
    'lost',
    'duplicated',
    'late',
    'out of order',
    'clock error',
    'failover',
    'failback',
  ]
  const rows = runs.map((run) => [
    run.acks,
    run.fault,
    `${run.copies}x`,
    ...[run.records, run.lost, run.doubled, run.late, run.outOfOrder].map((count) =>
      count.toLocaleString('en'),
    ),
    `${run.clockErrorMsMax} ms`,
    ...[run.takeoverMsMax, run.returnMsMax].map((ms) => `${(ms / 1000).toFixed(1)} s`),
  ])
  const widths = head.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]!.length)),
  )
  const lines = [head, ...rows].map((row) =>
    row.map((cell, column) => cell.padStart(widths[column]!)).join('  '),
  )
  const verdict = holds
    ? 'No record was duplicated, and no record stored on a majority was lost.'
    : 'A guarantee was violated: see the table above.'
  return [...lines, '', verdict].join('\n')
}
