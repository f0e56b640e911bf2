import { systemClock } from '@sluice/foundation'
import type { Service } from './service.js'

export const STOP_DEADLINE_MS = 10_000
const STEP_MS = 1000

/** Calls `onExpired` if a stop hangs. The time in which the service drains its clients does not count. */
export function startStopDeadline(service: Service | undefined, onExpired: () => void): void {
  const wait = (leftMs: number): void => {
    if (leftMs <= 0) onExpired()
    else
      systemClock
        .setTimeout(() => wait(service?.isDraining === true ? leftMs : leftMs - STEP_MS), STEP_MS)
        .unref()
  }
  wait(STOP_DEADLINE_MS)
}
