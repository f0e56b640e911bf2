import { BrokerError, FEATURE_LEVELS } from '@sluice/domain'
import { ALL_LEASES_LEVEL, LEASES, levelOfLeases } from './lease-entry.js'
import { isSharedEnd } from './transaction-entry.js'

/** By the entry's first byte. */
const LEVELS: ReadonlyMap<number, number> = new Map([
  [1, 1],
  [2, 1],
  [3, 2],
  [4, 2],
  [5, 2],
  [6, FEATURE_LEVELS.compactCursors],
  [7, FEATURE_LEVELS.untrackedRequeue],
  [8, FEATURE_LEVELS.leasedConsumers],
  [9, FEATURE_LEVELS.compactedTopics],
  [10, FEATURE_LEVELS.leaseTable],
  [11, 5],
  [12, FEATURE_LEVELS.heldKeys],
  [13, FEATURE_LEVELS.heldKeys],
  [14, FEATURE_LEVELS.kafkaTransactions],
  [16, 2],
  [17, FEATURE_LEVELS.abortRemoval],
  [18, FEATURE_LEVELS.ownedSequences],
  [19, FEATURE_LEVELS.lostKeyRemoval],
  [20, FEATURE_LEVELS.jobOptions],
])

/**
 * Call it before every proposal: an older broker also reads the log, and exits rather than skip an entry that it does
 * not understand.
 * @throws BrokerError UNSUPPORTED_VERSION
 */
export function checkEntryLevel(entry: Uint8Array, featureLevel: number): void {
  const kind = entry[0] ?? 0
  let level = isSharedEnd(entry) ? FEATURE_LEVELS.sharedEndings : LEVELS.get(kind)
  // Decoding is only necessary while the cluster lacks some lease operation.
  if (kind === LEASES && featureLevel < ALL_LEASES_LEVEL) level = Math.max(level!, levelOfLeases(entry))
  if (level !== undefined && level <= featureLevel) return
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `a partition entry of kind ${kind} needs feature level ${level ?? 'of a later version'}, but the cluster is at ${featureLevel}: upgrade every broker, then raise the feature level`,
    { component: 'broker', outcome: 'no' },
  )
}
