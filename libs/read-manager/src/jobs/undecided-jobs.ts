import type { JobView } from '@sluice/contracts'
import { searchesContent } from '@sluice/domain'
import type { BulkRun } from './bulk-page.js'
import type { StoredJob } from './job-directory.js'
import { listsMessage, positionOf, sharedAmong, sharedPredecessors } from './shared-jobs.js'

/**
 * How a discard by finish time treats a job whose message is deleted, so that it may not match the search or the
 * group's filter. With `skipped`, the job stays. With `dead-letter`, the job has failed, and is discarded only if its
 * dead letter matches the group's filter.
 */
export type Doubt = 'skipped' | 'dead-letter'

/** Returns false if `doubtsAbout` is certain to find no job for this request. */
export function mayHaveDoubts({ request, owners }: BulkRun): boolean {
  return isSearch(request) || sharedPredecessors(request, owners).length > 0
}

/** Returns the jobs of a list that may not match a discard's search, or may belong to another group. */
export async function doubtsAbout(
  run: BulkRun,
  views: readonly JobView[],
): Promise<ReadonlyMap<JobView, Doubt>> {
  const doubts = new Map<JobView, Doubt>()
  for (const view of await sharedAmong(run.parts, run.request, run.owners, views))
    doubts.set(view, view.state === 'failed' ? 'dead-letter' : 'skipped')
  const deleted = isSearch(run.request) ? views.filter((view) => !listsMessage(view)) : []
  if (deleted.length === 0) return doubts
  const keyed = await keyedJob(run)
  for (const view of deleted) {
    const { partition, offset } = positionOf(view)
    if (keyed?.partition.number !== partition || keyed.position.offset !== offset) doubts.set(view, 'skipped')
  }
  return doubts
}

/** Returns the job that a search's dedup key refers to, if the search has no other condition. That needs no message. */
async function keyedJob({ parts, request }: BulkRun): Promise<StoredJob | undefined> {
  const { topic, dedupKey } = request
  if (dedupKey === undefined || isSearch({ ...request, dedupKey: undefined })) return undefined
  const job = await parts.jobDirectory.locate(topic, { kind: 'key', key: dedupKey })
  return job.kind === 'stored' ? job : undefined
}

function isSearch(request: BulkRun['request']): boolean {
  return request.key !== undefined || searchesContent(request)
}
