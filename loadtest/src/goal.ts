/** A failed check of correctness exits with 1, which takes precedence. */
export const MISSED_GOAL_EXIT_CODE = 2

/** Records the result of a goal, whose figure depends on the machine or on the size of the run. */
export function reportGoal(isMet: boolean): void {
  if (!isMet) process.exitCode ??= MISSED_GOAL_EXIT_CODE
}
