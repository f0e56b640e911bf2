import type { JobData, JobStatus } from '@sluice/client'
import { ignoring, missingJob } from '../errors.js'
import { firstOf } from '../first-of.js'
import type { Notes } from '../queue/notes.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isReceiptId, keyOf, parseTickId, tickHeaders } from '../rules/ids.js'
import { isGone, stateOf } from '../rules/states.js'
import { findByLostKey } from '../stored/lost-keys.js'

export type FoundJob = JobStatus & { readonly data: JobData }

/**
 * Returns whether a worker that was closed by force has released the job, with a delay until its lock would have
 * expired. On Redis, such a job is still active.
 */
export function isInterrupted(notes: Notes, job: JobStatus): boolean {
  return stateOf(notes, job) === 'delayed' && notes.get('history', job.receiptId)?.endedInStall === true
}

/** Finds a job by BullMQ's id, even if it is hidden, and refreshes the notes. */
export async function findStatus(
  queue: SharedQueue,
  id: string,
  isRemoval = false,
): Promise<JobStatus | undefined> {
  await queue.ready()
  const isReceipt = isReceiptId(id, queue.topic)
  let found: JobStatus | undefined
  let own: JobStatus | undefined
  for (const candidate of [isReceipt ? id : undefined, `key:${keyOf(id)}`, queue.listed.get(id)]) {
    if (candidate === undefined || candidate === 'key:' || found !== undefined) continue
    const status = await queue.job(candidate).status()
    if (candidate === id) own = status
    if (status.state !== 'unknown') found = status
  }
  const position =
    own && found === undefined ? await queue.evicted.find(own.id, own.state, isRemoval) : undefined
  if (position !== undefined) found = await queue.job(position).status()
  if (!isReceipt && id !== '') found ??= await (findTick(queue, id) ?? findByLostKey(queue, id, isRemoval))
  await queue.notes.refresh()
  return found === undefined || isGone(found) ? undefined : found
}

/**
 * Finds a job by BullMQ's id, unless the job is hidden. It has its data unless retention has deleted its message. With
 * `isRemoval`, it scans more jobs for a lost key or an evicted ticket, so that the removal does not miss its job.
 */
export async function findVisible(
  queue: SharedQueue,
  id: string,
  isRemoval = false,
): Promise<JobStatus | undefined> {
  // JavaScript programs also pass a number, or no id at all.
  const given: unknown = id
  const status = await findStatus(queue, String(given), isRemoval)
  const data = status && (await queue.job(status.id).data().catch(ignoring('JOB_DATA_NOT_FOUND')))
  const job = status && { ...status, ...(data && { data }) }
  return job && queue.store.isHidden(job) ? undefined : job
}

/** Like `findVisible`, but finds only a job that has its data. */
export async function findJob(queue: SharedQueue, id: string): Promise<FoundJob | undefined> {
  const job = await findVisible(queue, id)
  return job?.data && { ...job, data: job.data }
}

export async function requireJob(queue: SharedQueue, id: string, command: string): Promise<FoundJob> {
  const job = await findJob(queue, id)
  if (job === undefined) throw missingJob(id, command)
  return job
}

/** Scans for a scheduler's tick, which has no dedup key. Returns undefined at once for another kind of id. */
function findTick({ native }: SharedQueue, id: string): Promise<JobStatus | undefined> | undefined {
  const tick = parseTickId(id)
  const filter = tick && { headers: tickHeaders(tick.schedulerId, tick.time) }
  return filter && firstOf(native.jobs({ filter, order: 'newest', limit: 1 })).then(([job]) => job)
}
