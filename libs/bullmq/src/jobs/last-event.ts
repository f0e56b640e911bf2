import { setTimeout as delay } from 'node:timers/promises'
import type { JobStatus } from '@sluice/client'
import { ignoring } from '../errors.js'
import { type QueueEvent, rejectionOf } from '../queue/event-writer.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isFinished, isGone } from '../rules/states.js'
import { failedReasonOf, resultOf } from './job-json.js'

/** How long to wait for the worker's own event before the broker's status replaces it. */
const GRACE_MS = 1000

/** Waits until the broker reports a job's end, and returns the matching event. */
export async function lastEventOf(
  queue: SharedQueue,
  jobId: string,
  known: JobStatus,
  signal: AbortSignal,
): Promise<QueueEvent> {
  const job = queue.job(known.id)
  let status = known
  while (!isFinished(status) && !isGone(status)) {
    await delay(GRACE_MS, undefined, { signal })
    await job
      .result({ signal })
      .catch(ignoring('JOB_FAILED', 'JOB_CANCELLED', 'JOB_UNKNOWN', 'JOB_TIMEOUT', 'INVALID_RESULT'))
    status = await job.status()
  }
  await delay(GRACE_MS, undefined, { signal })
  await queue.refresh()
  if (status.state === 'completed') {
    const { json, error } = resultOf(queue.notes, jobId, status)
    return json === undefined
      ? rejectionOf(jobId, error)
      : { event: 'completed', jobId, returnvalue: json, prev: 'active' }
  }
  if (status.state === 'failed')
    return { event: 'failed', jobId, failedReason: failedReasonOf(queue.notes, status), prev: 'active' }
  return rejectionOf(jobId, `Job ${jobId} was removed.`)
}
