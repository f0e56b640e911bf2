import type { ResolvedFailure } from '@sluice/contracts'
import { afterChange } from '@sluice/domain'

/**
 * Discards a failed job below the feature `recordedDiscards`. It removes the dead letter before the job's failed
 * outcome, because a dead letter that is still stored would make the job failed again.
 * @returns `undefined` if nothing has changed, because the job is no longer failed
 */
export async function discardUnrecorded(
  resolve: (action: 'unblock' | 'drop') => Promise<ResolvedFailure>,
  removeLetter: () => Promise<void>,
): Promise<ResolvedFailure | undefined> {
  if ((await resolve('unblock')) !== 'done') return undefined
  await removeLetter()
  return afterChange(resolve('drop'))
}
