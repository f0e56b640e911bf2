import type { KeepJobs } from 'bullmq'

/** A rule for how many finished jobs are kept, and for how long. An empty rule keeps all of them. */
export interface Keep {
  readonly count?: number | undefined
  /** The age from which a finished job is removed, in seconds. */
  readonly age?: number | undefined
}

/** The rule of a queue's workers, as its note stores it. */
export interface WorkersRule extends Keep {
  /** The finish time of the last job that finished before a rule with a count of 0. That rule removes only later jobs. */
  readonly sparedTo?: number | undefined
}

export type FinalState = 'completed' | 'failed'

/** The name of BullMQ's option that holds the rule for each state. */
export const KEEP_OPTIONS = { completed: 'removeOnComplete', failed: 'removeOnFail' } as const

/** A pending application of a rule to the jobs that finished no later than the job `jobId`. */
export interface Trim {
  readonly state: FinalState
  readonly keep: Keep
  readonly jobId: string
  /** When that job finished, as far as this process knows. It applies if the job is removed or retried before the trim. */
  readonly finishedAt: number
}

export function isFinalState(state: string): state is FinalState {
  return state === 'completed' || state === 'failed'
}

/** Normalises `removeOnComplete` or `removeOnFail`. */
export function keepOf(option: boolean | number | KeepJobs | Keep | undefined): Keep {
  if (typeof option === 'number') return { count: option }
  if (typeof option === 'boolean') return option ? { count: 0 } : {}
  // Redis ignores a `null`, which is also what JSON makes of `Infinity` in a job's stored options.
  const { count, age }: Partial<Record<keyof Keep, number | null | undefined>> = option ?? {}
  return { count: count ?? undefined, age: age ?? undefined }
}

/** Returns whether the rule removes a job as it finishes. */
export function keepsNothing({ count, age }: Keep): boolean {
  return count === 0 || age === 0
}

/**
 * Returns whether the rule can remove jobs other than the one that has just finished. A count of 0 removes only that
 * job.
 */
export function needsTrim({ count, age }: Keep): boolean {
  return count !== 0 && (count ?? age) !== undefined
}

/** A larger count, such as `Number.MAX_SAFE_INTEGER`, keeps everything. */
const COUNT_MAX = 1e12

export function hasCount(keep: Keep): keep is Keep & { readonly count: number } {
  return keep.count !== undefined && keep.count > 0 && keep.count < COUNT_MAX
}

/** Returns a string that is the same for equal rules. */
export function ruleNameOf({ count, age }: Keep): string {
  return `${count}/${age}`
}
