import { dropFailures, resolveOriginals } from '../redeliver.js'
import type { RedriveParts } from '../redrive-parts.js'
import type { Original } from '../redrive-router.js'

/** Discards a dead letter below the feature `recordedDiscards`, where it would restore a failure that had ended first. */
export async function discardLetterFirst(
  parts: RedriveParts,
  originals: readonly Original[],
  remove: () => Promise<void>,
): Promise<void> {
  await resolveOriginals(parts, 'unblock', originals)
  await remove()
  await dropFailures(parts, originals)
}
