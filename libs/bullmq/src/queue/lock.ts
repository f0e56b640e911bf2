import type { Message } from '@sluice/client'
import type { JobJson } from 'bullmq'

/** BullMQ's lock on a job that runs in this process. The client library extends the lease until `end()`. */
export interface Lock {
  readonly message: Message
  readonly job: JobJson
  readonly token: string
  readonly workerName: string
  /** In monotonic milliseconds. */
  expiresAt: number
  /** Undefined until the rows of earlier attempts have been counted. */
  logCount: number | undefined
  /** Frees the handler, and releases the message unless it is settled. */
  end(): void
}
