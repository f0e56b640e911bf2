import { dropFailures, resolveOriginals } from '../redeliver.js'
import type { RedriveParts } from '../redrive-parts.js'
import type { Original } from '../redrive-router.js'

/**
 * Discards a dead letter below the feature `recordedDiscards`. It removes the dead letter before it removes the job's
 * failed outcome, because a dead letter that is still stored would restore that outcome.
 */
export async function discardLetterFirst(
  parts: RedriveParts,
  originals: readonly Original[],
  remove: () => Promise<void>,
): Promise<void> {
  await resolveOriginals(parts, 'unblock', originals)
  await remove()
  await dropFailures(parts, originals)
}
