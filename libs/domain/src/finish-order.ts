/**
 * Returns the time by which a job is ranked in finish order. A failed job that blocks its key has no outcome yet, so its last
 * attempt counts. An ordinary ack stores no time.
 */
export function rankTimeOf(job: {
  readonly state: string
  readonly startedAt?: number | undefined
  readonly finishedAt?: number | undefined
}): number | undefined {
  return job.finishedAt ?? (job.state === 'failed' ? job.startedAt : undefined)
}

/** A job's place in its partition's finish order. */
export type FinishRank = readonly [time: number, offset: number]

/** It exceeds every offset, and fits into a cursor. */
const OFFSET_MAX = 10 ** 15 - 2

/** Sorts the latest rank first, or the earliest if `isReversed`. */
export function compareRanks(a: FinishRank, b: FinishRank, isReversed = false): number {
  const difference = b[0] - a[0] || b[1] - a[1]
  return isReversed ? 0 - difference : difference
}

/** Returns the rank that directly precedes all ranks with this time, in the order of `compareRanks`. */
export function rankBeforeTime(time: number, isReversed: boolean): FinishRank {
  return isReversed ? [time - 1, OFFSET_MAX] : [time + 1, 0]
}

/** Returns the rank that directly precedes another, in the order of `compareRanks`. */
export function rankBefore([time, offset]: FinishRank, isReversed: boolean): FinishRank {
  if (!isReversed) return [time, offset + 1]
  return offset === 0 ? rankBeforeTime(time, true) : [time, offset - 1]
}
