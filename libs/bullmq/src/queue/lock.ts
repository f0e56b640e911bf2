import type { Message } from '@sluice/client'
import type { JobJson } from 'bullmq'

/** Returns the fields that name a job in its last event. They have its receipt id, unless that is BullMQ's id too. */
export function idsOf({ job, message }: Lock): { readonly jobId: string; readonly receiptId?: string } {
  return { jobId: job.id, ...(message.receiptId !== job.id && { receiptId: message.receiptId }) }
}

/** BullMQ's lock on a job that runs in this process. The client library extends the lease until `end()`. */
export interface Lock {
  readonly message: Message
  readonly job: JobJson
  readonly token: string
  readonly workerName: string
  /** The time at which the lock expires unless BullMQ renews it, in monotonic milliseconds. */
  expiresAt: number
  /** The time until which the lease lasts even if no extension succeeds, in monotonic milliseconds. */
  readonly leasedUntil: number
  /**
   * The time by which the worker's timer must run again, in monotonic milliseconds. If it is missed, the event loop was
   * blocked for so long that the lease may have expired, and it is no longer advanced.
   */
  tickDueAt: number
  /** Whether the lease may have expired during the attempt. It is set by `unlock()`. */
  mayHaveExpired?: boolean
  /** Whether this process has learnt that another job has taken the id, as it can after `obliterate()`. */
  isReplaced?: boolean
  /** The number of progress notes that are being stored, which `Notes` does not show yet. */
  progressWriteCount: number
  /** The number of the job's log rows. It is undefined until the rows of earlier attempts have been counted. */
  logCount: number | undefined
  /** Frees the handler, and releases the message unless it is settled. */
  end(): void
}

/** Removes a lock, because its attempt ends. */
export function unlock(locks: Map<string, Lock>, lock: Lock): void {
  locks.delete(lock.job.id)
  lock.mayHaveExpired = performance.now() > lock.tickDueAt || lock.message.signal.aborted
}

/** Returns a job's lock, if it runs in this process. After `obliterate()`, the lock under its id can be an earlier job's. */
export function lockOf(locks: ReadonlyMap<string, Lock>, id: string, receiptId: string): Lock | undefined {
  const lock = locks.get(id)
  return lock?.message.receiptId === receiptId ? lock : undefined
}
