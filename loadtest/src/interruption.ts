import { stopSignal } from '@sluice/foundation'

/** Returns a signal that aborts on SIGINT or SIGTERM, so that a benchmark can stop its processes. */
export function interruptionSignal(): AbortSignal {
  return stopSignal(process).signal
}
