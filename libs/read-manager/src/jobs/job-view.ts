import {
  formatJobId,
  type JobGroup,
  type JobId,
  type JobIdRequest,
  type JobReport,
  type JobView,
  type KeyedJobId,
  REPORTED_JOB_FIELDS,
} from '@sluice/contracts'
import { scheduledKeyOfTicket } from '@sluice/domain'
import { hasFragileNumbers, RawJson } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { UnstoredJob } from './job-directory.js'

export interface JobViewPage {
  readonly jobs: readonly JobView[]
  readonly next?: string
}

/** The reported fields in the order of a response, which differs from the schema's only in that `expires_at` follows `retry_at`. */
const FIELDS = REPORTED_JOB_FIELDS.toSorted((a, b) => rankOf(a.field) - rankOf(b.field))

function rankOf(name: string): number {
  return REPORTED_JOB_FIELDS.findIndex(({ field }) => field === (name === 'expires_at' ? 'retry_at' : name))
}

/**
 * Converts a leader's report into the status that the API returns. A job whose message is gone has no timestamp, so it
 * keeps the `id` of the request.
 */
export function storedJobView(
  { topic, group, id }: JobGroup & { readonly id?: JobId },
  partition: PartitionInfo,
  report: JobReport,
): JobView {
  const { offset, timestamp } = report
  const position: JobId = { kind: 'stored', partition: partition.number, offset, timestamp: timestamp ?? 0 }
  // The request's ticket serves as the receipt id if the report has none, because the message is gone, or was stored
  // without one.
  const ticketId = id?.kind === 'key' && id.ticket !== undefined ? formatJobId(id, topic) : undefined
  const jobId = formatJobId(timestamp === undefined ? (id ?? position) : position, topic)
  const view: Record<string, unknown> = idFieldsOf(jobId, report.receiptId ?? ticketId)
  view['topic'] = topic
  view['group'] = group
  view['state'] = report.state
  view['attempts'] = report.attempts
  addReportedFields(view, withClusterTimes(report))
  view['version'] = report.version
  return view as JobView
}

/** Like `storedJobView`, for a client that waits for the job. It includes the result of a job that its ack has just discarded. */
export function awaitedJobView(...[request, partition, report]: Parameters<typeof storedJobView>): JobView {
  if (report.completion === undefined) return storedJobView(request, partition, report)
  const completed = { ...report, ...report.completion, clusterTimes: undefined }
  return { ...storedJobView(request, partition, completed), was_completed: true }
}

function addReportedFields(view: Record<string, unknown>, report: JobReport): void {
  for (const { key, field, type } of FIELDS) {
    const value = report[key]
    if (value === undefined) continue
    if (type !== 'json') view[field] = value
    else if (typeof value === 'string' && value !== '') {
      view[field] = new RawJson(value)
      if (hasFragileNumbers(value)) view[`${field}_text`] = value
    }
  }
}

function withClusterTimes(report: JobReport): JobReport {
  if (report.clusterTimes === undefined) return report
  const { retryAt, startedAt, finishedAt } = report.clusterTimes
  return { ...report, retryAt, startedAt, finishedAt }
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

/** Returns a delayed job's position in the schedule log, as the job's status reports it. */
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
