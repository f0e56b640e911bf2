import { type Lock, lockOf } from '../queue/lock.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { requireJob } from './lookup.js'
import { rejectNextTick } from './schedulers.js'

/** The job whose data, progress or log an edit changes, with its lock if it runs in this process. */
export interface EditedJob {
  readonly receiptId: string
  readonly lock: Lock | undefined
}

/**
 * Returns a running job that an edit can change at once. A processor edits its own job, and a generated id is never reused.
 * It returns `undefined` while an earlier edit of the id waits for its lookup.
 */
export function ownJob(queue: SharedQueue, id: string, isWorker: boolean): EditedJob | undefined {
  const lock = isWorker ? queue.locks.get(id) : lockOf(queue.locks, id, id)
  return lock === undefined || queue.editLookups.has(id)
    ? undefined
    : { receiptId: lock.message.receiptId, lock }
}

/** Finds the job that has this id. Lookups run concurrently, but those of one id end in call order, so the last edit wins. */
export function findEditedJob(queue: SharedQueue, id: string, command: string): Promise<EditedJob> {
  const { editLookups, locks } = queue
  const finding = receiptIdOf(queue, id, command)
  const turn = Promise.allSettled([editLookups.get(id), finding]).then(async () => {
    const receiptId = await finding
    return { receiptId, lock: lockOf(locks, id, receiptId) }
  })
  const forget = (): void => {
    if (editLookups.get(id) === turn) editLookups.delete(id)
  }
  editLookups.set(id, turn)
  turn.then(forget, forget)
  return turn
}

async function receiptIdOf(queue: SharedQueue, id: string, command: string): Promise<string> {
  const running = queue.locks.get(id)?.message
  if (running !== undefined) {
    // `obliterate()` cancels a running job, which frees its id for another job.
    const { state } = await queue.statuses.read(running.jobId)
    if (state !== 'cancelled' && state !== 'cancelling') return running.receiptId
  }
  await rejectNextTick(queue, id, 'a change')
  return (await requireJob(queue, id, command)).receiptId
}
