import { systemClock } from '@sluice/foundation'
import { counted } from '../../terminal/amount-text.js'
import { ProgressLine } from '../../terminal/progress-line.js'
import type { CommandContext } from '../command-context.js'
import type { Found } from './partition-check.js'

const REDRAW_MS = 250
/** The interval between the lines in a log doubles within this range. */
const LOG_MS = { min: 5000, max: 60_000 }

/** Shows the progress on standard error until the returned function is called. */
export function showProgress(
  { process, notes, clock }: Pick<CommandContext, 'process' | 'notes' | 'clock'>,
  all: readonly Found[],
): () => void {
  const line = new ProgressLine(process.stderr, clock)
  let intervalMs = LOG_MS.min
  let dueMs = clock.monotonic() + intervalMs
  const timer = systemClock.setInterval(() => {
    if (process.stderr.isTTY) line.show(() => progressText(all))
    else if (clock.monotonic() >= dueMs) {
      notes.progress(progressText(all))
      intervalMs = Math.min(2 * intervalMs, LOG_MS.max)
      dueMs = clock.monotonic() + intervalMs
    }
  }, REDRAW_MS)
  return () => {
    systemClock.clearInterval(timer)
    line.clear()
  }
}

/** Returns a text such as `3 of 8 partitions`. The metadata counts as one. */
export function finishedText(all: readonly Found[]): string {
  const count = all.filter(({ state }) => state === 'finished' || state === 'deleted').length
  return `${count} of ${counted(all.length, 'partition')}`
}

function progressText(all: readonly Found[]): string {
  const offsetCount = all.reduce((sum, { first = 0, last }) => sum + last - first, 0)
  const damagedCount = all.filter(({ differences }) => differences.length > 0).length
  const damage = damagedCount === 0 ? '' : `; damage in ${counted(damagedCount, 'partition')}`
  return `checked ${finishedText(all)} and ${counted(offsetCount, 'offset')}${damage}`
}
