import { BrokerError } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { Replaced } from '@sluice/persistence'
import type { MemberParts } from '../member-parts.js'

/**
 * Quarantines the rows that a repair is about to replace, without using the disk's reserve.
 * @throws BrokerError STORAGE_FAILED if outvoted rows cannot be kept. Proven damage is repaired regardless.
 */
export async function keepReplaced(
  { stores, diskStats, logger }: Pick<MemberParts, 'stores' | 'diskStats' | 'logger'>,
  replaced: Replaced,
): Promise<void> {
  const { freeBytes = Infinity, freeBytesMin = 0 } = diskStats() ?? {}
  try {
    const table = await stores.postgres?.replaced.keep(replaced, freeBytes - freeBytesMin)
    if (table !== undefined)
      logger.warn({ ...replaced, table }, 'quarantined the rows that a repair replaces')
  } catch (err) {
    if (replaced.kind !== 'damaged')
      throw new BrokerError('STORAGE_FAILED', messageOf(err), { outcome: 'no', cause: err })
    logger.warn({ ...replaced, err }, 'could not quarantine the damaged state; repairing it regardless')
  }
}
