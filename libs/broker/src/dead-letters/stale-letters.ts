import type { PartitionClient } from '@sluice/broker-client'
import type { GroupId } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { IndexedLetter, LetterView } from './dead-letter-index.js'

export interface StaleLetterParts {
  readonly client: Pick<PartitionClient, 'trim'>
  readonly source: Pick<MetadataSource, 'state' | 'propose'>
  readonly clock: Clock
}

const ERASED_AT_ONCE = 1000
const TIME = { timeoutMs: 2000 }

/** Removes the stale dead letters of one partition. @throws BrokerError */
export function removeStale(
  parts: StaleLetterParts,
  { partition: { groupId }, from }: LetterView,
  stale: readonly IndexedLetter[],
): Promise<void> {
  const offsets = stale.flatMap(({ partition, offset }) => (partition.groupId === groupId ? offset : []))
  return removeLetters(parts, groupId, from, offsets)
}

/** @param from the partition's log start, or an earlier one @throws BrokerError */
export async function removeLetters(
  { client, source, clock }: StaleLetterParts,
  groupId: GroupId,
  from: number,
  offsets: readonly number[],
): Promise<void> {
  const current = source.state.partitionByGroup(groupId)
  if (offsets.length === 0 || current === undefined) return
  const logStart = erasedOf(current).with(offsets).firstKept(from)
  if (logStart > from) await client.trim(groupId, logStart, TIME)
  const later = offsets.filter((offset) => offset > logStart)
  for (let i = 0; i < later.length; i += ERASED_AT_ONCE) {
    const some = later.slice(i, i + ERASED_AT_ONCE)
    await source.propose({ kind: 'erase-messages', at: clock.now(), groupId, offsets: some, logStart })
  }
}
