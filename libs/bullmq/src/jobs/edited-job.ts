import { type Lock, lockOf } from '../queue/lock.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { findJob, findStatus } from './lookup.js'

/** The job whose data, progress or log an edit changes, with its lock if it runs in this process. */
export interface EditedJob {
  readonly receiptId: string
  readonly lock: Lock | undefined
}

/**
 * Applies an edit to the job that has this id. A job that runs in this process is edited at once, so that the edit
 * precedes the job's end, and a processor needs no broker for its progress. A `Queue` then checks that the job still has its
 * id, and otherwise repeats the edit for its replacement.
 * @param edit receives `undefined` if no job has the id
 */
export async function editJob<Result>(
  queue: SharedQueue,
  { id, isWorker }: { readonly id: string; readonly isWorker: boolean },
  edit: (job: EditedJob | undefined) => Promise<Result>,
): Promise<Result> {
  const lock = queue.locks.get(id)
  if (lock !== undefined && lock.isReplaced !== true && (isWorker || !queue.editLookups.has(id))) {
    const editing = edit({ receiptId: lock.message.receiptId, lock })
    const [result, isReplaced] = await Promise.all([editing, !isWorker && checkReplaced(queue, lock)])
    if (!isReplaced) return result
  }
  return edit(await findInOrder(queue, id))
}

/** Returns and records whether another job has taken a running job's custom id, which `obliterate()` frees. */
export async function checkReplaced(queue: SharedQueue, lock: Lock): Promise<boolean> {
  const { job, message } = lock
  if (job.id === message.receiptId) return false
  const { state } = await queue.statuses.read(message.jobId)
  if (state !== 'cancelled' && state !== 'cancelling') return false
  const holder = await findStatus(queue, job.id)
  return (lock.isReplaced ||= holder !== undefined && holder.receiptId !== message.receiptId)
}

/** Looks a job up. Lookups run concurrently, but those of one id end in call order, so that the last edit wins. */
function findInOrder(queue: SharedQueue, id: string): Promise<EditedJob | undefined> {
  const { editLookups, locks } = queue
  const finding = findJob(queue, id)
  const turn = Promise.allSettled([editLookups.get(id), finding]).then(async () => {
    const job = await finding
    return job && { receiptId: job.receiptId, lock: lockOf(locks, id, job.receiptId) }
  })
  const forget = (): void => {
    if (editLookups.get(id) === turn) editLookups.delete(id)
  }
  editLookups.set(id, turn)
  turn.then(forget, forget)
  return turn
}
