import type { LeaseTerms } from './lease-terms.js'

/** A job's place in its partition's order of delivery. */
export interface DeliveryRank {
  /** The cluster time at which the job's backoff ends, or 0 if it can start. */
  readonly dueAt: number
  readonly priority: number
  readonly offset: number
}

/** The priorities from `min` to `max`, including both. */
export interface PriorityRange {
  readonly min: number
  readonly max: number
}

export const ALL_PRIORITIES: PriorityRange = { min: -(2 ** 31), max: 2 ** 31 - 1 }

/** Sorts the most urgent job first. It ignores offsets, so it also compares the jobs of different partitions. */
export function compareUrgency(a: Omit<DeliveryRank, 'offset'>, b: Omit<DeliveryRank, 'offset'>): number {
  return a.dueAt - b.dueAt || b.priority - a.priority
}

export function followsPriorities({
  order = 'any',
  windowMs,
}: Pick<LeaseTerms, 'order' | 'windowMs'>): boolean {
  return order === 'any' && windowMs === undefined
}
