import {
  formatJobId,
  type JobGroup,
  type JobId,
  type JobIdRequest,
  type JobReport,
  type JobView,
} from '@sluice/contracts'
import type { PartitionInfo } from '@sluice/metadata'
import type { UnstoredJob } from './job-directory.js'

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
    retryAt,
    worker,
    version,
  } = report
  const position: JobId = { kind: 'stored', partition: partition.number, offset, timestamp: timestamp ?? 0 }
  return {
    job_id: formatJobId(timestamp === undefined ? (id ?? position) : position, topic),
    topic,
    group,
    state,
    attempts,
    ...(key !== undefined && { key }),
    ...(progress !== undefined && { progress: JSON.parse(progress) as unknown }),
    ...(result !== undefined && result !== '' && { result: JSON.parse(result) as unknown }),
    ...(resultError !== undefined && { result_error: resultError }),
    ...(error !== undefined && { error }),
    ...(retryAt !== undefined && { retry_at: retryAt }),
    ...(worker !== undefined && { worker }),
    version,
  }
}

export function unstoredJobView({ topic, group, id }: JobIdRequest, job: UnstoredJob): JobView {
  const own = id.kind === 'key' && job.kind !== 'unknown' ? { ...id, ticket: job.ticket } : id
  const view = { job_id: formatJobId(own, topic), topic, group, state: job.kind, attempts: 0 }
  if (job.kind !== 'delayed') return { ...view, version: job.kind }
  return { ...view, deliver_at: job.deliverAt, version: `delayed-${job.ticket}` }
}
