import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { keyOf } from '../rules/ids.js'

/**
 * Scans for a failed job whose custom id the broker no longer holds as a dedup key. That happens to a job that was
 * added below feature level 11, or by version 0.9.0.
 *
 * @param includesRetried whether to scan the unfinished jobs too, because such a job may have been retried
 */
export async function findByLostKey(
  { native, notes }: SharedQueue,
  id: string,
  includesRetried: boolean,
): Promise<JobStatus | undefined> {
  const state: ('failed' | 'waiting' | 'active' | 'retrying')[] = includesRetried
    ? ['failed', 'active', 'retrying']
    : ['failed']
  if (includesRetried) {
    // The waiting jobs can be very many, so they are scanned only if `retry()` has cleared the failure of some job.
    await notes.refresh()
    if (notes.names('history').some((one) => notes.get('history', one)!.failedReason === undefined))
      state.push('waiting')
  }
  return (await firstOf(native.jobs({ state, dedupKey: keyOf(id), order: 'newest', limit: 1 })))[0]
}
