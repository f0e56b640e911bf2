import type { KeepJobs } from 'bullmq'

export interface Keep {
  readonly count?: number
  /** In seconds. */
  readonly age?: number
}

/** Normalises `removeOnComplete` or `removeOnFail`. */
export function keepOf(option: boolean | number | KeepJobs | undefined): Keep {
  if (typeof option === 'number') return { count: option }
  if (typeof option === 'boolean') return option ? { count: 0 } : {}
  return option ?? {}
}
