import {
  formatJobId,
  type JobGroup,
  type JobId,
  type JobIdRequest,
  type JobReport,
  type JobView,
  type KeyedJobId,
} from '@sluice/contracts'
import { scheduledKeyOfTicket } from '@sluice/domain'
import { hasFragileNumbers, RawJson } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { UnstoredJob } from './job-directory.js'

export interface JobViewPage {
  readonly jobs: readonly JobView[]
  readonly next?: string
}

/** A job whose message is gone has no timestamp, so it keeps the `id` of the request. */
export function storedJobView(
  { topic, group, id }: JobGroup & { readonly id?: JobId },
  partition: PartitionInfo,
  report: JobReport,
): JobView {
  const {
    offset,
    timestamp,
    state,
    attempts,
    key,
    progress,
    result,
    resultError,
    error,
    lastError,
    expiresAt,
    priority,
    deliveriesMax,
    stalls,
    worker,
    version,
    preview,
    sizeBytes,
  } = report
  const { retryAt, startedAt, finishedAt } = report.clusterTimes ?? report
  const position: JobId = { kind: 'stored', partition: partition.number, offset, timestamp: timestamp ?? 0 }
  // The message may be gone, or older than the feature `receiptIds`.
  const ticketId = id?.kind === 'key' && id.ticket !== undefined ? formatJobId(id, topic) : undefined
  return {
    ...idFieldsOf(
      formatJobId(timestamp === undefined ? (id ?? position) : position, topic),
      report.receiptId ?? ticketId,
    ),
    topic,
    group,
    state,
    attempts,
    ...(key !== undefined && { key }),
    ...(progress !== undefined && { progress: new RawJson(progress) }),
    ...(progress !== undefined && hasFragileNumbers(progress) && { progress_text: progress }),
    ...(result !== undefined && result !== '' && { result: new RawJson(result) }),
    ...(result !== undefined && hasFragileNumbers(result) && { result_text: result }),
    ...(resultError !== undefined && { result_error: resultError }),
    ...(error !== undefined && { error }),
    ...(lastError !== undefined && { last_error: lastError }),
    ...(timestamp !== undefined && { published_at: timestamp }),
    ...(startedAt !== undefined && { started_at: startedAt }),
    ...(finishedAt !== undefined && { finished_at: finishedAt }),
    ...(retryAt !== undefined && { retry_at: retryAt }),
    ...(expiresAt !== undefined && { expires_at: expiresAt }),
    ...(priority !== undefined && { priority }),
    ...(deliveriesMax !== undefined && { max_deliveries: deliveriesMax }),
    ...(stalls !== undefined && { stalls }),
    ...(worker !== undefined && { worker }),
    ...titleFieldsOf(report),
    ...(preview !== undefined && { message_preview: preview }),
    ...(sizeBytes !== undefined && { message_bytes: sizeBytes }),
    version,
  }
}

function idFieldsOf(jobId: string, receiptId = jobId): Pick<JobView, 'job_id' | 'receipt_id'> {
  return receiptId === jobId ? { job_id: jobId } : { job_id: jobId, receipt_id: receiptId }
}

/** Gives a status the receipt id that its message has. */
export function withReceiptId(job: JobView, id: JobId): JobView {
  const { job_id, receipt_id: _, ...view } = job
  return { ...idFieldsOf(job_id, formatJobId(id, view.topic)), ...view }
}

export function titleFieldsOf({
  name,
  dedupKey,
}: Pick<JobReport, 'name' | 'dedupKey'>): Pick<JobView, 'name' | 'dedup_key'> {
  return { ...(name !== undefined && { name }), ...(dedupKey !== undefined && { dedup_key: dedupKey }) }
}

export function unstoredJobView({ topic, group, id }: JobIdRequest, job: UnstoredJob): JobView {
  const own = id.kind === 'key' ? ownIdOf(id, job) : id
  const ids = idFieldsOf(formatJobId(own, topic), isFromSource(id) ? formatJobId(id, topic) : undefined)
  const view = { ...ids, topic, group, state: job.kind, attempts: 0 }
  if (job.kind !== 'delayed') return { ...view, version: job.kind }
  return { ...view, deliver_at: job.deliverAt, version: `delayed-${job.offset}.${job.deliverAt}` }
}

/** Returns where the job of a delayed status was waiting. */
export function delayedPositionOf({ version, deliver_at }: JobView): {
  readonly deliverAt: number
  readonly offset: number
} {
  return { deliverAt: deliver_at!, offset: Number.parseInt(version.slice('delayed-'.length), 10) }
}

function isFromSource(id: JobId): boolean {
  return id.kind === 'key' && id.ticket !== undefined && scheduledKeyOfTicket(id.ticket) === undefined
}

function ownIdOf(id: KeyedJobId, job: UnstoredJob): KeyedJobId {
  if (job.kind === 'unknown') return { ...id, ticket: job.loggedAs ?? id.ticket }
  return { ...id, key: job.label ?? id.key, ticket: job.ticket }
}
