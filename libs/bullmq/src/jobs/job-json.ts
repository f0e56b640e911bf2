import type { JobData, JobStatus, Message } from '@sluice/client'
import type { JobJson, JobProgress } from 'bullmq'
import { STALLED_TOO_OFTEN } from '../errors.js'
import type { Notes } from '../queue/notes.js'
import { envelopeOf } from '../rules/envelope.js'
import { idOf } from '../rules/ids.js'
import { placeholderOf } from '../rules/job-values.js'

type Content = Pick<JobData, 'headers' | 'bytes'>
type Completion = Pick<JobStatus, 'receiptId' | 'result'> &
  Partial<Record<'resultText' | 'resultError', string | undefined>>
type Result =
  | { readonly json: string; readonly error?: never }
  | { readonly json?: never; readonly error: string }

/**
 * The beginnings of the broker's errors for a job that an expired lease has failed: in a group without `maxStalls`, and
 * in a group with it.
 */
const LEASE_EXPIRED = ['The lease expired before', "The job's lease expired more often"]

/** Returns BullMQ's record of a job from its message and its notes, without what only the broker's status has. */
export function baseJson(notes: Notes, receiptId: string, content: Content, publishedAt: number): JobJson {
  const { headers } = content
  const envelope = envelopeOf(headers)
  const { opts, timestamp = publishedAt } = envelope
  const history = notes.get('history', receiptId)
  return {
    id: idOf(receiptId, headers, envelope),
    name: headers['name'] ?? '',
    data: notes.get('data', receiptId) ?? dataOf(content),
    opts,
    timestamp,
    delay: 0,
    priority: opts.priority ?? 0,
    progress: notes.get('progress', receiptId) ?? 0,
    attemptsMade: history?.made ?? 0,
    attemptsStarted: history?.started ?? 0,
    stalledCounter: history?.stalls ?? 0,
    failedReason: history?.failedReason ?? '',
    stacktrace: history?.stacktrace ?? '[]',
    returnvalue: 'null',
    ...(history?.processedOn !== undefined && { processedOn: history.processedOn }),
    ...(opts.deduplication && { deduplicationId: opts.deduplication.id }),
    ...(opts.repeat && { repeatJobKey: headers['schedule-id'] ?? '' }),
  }
}

/**
 * Returns BullMQ's record of a job whose attempt begins now. The broker's delivery count covers the attempts that have
 * left no note.
 */
export function startedJson(notes: Notes, message: Message): JobJson {
  const job = baseJson(notes, message.receiptId, message, message.timestamp)
  const stalls = message.previousLeaseExpired ? 1 : 0
  job.attemptsMade = Math.max(job.attemptsMade, message.deliveryCount - 1)
  job.attemptsStarted = Math.max(job.attemptsStarted + 1, message.deliveryCount) + stalls
  job.stalledCounter += stalls
  job.processedOn = Date.now()
  if (message.headers['bullmq'] === undefined) job.opts.attempts = message.maxDeliveries
  return job
}

/** Returns BullMQ's record of a job in any state, from its status, its message and its notes. */
export function storedJson(notes: Notes, status: JobStatus, content: Content): JobJson {
  const { receiptId, state, attempts, startedAt, finishedAt, stack } = status
  const job = baseJson(notes, receiptId, content, status.publishedAt ?? 0)
  const running = state === 'active' || state === 'cancelling' ? 1 : 0
  const completed = state === 'completed' ? 1 : 0
  job.attemptsMade = Math.max(job.attemptsMade + completed, attempts - running)
  job.attemptsStarted = Math.max(job.attemptsStarted + completed + running, attempts)
  job.stalledCounter = Math.max(job.stalledCounter, status.stalls ?? 0)
  // BullMQ has no `bigint`, which `status.progress` may contain.
  const progress: unknown =
    status.progressText === undefined ? status.progress : JSON.parse(status.progressText)
  job.progress = notes.get('progress', receiptId) ?? (progress as JobProgress | undefined) ?? 0
  if (state === 'delayed' || state === 'retrying')
    job.delay =
      notes.get('history', receiptId)?.delayMs ?? notes.get('delayMs', receiptId) ?? job.opts.delay ?? 0
  if (state === 'completed') {
    const { json, error } = resultOf(notes, job.id, status)
    job.returnvalue = json ?? placeholderOf('INVALID_RESULT', error)
  }
  if (state === 'failed') job.failedReason = failedReasonOf(notes, status)
  if (stack !== undefined && notes.get('history', receiptId) === undefined)
    job.stacktrace = JSON.stringify([stack])
  if (startedAt !== undefined) job.processedOn = startedAt
  if (finishedAt !== undefined) job.finishedOn = finishedAt
  const processedBy = /^(.+)@\w+$/.exec(status.worker ?? '')?.[1]
  return processedBy === undefined ? job : { ...job, processedBy }
}

/** Returns the JSON of a completed job's result, which is in a note if the ack could not store it, or else why it is missing. */
export function resultOf(
  notes: Notes,
  jobId: string,
  { receiptId, result, resultText, resultError }: Completion,
): Result {
  const json = resultText ?? (result === undefined ? notes.get('result', receiptId) : JSON.stringify(result))
  if (json !== undefined || resultError === undefined) return { json: json ?? 'null' }
  return {
    error: `Job ${jobId} completed, but its result is not stored: ${resultError}. It was also too large for ${notes.topic.name}, or that topic had no room. Store it elsewhere, and return a reference.`,
  }
}

/** Returns a failed job's error message. The broker stores only the start of a long message, so the note's text is preferred. */
export function failedReasonOf(notes: Notes, { receiptId, error = STALLED_TOO_OFTEN }: JobStatus): string {
  if (LEASE_EXPIRED.some((start) => error.startsWith(start))) return STALLED_TOO_OFTEN
  // Version 0.9.0 also stored reasons that are not strings.
  const stored: unknown = notes.get('history', receiptId)?.failedReason ?? ''
  const whole = String(stored)
  // The broker stores the name of an error that has no message.
  if (whole === '' && error === 'UnrecoverableError') return ''
  // The broker's cut can split a surrogate pair.
  return whole.toWellFormed().startsWith(error.toWellFormed().replace(/\uFFFD…?$/u, '')) ? whole : error
}

/** Returns a job's data as JSON. BullMQ parses the data, so a native producer's value that is not JSON becomes a string. */
function dataOf({ headers, bytes }: Content): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString()
  try {
    if (headers['bullmq'] === undefined && text !== '') JSON.parse(text)
    return text
  } catch {
    return JSON.stringify(text)
  }
}
