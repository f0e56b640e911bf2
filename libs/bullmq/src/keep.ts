import type { KeepJobs } from 'bullmq'

export interface Keep {
  readonly count?: number | undefined
  /** In seconds. */
  readonly age?: number | undefined
}

export type FinalState = 'completed' | 'failed'

/** The option with the rule for each state. */
export const KEEP_OPTIONS = { completed: 'removeOnComplete', failed: 'removeOnFail' } as const

/** A rule that has not been applied to the jobs up to this one yet. */
export interface Trim {
  readonly state: FinalState
  readonly keep: Keep
  readonly jobId: string
}

/** Normalises `removeOnComplete` or `removeOnFail`. */
export function keepOf(option: boolean | number | KeepJobs | Keep | undefined): Keep {
  if (typeof option === 'number') return { count: option }
  if (typeof option === 'boolean') return option ? { count: 0 } : {}
  return option ?? {}
}

/** Whether the rule removes a job as it finishes. */
export function keepsNothing({ count, age }: Keep): boolean {
  return count === 0 || age === 0
}

/** Equal rules have the same name. */
export function nameOf({ count, age }: Keep): string {
  return `${count}/${age}`
}
