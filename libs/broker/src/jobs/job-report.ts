import { createHash } from 'node:crypto'
import type { JobReport } from '@sluice/contracts'
import type { JobStatus } from '@sluice/partition'
import { type AppendLead, toClusterTime } from '../replica/append-clock.js'

/** A response that has at least one job ends at either limit. */
export const RESPONSE_LIMITS = { bytesMax: 1024 * 1024, loadsMax: 64 } as const

export function versionOf({ state, attempts, progress, error, retryAt }: JobStatus): string {
  if (progress === undefined && error === undefined && retryAt === undefined) return `${state}-${attempts}`
  const hash = createHash('sha256').update(JSON.stringify([progress, error, retryAt]))
  return `${state}-${attempts}-${hash.digest('hex').slice(0, 12)}`
}

export function reportOf(
  offset: number,
  status: JobStatus,
  message: Pick<JobReport, 'key' | 'expiresAt' | 'receiptId' | 'priority' | 'deliveriesMax'> | undefined,
  lead?: AppendLead,
): JobReport {
  const isUnknown = status.state === 'unknown'
  return {
    ...status,
    offset,
    key: isUnknown ? undefined : message?.key,
    version: versionOf(status),
    ...(!isUnknown && message?.expiresAt !== undefined && { expiresAt: message.expiresAt }),
    ...(!isUnknown && message?.receiptId !== undefined && { receiptId: message.receiptId }),
    ...(!isUnknown && message?.priority !== undefined && { priority: message.priority }),
    ...(!isUnknown && message?.deliveriesMax !== undefined && { deliveriesMax: message.deliveriesMax }),
    ...(isUnknown && message !== undefined && { isSkipped: true }),
    ...(lead && { clusterTimes: clusterTimesOf(status, lead) }),
  }
}

function clusterTimesOf(status: JobStatus, lead: AppendLead): NonNullable<JobReport['clusterTimes']> {
  const [retryAt, startedAt, finishedAt] = [status.retryAt, status.startedAt, status.finishedAt].map(
    (ms) => ms && toClusterTime(ms, lead),
  )
  return { retryAt, startedAt: startedAt && Math.min(startedAt, finishedAt ?? Infinity), finishedAt }
}

/** An estimate. */
export function sizeOf(report: JobReport): number {
  const { key, result, resultError, progress, error, lastError, preview, name, dedupKey, receiptId } = report
  return [key, result, resultError, progress, error, lastError, preview, name, dedupKey, receiptId].reduce(
    (sum, text) => sum + (text?.length ?? 0),
    200 + (report.completion?.result?.length ?? 0),
  )
}
