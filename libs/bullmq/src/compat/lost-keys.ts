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
  { native }: SharedQueue,
  id: string,
  includesRetried: boolean,
): Promise<JobStatus | undefined> {
  const state = includesRetried ? (['failed', 'waiting', 'active', 'retrying'] as const) : 'failed'
  return (await firstOf(native.jobs({ state, dedupKey: keyOf(id), order: 'newest', limit: 1 })))[0]
}
