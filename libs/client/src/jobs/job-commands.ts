import { setTimeout as delay } from 'node:timers/promises'
import type { RequestOptions } from '../requests/cluster-requests.js'
import { isCode } from '../sluice-error.js'
import type { CancelOptions, DiscardOptions, JobRetryOptions } from './job-options.js'
import { isKeyId, isOutboxId } from './job-reference.js'
import type { JobRequests, Move } from './job-requests.js'
import { type JobFields, statusOf, unknownJobError } from './job-status.js'

/*
 * To cancel, retry or discard a job by its dedup key, the key is first resolved to the job's id, and the command is
 * sent for that id. The key could otherwise pass to another job before the request is retried.
 */

const RELAY_POLL_MS = 100

/** @throws JobError JOB_UNKNOWN; SluiceError */
export async function cancelJob(
  requests: JobRequests,
  id: string,
  chosen: CancelOptions,
  options: RequestOptions,
): Promise<JobFields> {
  let job: JobFields | undefined
  if (isKeyId(id)) job = await requests.status(id, options)
  else if (isOutboxId(id)) job = await awaitRelay(requests, id, options)
  if (job === undefined || isIdentified(job)) job = await requests.cancel(job?.job_id ?? id, chosen, options)
  if (job.state === 'unknown') throw unknownJobError(statusOf(job))
  return job
}

export async function retryJob(
  requests: JobRequests,
  id: string,
  chosen: JobRetryOptions,
  options: RequestOptions,
): ReturnType<JobRequests['retry']> {
  if (!isKeyId(id)) return requests.retry(id, chosen, options)
  const job = await requests.status(id, options)
  return isIdentified(job) ? requests.retry(job.job_id, chosen, options) : { job, retried: false }
}

export async function discardJob(
  requests: JobRequests,
  id: string,
  chosen: DiscardOptions,
  options: RequestOptions,
): ReturnType<JobRequests['discard']> {
  if (!isKeyId(id)) return requests.discard(id, chosen, options)
  const job = await requests.status(id, options)
  return isIdentified(job) ? requests.discard(job.job_id, chosen, options) : { job, discarded: false }
}

/**
 * Reschedules or promotes a delayed job. Unlike the other commands, it may be sent for a dedup key,
 * because the request is not retried once it may have taken effect.
 */
export async function moveJob(
  requests: JobRequests,
  id: string,
  move: Move,
  options: RequestOptions,
): Promise<JobFields> {
  if (isOutboxId(id)) await awaitRelay(requests, id, options)
  return requests.move(id, move, options)
}

/**
 * Returns whether a status has an id that cannot pass to another job. The status of a job whose message is gone keeps
 * the id of the request, which may be a dedup key.
 */
function isIdentified({ job_id, state }: JobFields): boolean {
  return state !== 'unknown' && !isKeyId(job_id)
}

/** Polls the status of an outbox job until the relay has published it, or the request's deadline is near. */
async function awaitRelay(requests: JobRequests, id: string, options: RequestOptions): Promise<JobFields> {
  const isLast = (): boolean => performance.now() + 2 * RELAY_POLL_MS >= options.deadline
  for (;;) {
    try {
      const job = await requests.status(id, options)
      if (job.state !== 'unknown' || job.job_id !== id || isLast()) return job
    } catch (error) {
      // A missing topic is awaited too, because the relay may create it.
      if (!isCode(error, 'TOPIC_NOT_FOUND') || isLast()) throw error
    }
    await delay(RELAY_POLL_MS)
  }
}
