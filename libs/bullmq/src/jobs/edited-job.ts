import { type Lock, lockOf } from '../queue/lock.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { isGone } from '../rules/states.js'
import { findJob, type FoundJob } from './lookup.js'

/** The job whose data, progress or log an edit changes, with its lock if it runs in this process. */
export interface EditedJob {
  readonly receiptId: string
  readonly lock: Lock | undefined
}

interface EditOptions {
  readonly id: string
  /** Whether the caller is a worker, whose processor edits its own job. */
  readonly isWorker: boolean
  /** Whether the edit of a running job needs no broker. It then resolves before its check, so that an outage cannot fail it. */
  readonly isLocal?: boolean
}

/**
 * Applies an edit to the job that has this id. A job that runs in this process is edited at once, so that the edit precedes
 * the job's end. A `Queue` then checks that no other job has taken the id, and otherwise repeats the edit for that job.
 * @param edit receives `undefined` if no job has the id
 */
export async function editJob<Result>(
  queue: SharedQueue,
  { id, isWorker, isLocal = false }: EditOptions,
  edit: (job: EditedJob | undefined) => Promise<Result>,
): Promise<Result> {
  const lock = queue.locks.get(id)
  if (lock === undefined || lock.isReplaced === true)
    return inCallOrder(queue, id, findJob(queue, id)).then(edit)
  const editing = edit({ receiptId: lock.message.receiptId, lock })
  if (isWorker || id === lock.message.receiptId) return editing
  const checked = inCallOrder(queue, id, findReplacement(queue, lock)).then((job) =>
    // A check that nobody awaits can outlast the attempt, after which a new job may take the id in the ordinary way.
    job === undefined || (isLocal && queue.locks.get(id) !== lock) ? editing : edit(job),
  )
  void Promise.allSettled([editing, checked])
  return isLocal ? editing : checked
}

/** Finds and records another job that has taken a running job's custom id, as it can after `obliterate()`. */
export async function findReplacement(queue: SharedQueue, lock: Lock): Promise<FoundJob | undefined> {
  const status = await queue.statuses.read(lock.message.jobId)
  if (!isGone(status) && status.state !== 'cancelling') return undefined
  const holder = await findJob(queue, lock.job.id)
  if (holder === undefined || holder.receiptId === lock.message.receiptId) return undefined
  lock.isReplaced = true
  return holder
}

/** Ends the concurrent lookups of one id in the order of their calls, so that the last edit wins. */
function inCallOrder(
  { editLookups, locks }: SharedQueue,
  id: string,
  finding: Promise<FoundJob | undefined>,
): Promise<EditedJob | undefined> {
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
