import { backoffMs, type Random } from '@sluice/foundation'

const BACKOFF = { firstMs: 20, maxMs: 200 }

/** Returns the delay before retrying a broker request after `attempt` (from 1) has failed. Jitter shortens it by up to half. */
export function retryDelayMs(attempt: number, random: Random): number {
  return (backoffMs(attempt - 1, BACKOFF) * (1 + random.next())) / 2
}
