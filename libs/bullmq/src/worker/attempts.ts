import { setTimeout as delay } from 'node:timers/promises'
import { UnrecoverableError } from '@sluice/client'
import { codeOf, isTooLarge, lockMismatch, missingJob, missingLock, notInState } from '../errors.js'
import { findJob } from '../jobs/lookup.js'
import { idsOf, type Lock, unlock } from '../queue/lock.js'
import type { History } from '../queue/note-table.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { DAY_MS } from '../queue/side-topic.js'
import { type BriefStatus, isTransient } from '../queue/statuses.js'
import { fitsJob, shortened } from '../rules/job-values.js'
import { isGone, stateOf } from '../rules/states.js'

/** How an attempt ends without completing its job. `retry` and `fail` use up an attempt. */
export interface Ending {
  readonly kind: 'retry' | 'fail' | 'postpone' | 'stall'
  /** BullMQ's name for the operation, for its errors. */
  readonly command: string
  readonly delayMs?: number
  readonly failure?: Pick<History, 'failedReason' | 'stacktrace'> | undefined
}

/** What a history note keeps of a failure that is too large for a message. */
const SHORTENED = { characters: 4000, traceCount: 10 }
const SMALL_PROGRESS_CHARACTERS = 40
const CONFIRMATION_MS = 60_000
/** The token with which BullMQ skips the check of a lock. */
const ANY_TOKEN = '0'

/**
 * Checks the token, and removes the job's lock from `queue.locks` and returns it, so that only one caller can end the
 * attempt.
 */
export async function claimLock(
  queue: SharedQueue,
  id: string,
  token: string | undefined,
  command: string,
): Promise<Lock> {
  const lock = queue.locks.get(id)
  const skipsCheck = (token ?? ANY_TOKEN) === ANY_TOKEN
  if (lock === undefined) {
    const job = await findJob(queue, id)
    if (job === undefined) throw missingJob(id, command)
    throw skipsCheck && stateOf(queue.notes, job) !== 'active'
      ? notInState(id, 'active', command)
      : missingLock(id, command)
  }
  if (!skipsCheck && token !== lock.token) throw lockMismatch(id, command)
  unlock(queue.locks, lock)
  return lock
}

/**
 * Acknowledges a job with its result, and resolves when the completion is durable. A result that the broker does not accept
 * is a note. If that cannot be stored either, the job still completes, and the broker's `resultError` tells its readers why.
 */
export async function complete(
  queue: SharedQueue,
  lock: Lock,
  value: unknown,
  discard: boolean,
): Promise<void> {
  const { message, job } = lock
  let returnvalue: string
  let result: unknown
  let needsNote: boolean
  let acked: Promise<boolean>
  try {
    // A function, a symbol and `undefined` have no JSON.
    const json = JSON.stringify(value) as string | undefined
    returnvalue = json ?? 'null'
    result = JSON.parse(returnvalue)
    needsNote = !fitsJob('result', returnvalue, result)
    if (needsNote) await noteResult(queue, lock, returnvalue)
    // An `undefined` result is omitted, unless an earlier attempt whose ack was lost has left a result in the notes.
    // The ack then stores `null`, because readers would otherwise use that note.
    const isOmitted = value === undefined && queue.notes.get('result', message.receiptId) === undefined
    acked = message.ackAndWait({ result: isOmitted ? undefined : result, discard })
  } catch (error) {
    // The lock is restored, because BullMQ needs it to fail the attempt.
    queue.locks.set(job.id, lock)
    throw error
  }
  lock.end()
  if (!(await acked)) {
    const status = await ownCompletion(queue, lock, returnvalue, discard)
    // The cluster or a proxy can have stricter limits than `fitsJob()` assumes.
    if (status.result_error !== undefined && !needsNote) await noteResult(queue, lock, returnvalue)
  }
  queue.events.add('completed', { ...idsOf(lock), returnvalue, prev: 'active' })
}

/**
 * Stores a result as a note. If that fails, it deletes the result note of any earlier attempt. It never rejects,
 * because BullMQ would then fail the attempt of a job that has succeeded.
 */
async function noteResult({ notes }: SharedQueue, { message }: Lock, json: string): Promise<void> {
  await notes
    .set('result', message.receiptId, json)
    .catch(() => notes.delete('result', message.receiptId))
    .catch(() => undefined)
}

/**
 * Returns the job's status, and throws unless this attempt has completed the job. An ack whose response was late or lost may
 * still have succeeded, and so has one whose result was rejected.
 */
async function ownCompletion(
  queue: SharedQueue,
  lock: Lock,
  resultJson: string,
  discards: boolean,
): Promise<BriefStatus> {
  const { message, job } = lock
  const status = await statusAfter(queue, lock)
  const isCompleted = status.state === 'completed' || status.was_completed === true
  // A restarted broker has forgotten which acks have discarded their jobs. Within the lease, no other attempt can have
  // finished the job, and a removal would have left it `cancelled`.
  const isLeased = performance.now() < lock.leasedUntil
  if (discards && isLeased && status.state === 'unknown' && !isCompleted) return status
  if (isGone(status) && !isCompleted) throw missingJob(job.id, 'moveToFinished')
  // A completed job does not name its worker, so the attempt's number, start and result identify the completion.
  const isOwn =
    status.attempts === message.deliveryCount &&
    !startsAfterLease(status, lock) &&
    (status.result_error !== undefined || JSON.stringify(status.result ?? null) === resultJson)
  if (!isCompleted || !isOwn) throw missingLock(job.id, 'moveToFinished')
  return status
}

/** Stores the attempt's notes, nacks or releases the message, and resolves when the broker has ended the attempt. */
export async function endAttempt(queue: SharedQueue, lock: Lock, ending: Ending): Promise<void> {
  const { message, job } = lock
  const { kind, command } = ending
  try {
    const before = await statusWhileLocked(queue, lock, kind === 'stall' ? 0 : lock.expiresAt)
    if (isGone(before) || before.state === 'cancelling') throw missingJob(job.id, command)
    if (!isRunning(before, lock)) throw missingLock(job.id, command)
    // BullMQ allows more attempts than the broker, so a retry after the broker's last attempt is a release.
    const isNack = kind === 'fail' || (kind === 'retry' && !message.isLastAttempt)
    const delayMs = Math.min(Math.max(Math.ceil(ending.delayMs ?? 0), 0), DAY_MS)
    try {
      await record(queue, lock, ending, isNack)
    } finally {
      if (isNack) message.nack({ error: errorOf(ending), delayMs })
      // A release without a delay would keep `previousLeaseExpired`, so the next attempt would count that stall again.
      else message.release({ delayMs: Math.max(delayMs, Number(message.previousLeaseExpired)) })
    }
    const after = await statusAfter(queue, lock, before)
    if (kind === 'fail' && after.state !== 'failed' && !isGone(after)) throw missingLock(job.id, command)
  } finally {
    lock.end()
  }
}

/**
 * Reads a job's status, and outlasts an outage until `endsAt`, in monotonic milliseconds. Giving up releases the job, which
 * then runs again whatever its attempt's outcome was.
 */
async function statusWhileLocked(
  queue: SharedQueue,
  { message }: Lock,
  endsAt: number,
): Promise<BriefStatus> {
  for (;;)
    try {
      return await queue.statuses.read(message.jobId)
    } catch (error) {
      if (!isTransient(error) || message.signal.aborted || performance.now() > endsAt) throw error
    }
}

/** Stores what the next attempt and readers need to know about this attempt. */
async function record(
  { notes }: SharedQueue,
  { message, job }: Lock,
  ending: Ending,
  isNack: boolean,
): Promise<void> {
  const { receiptId } = message
  const { kind, delayMs = 0, failure } = ending
  if (delayMs > DAY_MS) await notes.set('dueAt', receiptId, Date.now() + Math.ceil(delayMs))
  // While the notes use over half of their limit, a nack does not create a job's first history note, because the broker
  // counts that attempt too. It keeps only a small progress.
  const isSparing = isNack && notes.isCrowded && notes.get('history', receiptId) === undefined
  const keepsProgress = !isSparing || JSON.stringify(job.progress).length <= SMALL_PROGRESS_CHARACTERS
  if (job.progress !== 0 && keepsProgress) await wasStored(notes.set('progress', receiptId, job.progress))
  if (isSparing) return
  const counts = {
    made: job.attemptsMade + Number(kind === 'retry' || kind === 'fail'),
    started: job.attemptsStarted,
    stalls: job.stalledCounter + Number(kind === 'stall'),
    endedInStall: kind === 'stall',
    processedOn: job.processedOn,
    retries: notes.get('history', receiptId)?.retries,
    delayMs,
  }
  // The message of a thrown value can have any type.
  const reason: unknown = failure?.failedReason ?? job.failedReason
  const failedReason = String(reason)
  const stacktrace = failure?.stacktrace ?? job.stacktrace ?? '[]'
  const store = (texts: Ending['failure']): Promise<void> =>
    notes.set('history', receiptId, { ...counts, ...texts })
  // The counts decide about retries, so they are stored even if the texts do not fit.
  if (await wasStored(store({ failedReason, stacktrace }))) return
  if (!(await wasStored(store(shortFailureOf(failedReason, stacktrace))))) await store(undefined)
}

/** Returns false if a note was rejected because it is too large, or because the notes are full. */
async function wasStored(storing: Promise<void>): Promise<boolean> {
  try {
    await storing
    return true
  } catch (error) {
    if (isTooLarge(error) || codeOf(error) === 'OVERLOADED') return false
    throw error
  }
}

function shortFailureOf(failedReason: string, stacktrace: string): Ending['failure'] {
  const { characters, traceCount } = SHORTENED
  const traces = (JSON.parse(stacktrace) as unknown[]).slice(-traceCount)
  return {
    failedReason: shortened(failedReason, characters),
    stacktrace: JSON.stringify(traces.map((trace) => shortened(String(trace), characters))),
  }
}

function errorOf({ kind, failure }: Ending): Error {
  const error = new (kind === 'fail' ? UnrecoverableError : Error)(failure?.failedReason)
  error.stack = (JSON.parse(failure?.stacktrace ?? '[]') as string[]).at(-1) ?? error.message
  return error
}

function isRunning(status: BriefStatus, lock: Lock): boolean {
  const { state, worker, attempts, stalls = 0 } = status
  return (
    (state === 'active' || state === 'cancelling') &&
    worker === lock.workerName &&
    attempts === lock.message.deliveryCount &&
    !(stalls > 0 && startsAfterLease(status, lock))
  )
}

/**
 * Returns whether the status shows an attempt that began after this lock's lease could have expired. A redelivery after a
 * stall has the same attempt number, and can go to the same worker.
 */
function startsAfterLease(
  { started_at: startedAt = -Infinity }: BriefStatus,
  { leasedUntil, mayHaveExpired, tickDueAt }: Lock,
): boolean {
  const overdueMs = performance.now() - leasedUntil
  // This compares the clocks of two machines, so it applies only if something else suggests an expiry.
  return (
    (mayHaveExpired === true || performance.now() > tickDueAt) &&
    overdueMs > 0 &&
    startedAt > Date.now() - overdueMs
  )
}

/**
 * Polls until the attempt is no longer running, and returns the job's status. The client library sends nacks and releases in
 * the background, so only the status confirms them.
 */
async function statusAfter(queue: SharedQueue, lock: Lock, before?: BriefStatus): Promise<BriefStatus> {
  const startedAt = performance.now()
  for (;;) {
    const status = await queue.statuses.read(lock.message.jobId)
    if (!isRunning(status, lock) || (before !== undefined && status.started_at !== before.started_at))
      return status
    const elapsedMs = performance.now() - startedAt
    if (elapsedMs > CONFIRMATION_MS)
      throw new Error(
        `Sluice has not confirmed the end of an attempt of job ${lock.job.id}, which may run again.`,
      )
    if (elapsedMs > 20) await delay(Math.min(elapsedMs / 4, 250))
  }
}
