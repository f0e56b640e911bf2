import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { keyOf } from '../rules/ids.js'

/** The most jobs whose statuses are read to avoid a scan. */
const CHECKED_MAX = 1000

/**
 * Scans for a failed job whose custom id the broker no longer holds as a dedup key. That happens to a job that was
 * added below feature level 11, or by version 0.9.0.
 *
 * @param includesRetried whether to scan the unfinished jobs too, because such a job may have been retried
 */
export async function findByLostKey(
  queue: SharedQueue,
  id: string,
  includesRetried: boolean,
): Promise<JobStatus | undefined> {
  const waiting = includesRetried && (await mayHaveRetried(queue)) ? (['waiting'] as const) : []
  const state = includesRetried ? (['failed', 'active', 'retrying', ...waiting] as const) : 'failed'
  return (await firstOf(queue.native.jobs({ state, dedupKey: keyOf(id), order: 'newest', limit: 1 })))[0]
}

/** Returns false if no waiting job has failed before, which spares a scan of the backlog. Such a job has a history note. */
async function mayHaveRetried({ notes, statuses }: SharedQueue): Promise<boolean> {
  await notes.refresh()
  const ids = notes.names('history')
  if (ids.length > CHECKED_MAX || notes.isCrowded) return true
  const jobs = await Promise.all(ids.map((id) => statuses.read(id)))
  return jobs.some(({ state }) => state === 'waiting')
}
