import type { JobStatus } from '@sluice/client'
import type { FinalState, Keep } from '../rules/keep.js'

/**
 * The arguments of `clean()`, which removes up to `limit` jobs of a type that finished, or if unfinished were added, at
 * `time` or earlier.
 */
export interface CleanRequest {
  readonly type: string
  readonly time: number
  readonly limit: number
}

/** The counts of BullMQ's states, without the next jobs of schedulers. */
export type Counts = Record<'waiting' | 'prioritized' | 'delayed' | 'active' | FinalState, number>

/** A queue's ids, removals, counts and lists. Call `SharedQueue.refresh()` before a count, list or removal. */
export interface JobStore {
  /** Returns whether a finished job still holds the custom id, after any removal that is due. */
  isTaken(id: string): Promise<boolean>
  /** Returns whether the original of a duplicate is gone, once the removals that are due have been applied. */
  isFreed(receiptId: string): Promise<boolean>
  /** Returns whether BullMQ must not see a job that the broker still has. */
  isHidden(job: JobStatus): boolean
  /** Removes a job if it still has this state, and returns its resulting status. */
  remove(job: JobStatus): Promise<JobStatus>
  /** Ends the attempts of the running jobs that have been cancelled, so that those jobs cannot complete. */
  endCancelling(): Promise<void>
  removeAllCompleted(): Promise<void>
  /** Runs before the workers' `removeOnComplete` changes. */
  beforeRule(previous: Keep): Promise<void>
  /** Removes what Redis would have removed at `time`, when a job with this rule finished. */
  trim(state: FinalState, keep: Keep, time: number): Promise<void>
  /** Removes the jobs that the request selects, and returns BullMQ's ids of the removed jobs. */
  clean(request: CleanRequest): Promise<string[]>
  /** Counts the jobs in each state. Only the counts of `types` are valid. */
  count(types: readonly string[]): Promise<Counts>
  countPerPriority(priorities: readonly number[]): Promise<number[]>
  /** Returns the jobs of a type other than `delayed`, from the index `start` up to, but without, `end`. */
  list(type: string, isAscending: boolean, start: number, end: number): Promise<JobStatus[]>
  /** Runs when a worker opens, and then periodically. */
  maintain(): Promise<void>
}
