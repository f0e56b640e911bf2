import type { JobStatus } from '@sluice/client'

/** Returns a job whose age counts from `time`. */
export function jobAt(id: string, time: number, fields: Partial<JobStatus> = {}): JobStatus {
  return {
    id,
    receiptId: id,
    topic: 'mail',
    group: 'workers',
    state: 'waiting',
    attempts: 0,
    publishedAt: time,
    ...fields,
  }
}

/** Returns jobs that finished at these times, with the ids a, b, c and so on. */
export function finishedAt(...times: number[]): JobStatus[] {
  return times.map((time, index) =>
    jobAt(String.fromCharCode(97 + index), 0, { state: 'completed', finishedAt: time }),
  )
}

export const idsOf = (jobs: readonly JobStatus[]): string => jobs.map(({ id }) => id).join('')

/** Yields the jobs, and then throws, so that a test fails if it reads further. */
export function* only(jobs: readonly JobStatus[]): Generator<JobStatus> {
  yield* jobs
  throw new Error('More jobs were read than needed.')
}
