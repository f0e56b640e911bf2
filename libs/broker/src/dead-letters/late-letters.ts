import { BrokerError, decodeRecords, hasProducerId, originOf, readDedupEntries } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'

/** Together with the minute for which a read manager relies on its lease, it is within the deduplication window. */
const LETTER_AGE_MS_MAX = 5 * 60_000

/**
 * Rejects a dead letter whose read manager has stalled. Another may have stored it, and its job may have run again since.
 * @throws BrokerError TIMEOUT
 */
export function checkNotLate(batch: Uint8Array, clock: Clock): void {
  // The batches of write managers have a producer id.
  if (hasProducerId(batch)) return
  const ageMs = clock.now() - (readDedupEntries(batch)[0]?.at ?? Infinity)
  if (ageMs > LETTER_AGE_MS_MAX && originOf(decodeRecords(batch)[0]!, false) !== undefined)
    throw new BrokerError(
      'TIMEOUT',
      `The dead letter was sent ${Math.round(ageMs / 1000)} s ago. If this repeats, check the read manager's clock.`,
      { component: 'broker', outcome: 'no' },
    )
}
