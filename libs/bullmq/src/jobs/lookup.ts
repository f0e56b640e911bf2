import { createHash } from 'node:crypto'
import type { JobData, JobStatus } from '@sluice/client'
import type { JobState } from 'bullmq'
import { ignoring, missingJob } from '../errors.js'
import type { Notes } from '../queue/notes.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { firstOf } from '../range.js'
import { type FinalState, type Keep, KEEP_OPTIONS, keepOf, keepsNothing } from '../keep.js'
import { envelopeOf } from './envelope.js'

export type FoundJob = JobStatus & { readonly data: JobData }

const POSITION = /^(.+)\.[1-9]\d{0,8}:\d{1,15}:\d{1,16}$/
const TICKET = /^ticket:(?:[\da-f-]{36}|\d{1,15}\.\d{1,15}):.{0,200}$/s
const TICK = /^repeat:(.+):(\d{1,15})$/s

/** Returns a valid dedup key or schedule id for any string. */
export function keyOf(id: string): string {
  return Buffer.byteLength(id) <= 200 && id.isWellFormed()
    ? id
    : createHash('sha256').update(id).digest('hex')
}

/** A custom id never has exactly one colon, so it cannot collide with this key. */
export function deduplicationKeyOf(id: string): string {
  return keyOf(`deduplication:${id.replaceAll('%', '%25').replaceAll(':', '%3A')}`)
}

export function isFinished({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'completed' || state === 'failed'
}

export function isGone({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'unknown' || state === 'cancelled'
}

/** A log cannot delete one completed job, so a removed one is hidden until retention deletes it. */
export function isHidden(notes: Notes, job: JobStatus): boolean {
  if (job.state !== 'completed') return false
  if (isCleaned(notes, job) || notes.get('removed', job.receiptId) === true) return true
  return keepsNothing(ruleOf(notes, job, 'completed'))
}

/** Returns the job's own `removeOnComplete` or `removeOnFail`, or else the workers'. */
export function ruleOf(notes: Notes, job: JobStatus, state: FinalState): Keep {
  return keepOf(envelopeOf(job.data?.headers).opts[KEEP_OPTIONS[state]] ?? notes.get('keep', state))
}

/** On Redis, such a job is active until its lock expires. */
export function isInterrupted(notes: Notes, job: JobStatus): boolean {
  return stateOf(job) === 'delayed' && notes.get('history', job.receiptId)?.endedInStall === true
}

export function isCleaned(notes: Notes, job: JobStatus): boolean {
  return timeOf(job) < (notes.get('time', 'cleanedBefore') ?? 0)
}

/** Returns the time from which a job's age counts. */
export function timeOf(job: JobStatus): number {
  return job.finishedAt ?? envelopeOf(job.data?.headers).timestamp ?? job.publishedAt ?? 0
}

export function stateOf({ state, priority = 0, retryAt = 0 }: JobStatus): JobState | 'unknown' {
  if (state === 'retrying' && retryAt > Date.now()) return 'delayed'
  if (state === 'waiting' || state === 'retrying') return priority === 0 ? 'waiting' : 'prioritized'

  if (state === 'cancelling') return 'active'
  return state === 'cancelled' ? 'unknown' : state
}

/** Finds a job by BullMQ's id, even a hidden one, and refreshes the notes. */
export async function findStatus(queue: SharedQueue, id: string): Promise<JobStatus | undefined> {
  await queue.ready()
  const isReceipt = POSITION.exec(id)?.[1] === queue.topic || TICKET.test(id)
  let found: JobStatus | undefined
  for (const candidate of [isReceipt ? id : undefined, `key:${keyOf(id)}`, queue.listed.get(id)]) {
    if (candidate === undefined || candidate === 'key:' || found !== undefined) continue
    const status = await queue.job(candidate).status()
    if (status.state !== 'unknown') found = status
  }
  if (!isReceipt && id !== '') found ??= await search(queue, id)
  await queue.notes.refresh()
  return found === undefined || isGone(found) ? undefined : found
}

export async function findJob(queue: SharedQueue, id: string): Promise<FoundJob | undefined> {
  // Programs in JavaScript also pass numbers.
  const status = await findStatus(queue, (id as string | number).toString())
  const data = status && (await queue.job(status.id).data().catch(ignoring('JOB_DATA_NOT_FOUND')))
  if (status === undefined || data === undefined) return undefined
  const job = { ...status, data }
  return isHidden(queue.notes, job) ? undefined : job
}

export async function requireJob(queue: SharedQueue, id: string, command: string): Promise<FoundJob> {
  const job = await findJob(queue, id)
  if (job === undefined) throw missingJob(id, command)
  return job
}

export function parseTickId(id: string): { readonly schedulerId: string; readonly time: number } | undefined {
  const match = TICK.exec(id)
  return match === null ? undefined : { schedulerId: match[1]!, time: Number(match[2]) }
}

export function tickHeaders(schedulerId: string, time: number): Record<string, string> {
  return { 'schedule-id': schedulerId, 'scheduled-at': new Date(time).toISOString() }
}

/** A tick has no dedup key of its own, and a failed job can outlive its key. */
async function search({ native }: SharedQueue, id: string): Promise<JobStatus | undefined> {
  const tick = parseTickId(id)
  const selection = tick
    ? { filter: { headers: tickHeaders(tick.schedulerId, tick.time) } }
    : { state: 'failed' as const, dedupKey: keyOf(id) }
  return (await firstOf(native.jobs({ ...selection, order: 'newest', limit: 1 })))[0]
}
