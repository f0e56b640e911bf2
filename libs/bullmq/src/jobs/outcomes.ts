import { setTimeout as delay } from 'node:timers/promises'
import type { JobStatus } from '@sluice/client'
import { codeOf, missingJob } from '../errors.js'
import { type QueueEvent, rejectionOf } from '../queue/event-writer.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import type { BriefStatus } from '../queue/statuses.js'
import type { Run, Wait } from '../queue/waits.js'
import { isReceiptId, keyOf, parseTickId } from '../rules/ids.js'
import { isGone } from '../rules/states.js'
import { Wakeup } from '../wakeup.js'
import { finalEventOf, lastEventOf, removedEventOf } from './last-event.js'
import { findStatus } from './lookup.js'
import { findNextTick } from './schedulers.js'

/** The result of BullMQ's `isFinished()`: one of its `CODES`, with the job's result or error. */
export type Outcome = [code: number, value: string]

const CODES = { missing: -1, unfinished: 0, completed: 1, failed: 2 }
/** How long a job that was just added is awaited without a request, which would compete with the job's own. */
const EARLY_MS = 250
const GROUP_CHECK_MS = 2000

/**
 * Returns the outcome for `waitUntilFinished()`. While this process has a `QueueEvents`, it waits for the job's end. It never
 * rejects, because BullMQ would not handle that.
 * @param key the job's name in BullMQ's error messages
 */
export async function awaitOutcome(queue: SharedQueue, id: string, key: string): Promise<Outcome> {
  const meant = { receiptId: queue.locks.get(id)?.message.receiptId ?? queue.waits.seen.receiptIdOf(id) }
  for (;;)
    try {
      return await queue.verifier.recovering(() => waitOnce(queue, id, key, meant))
    } catch (error) {
      if (codeOf(error) !== 'GROUP_NOT_FOUND')
        return [CODES.missing, `Cannot wait for job ${id}: ${(error as Error).message}`]
      // No job has run before the first worker has created the group.
      await delay(GROUP_CHECK_MS, undefined, { ref: false })
      if (queue.readers.size === 0) return outcomeOf(undefined)
    }
}

/**
 * Returns a job's outcome, and with a `wait` watches an unfinished job until it has one. It also finds the result of a
 * removed job, because `removeOnComplete` must not fail a wait that starts after the completion.
 * @param receiptId the job that the caller means. If it has been removed without a result, the job with its id counts.
 */
export async function readOutcome(
  queue: SharedQueue,
  id: string,
  key: string,
  wait?: Wait,
  receiptId?: string,
): Promise<Outcome> {
  if (parseTickId(id) !== undefined && (await findNextTick(queue, id)) !== undefined)
    return outcomeOf(undefined)
  const own = receiptId === undefined ? undefined : await lookUp(queue, receiptId)
  const { status, removed } = own?.status || own?.removed?.was_completed ? own : await lookUp(queue, id)
  if (status === undefined) {
    const event = removed && (await removedEventOf(queue, id, removed, receiptId))
    return event === undefined ? [CODES.missing, missingJob(key, 'isFinished').message] : outcomeOf(event)
  }
  const final = finalEventOf(queue, id, status)
  if (final !== undefined || wait === undefined) return outcomeOf(final)
  wait.outcome = queue.waits.found(id, wait, runOf(queue, wait, status)) ?? watch(queue, id, wait, status)
  return outcomeOf(await wait.outcome)
}

/** Returns the status of the job with this id, or else what the broker still knows of the removed job. */
async function lookUp(
  queue: SharedQueue,
  id: string,
): Promise<{ readonly status?: JobStatus; readonly removed?: BriefStatus }> {
  const status = await findStatus(queue, id)
  if (status !== undefined) return { status }
  if (id === '') return {}
  const removed = await queue.statuses.read(isReceiptId(id, queue.topic) ? id : `key:${keyOf(id)}`)
  // A new job can have taken the id since the first read.
  return isGone(removed) ? { removed } : lookUp(queue, id)
}

/** Returns the job that has taken the id of a removed one, even if its ack has already discarded it. */
async function replacementOf(queue: SharedQueue, id: string, job: JobStatus): Promise<JobStatus | undefined> {
  const { status, removed } = await lookUp(queue, id)
  if (removed?.was_completed !== true) return status
  const receiptId = removed.receipt_id ?? removed.job_id
  return receiptId === job.receiptId ? undefined : { ...job, id: removed.job_id, receiptId }
}

/** Returns the run of the job that a wait has found. A retry does not move a wait that already has its run. */
function runOf({ notes }: SharedQueue, { run }: Wait, { receiptId }: JobStatus): Run {
  if (run?.receiptId === receiptId) return run
  return { receiptId, retries: notes.get('history', receiptId)?.retries ?? 0 }
}

/** Returns a wait's last event. If no worker publishes it, it is built from the job's status, and given to the listeners too. */
function watch(
  queue: SharedQueue,
  id: string,
  wait: Wait,
  status: JobStatus,
): Promise<QueueEvent | undefined> {
  const follow = async (job: JobStatus): Promise<QueueEvent | undefined> => {
    const event = await lastEventOf(queue, id, job, wait.signal)
    // As on Redis, a wait passes from a removed job to the job that has taken its id.
    const next = event === undefined ? await replacementOf(queue, id, job) : undefined
    if (wait.signal.aborted) return wait.event
    if (next !== undefined) {
      queue.waits.move(id, wait, runOf(queue, wait, next))
      return follow(next)
    }
    const last = { ...(event ?? rejectionOf(id, `Job ${id} was removed.`)), ...wait.run }
    for (const reader of queue.readers) reader.report(last)
    return wait.event
  }
  return Promise.race([wait.event, follow(status)])
}

/** @param meant the job that the wait is for. It is updated, so that a wait that is repeated after an error keeps its job. */
async function waitOnce(
  queue: SharedQueue,
  id: string,
  key: string,
  meant: { receiptId: string | undefined },
): Promise<Outcome> {
  if (queue.readers.size === 0) return readOutcome(queue, id, key)
  const wait = queue.waits.begin(id)
  try {
    if (wait.run === undefined) return await readOutcome(queue, id, key, wait, meant.receiptId)
    await new Wakeup().wait(EARLY_MS, wait.event)
    const arrival = wait.event.then(outcomeOf)
    if (wait.signal.aborted) return await arrival
    return await Promise.race([arrival, readOutcome(queue, id, key, wait, wait.run.receiptId)])
  } finally {
    meant.receiptId = wait.run?.receiptId ?? meant.receiptId
    queue.waits.end(id, wait)
  }
}

/**
 * Converts a job's last event to its outcome. A completed job whose result is unavailable counts as failed, because BullMQ
 * rejects a wait only for a failed or missing job.
 */
function outcomeOf(last: QueueEvent | undefined): Outcome {
  if (last === undefined) return [CODES.unfinished, '']
  const { event, returnvalue, failedReason = '' } = last
  return event === 'completed' ? [CODES.completed, String(returnvalue)] : [CODES.failed, String(failedReason)]
}
