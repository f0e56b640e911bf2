import type { JobReport } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import type { BulkRun } from './bulk-page.js'

/** Returns the bounds [from, to) of each run of consecutive offsets. The jobs must be in offset order. */
export function boundsOf(jobs: readonly JobReport[]): readonly number[] {
  const bounds: number[] = []
  for (const { offset } of jobs) {
    if (bounds.at(-1) === offset) bounds.pop()
    else bounds.push(offset)
    bounds.push(offset + 1)
  }
  return bounds
}

/**
 * Counts the jobs within the bounds whose discard one of the operation's groups has recorded.
 * @param tallyId omits the jobs that are known to have been discarded under another id
 */
export async function countDiscarded(
  { parts, owners }: BulkRun,
  raftGroupId: GroupId,
  bounds: readonly number[],
  tallyId?: number,
): Promise<number> {
  const offsets: number[] = []
  for (let i = 0; i < bounds.length; i += 2)
    for (let offset = bounds[i]!; offset < bounds[i + 1]!; offset++) offsets.push(offset)
  const discarded = await Promise.all(
    owners.map(({ consumer }) => parts.failedJobs.discardedAmong(consumer, raftGroupId, offsets, tallyId)),
  )
  return new Set(discarded.flat()).size
}
