import type { JobsOptions } from 'bullmq'
import { keepOf, keepsNothing } from '../keep.js'
import type { SharedQueue } from '../queue/shared-queue.js'

/** Call it before a job with these options is published. */
export async function raiseFlags(
  queue: SharedQueue,
  { priority = 0, removeOnComplete }: JobsOptions,
): Promise<void> {
  await queue.ready()
  if (priority !== 0) await queue.raise('priorities')
  if (keepsNothing(keepOf(removeOnComplete))) await queue.raise('removeOnComplete')
}
