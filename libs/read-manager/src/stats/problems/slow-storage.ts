import type { BrokerStats } from '@sluice/contracts'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

const DISK_ADVICE = 'Check the disk for errors, throttling and other users, or replace the machine.'
const EFFECT =
  'The broker avoids leading until the latency has been normal for 30 s, or longer after a relapse.'

export function slowStorage(snapshot: Snapshot): readonly Problem[] {
  return reportsOf(snapshot).flatMap(({ id, stats }) => slowDisk(id, stats) ?? slowDatabase(id, stats) ?? [])
}

function slowDisk(id: number, { slowDisk: slow, diskStalledMs }: BrokerStats): Problem | undefined {
  if (diskStalledMs !== undefined)
    return {
      kind: 'disk_slow',
      severity: 'error',
      summary: `The disk of broker ${id} has not completed a write for ${durationText(diskStalledMs)}`,
      detail: `The broker cannot store messages, so its partitions depend on their other replicas. ${DISK_ADVICE}`,
      broker_id: id,
    }
  if (slow === undefined) return undefined
  return {
    kind: 'disk_slow',
    severity: 'warning',
    summary: `The disk of broker ${id} is slow`,
    detail: `Synced writes took ${comparison(slow)}. ${EFFECT} ${DISK_ADVICE}`,
    broker_id: id,
  }
}

/** A database that fails has its own problem, which includes the error. */
function slowDatabase(id: number, stats: BrokerStats): Problem | undefined {
  const { slowDatabase: slow, flushStall, databaseFailure } = stats
  if (slow === undefined || (flushStall ?? databaseFailure) !== undefined) return undefined
  return {
    kind: 'database_slow',
    severity: 'warning',
    summary: `The database of broker ${id} is slow`,
    detail: `It failed, fell behind with flushes, or took ${comparison(slow)}. ${EFFECT} Check the load, locks and disk of its PostgreSQL server.`,
    broker_id: id,
  }
}

function comparison({ latencyMs, peersMs }: NonNullable<BrokerStats['slowDisk']>): string {
  return `at least ${numberText(Math.floor(latencyMs))} ms, compared with ${numberText(Math.ceil(peersMs))} ms on other brokers`
}
