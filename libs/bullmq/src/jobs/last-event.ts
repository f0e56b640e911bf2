import { setTimeout as delay } from 'node:timers/promises'
import { JobError, type JobStatus } from '@sluice/client'
import { type QueueEvent, rejectionOf } from '../queue/event-writer.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import type { BriefStatus } from '../queue/statuses.js'
import { completionAmong } from '../rules/outcome-events.js'
import { failedReasonOf, resultOf } from './job-json.js'

/**
 * How long to wait for the worker to publish a finished job's event, so that the listeners of a `QueueEvents` run before
 * the wait ends.
 */
const GRACE_MS = 1000
/** How long to wait for the event of a job that may have completed, although a restarted broker no longer knows that. */
const FORGOTTEN_MS = 10_000
/** How long a worker's event can linger in its batch. */
const LINGER_MS = 250

/** Waits until the broker reports a job's end, and returns the matching event. A job that was removed without a result has none. */
export async function lastEventOf(
  queue: SharedQueue,
  jobId: string,
  known: JobStatus,
  signal: AbortSignal,
): Promise<QueueEvent | undefined> {
  const status = await queue
    .job(known.id)
    .resultText({ signal })
    .then(
      (resultText): JobStatus => ({
        ...known,
        state: 'completed',
        ...(resultText !== undefined && { resultText }),
      }),
      (error: unknown) => (error instanceof JobError && error.job) || Promise.reject(error as Error),
    )
  await delay(GRACE_MS, undefined, { signal })
  await queue.refresh()
  const final = finalEventOf(queue, jobId, status)
  if (final !== undefined) return final
  const removed = await queue.statuses.read(known.receiptId)
  const event = await removedEventOf(queue, jobId, removed, known.receiptId)
  // The worker's own event ends the wait meanwhile.
  if (event === undefined && removed.state === 'unknown') await delay(FORGOTTEN_MS, undefined, { signal })
  return event
}

/** Returns the event of a finished job. Refresh the notes first. */
export function finalEventOf(
  { notes }: SharedQueue,
  jobId: string,
  status: JobStatus,
): QueueEvent | undefined {
  if (status.state === 'failed')
    return { event: 'failed', jobId, failedReason: failedReasonOf(notes, status), prev: 'active' }
  return status.state === 'completed' ? completionOf(jobId, resultOf(notes, jobId, status)) : undefined
}

/**
 * Returns the event of a completed job that has been removed: from the broker soon after its ack, or else from the events topic.
 * @param status the job's status after its removal
 * @param ownReceiptId if it is known, the recorded events of other jobs with this id do not count
 */
export async function removedEventOf(
  queue: SharedQueue,
  jobId: string,
  status: BriefStatus,
  ownReceiptId: string | undefined,
): Promise<QueueEvent | undefined> {
  if (status.state === 'cancelled') return undefined
  if (status.was_completed === true) {
    const { job_id: id, receipt_id: receiptId = id, result, result_error: resultError } = status
    await queue.refresh()
    return completionOf(jobId, resultOf(queue.notes, jobId, { receiptId, result, resultError }))
  }
  const event =
    (await recordedEventOf(queue, jobId)) ??
    (await delay(LINGER_MS).then(() => recordedEventOf(queue, jobId)))
  const isOwn = ownReceiptId === undefined || (event?.['receiptId'] ?? ownReceiptId) === ownReceiptId
  return isOwn ? event : undefined
}

async function recordedEventOf(
  { events: { topic } }: SharedQueue,
  jobId: string,
): Promise<QueueEvent | undefined> {
  const contains = /^.{0,100}/su.exec(`"jobId":${JSON.stringify(jobId)}`)![0]
  const events: QueueEvent[] = []
  for await (const { messages } of topic.read((await topic.bounds()).start, { contains }))
    for (const { message = '[]' } of messages) events.push(...(JSON.parse(message) as QueueEvent[]))
  return completionAmong(events, jobId)
}

function completionOf(jobId: string, { json, error }: ReturnType<typeof resultOf>): QueueEvent {
  return json === undefined
    ? rejectionOf(jobId, error)
    : { event: 'completed', jobId, returnvalue: json, prev: 'active' }
}
