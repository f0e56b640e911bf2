import type { Message } from '@sluice/client'
import type { JobJson } from 'bullmq'

/** BullMQ's lock on a job that runs in this process. The client library extends the lease until `end()`. */
export interface Lock {
  readonly message: Message
  readonly job: JobJson
  readonly token: string
  readonly workerName: string
  /** The time at which the lock expires unless BullMQ renews it, in monotonic milliseconds. */
  expiresAt: number
  /** The number of the job's log rows. It is undefined until the rows of earlier attempts have been counted. */
  logCount: number | undefined
  /** Frees the handler, and releases the message unless it is settled. */
  end(): void
}
