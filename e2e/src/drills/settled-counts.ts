import type { JobCounts } from '@sluice/client'

const ATTEMPTS_MAX = 4

/** Counts jobs again while a count is inexact, as it may briefly be while a leader indexes its jobs or delayed jobs become due. */
export async function settledCounts(count: () => Promise<JobCounts>): Promise<JobCounts> {
  for (let attempt = 1; ; attempt++) {
    const counts = await count()
    if (attempt === ATTEMPTS_MAX || Object.values(counts).every(({ accuracy }) => accuracy === 'exact'))
      return counts
  }
}
