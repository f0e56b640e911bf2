import type { JobsOptions } from 'bullmq'
import type { SharedQueue } from '../queue/shared-queue.js'
import { keepOf, keepsNothing } from '../rules/keep.js'

/**
 * Records in the notes that the queue has jobs with a priority, or jobs that are hidden as they complete. Counts, lists and
 * trims scan for such jobs only if the flag is set, so it must be stored before the job is published.
 */
export async function raiseFlags(
  queue: SharedQueue,
  { priority, removeOnComplete }: JobsOptions,
): Promise<void> {
  await queue.readyFor('hazard')
  if (priority) await queue.raise('priorities')
  if (keepsNothing(keepOf(removeOnComplete))) await queue.raise('removeOnComplete')
}
