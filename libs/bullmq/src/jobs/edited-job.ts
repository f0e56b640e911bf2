import { type Lock, lockOf } from '../queue/lock.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isGone } from '../rules/states.js'
import { findJob } from './lookup.js'

/** The job whose data, progress or log an edit changes, with its lock if it runs in this process. */
export interface EditedJob {
  readonly receiptId: string
  readonly lock: Lock | undefined
}

/**
 * Applies an edit to the job that has this id. Concurrent edits of one id apply in call order, so that the last one wins.
 * A job that runs in this process needs no lookup, so an outage cannot fail its progress.
 * @param edit receives `undefined` if no job has the id
 */
export function editJob<Result>(
  queue: SharedQueue,
  id: string,
  edit: (job: EditedJob | undefined) => Promise<Result>,
): Promise<Result> {
  const { editLookups, locks } = queue
  const lock = locks.get(id)
  const running = lock?.isReplaced === true ? undefined : lock?.message
  const earlier = editLookups.get(id)
  if (running !== undefined && earlier === undefined) return edit({ receiptId: running.receiptId, lock })
  const finding: Promise<{ readonly receiptId: string } | undefined> =
    running === undefined ? findJob(queue, id) : Promise.resolve(running)
  const turn = Promise.allSettled([earlier, finding]).then(() => finding)
  const forget = (): void => {
    if (editLookups.get(id) === turn) editLookups.delete(id)
  }
  editLookups.set(id, turn)
  turn.then(forget, forget)
  return turn.then((job) => edit(job && { receiptId: job.receiptId, lock: lockOf(locks, id, job.receiptId) }))
}

/**
 * Notes which job the broker has reported for a custom id. If an obliterated job still runs here under that id, edits then
 * go to the reported one. It never rejects, because the caller's request has succeeded.
 */
export async function noteHolder(queue: SharedQueue, id: string, receiptId: string): Promise<void> {
  const lock = queue.locks.get(id)
  if (lock === undefined || lock.isReplaced === true || lock.message.receiptId === receiptId) return
  // The running job can also be the newer one, and a duplicate's receipt id can differ from its original's.
  const status = await queue.statuses.read(lock.message.jobId).catch(() => undefined)
  if (status !== undefined && (isGone(status) || status.state === 'cancelling')) lock.isReplaced = true
}
