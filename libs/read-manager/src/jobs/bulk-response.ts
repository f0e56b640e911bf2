import { afterChange, BrokerError } from '@sluice/domain'
import type { BulkRun } from './bulk-page.js'
import type { BulkWalk } from './bulk-walk.js'

type Position = BulkWalk['rest']

/**
 * Runs the steps of a bulk request, and returns its counts and cursor. If a step fails after a job may have changed,
 * the error has the outcome `unknown` and the progress so far. A retriable error after a finished step
 * instead returns that progress as a success, because a resent request could not count the jobs of that step.
 * @param countsOf returns the response's counts as they are now
 */
export async function bulkResponse<Counts extends object>(
  { request, walk }: BulkRun,
  countsOf: () => Counts,
  runSteps: () => Promise<void>,
): Promise<Counts & Position & { readonly dry_run?: true }> {
  const checkpoints: (Counts & Position)[] = []
  walk.onStep = () => void checkpoints.push({ ...countsOf(), ...walk.rest })
  try {
    await runSteps()
  } catch (cause) {
    if (!walk.mayHaveChanged || !(cause instanceof BrokerError)) throw cause
    const progress = checkpoints.at(-1)!
    if (cause.retriable && progress.next !== checkpoints[0]!.next) return progress
    const { code, message, component, field } = cause
    throw new BrokerError(code, message, { component, field, outcome: 'unknown', progress, cause })
  }
  return { ...countsOf(), ...(request.isDryRun && { dry_run: true }), ...walk.rest }
}

/**
 * Throws `OVERLOADED` if another group has just finished taking over the jobs. The error has no cursor, because the
 * whole request must be sent again. An unfinished takeover does not matter: until it ends, the leader rejects the retry
 * of a failed job, and copied jobs have no backoff.
 */
export async function checkTakeovers({ parts, owners, walk }: BulkRun): Promise<void> {
  for (const { consumer } of owners.filter(({ isReplaced }) => !isReplaced)) {
    const checked = parts.jobDirectory.pendingSuccessors(consumer)
    await (walk.mayHaveChanged ? afterChange(checked) : checked)
  }
}
