export const PRIORITY_PARTS = ['drain', 'growth', 'inversions', 'urgent', 'memory'] as const
export type PriorityPart = (typeof PRIORITY_PARTS)[number]

/** Numbers of distinct priorities. */
export const FEW = 3
export const MANY = 100_000

export function titleOf(distinctCount: number): string {
  return distinctCount === 0 ? 'no priorities' : `${distinctCount} priorities`
}
