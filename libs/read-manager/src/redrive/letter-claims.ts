import { hasFeature } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { Letter } from './dead-letter-log.js'
import type { RedriveParts } from './redrive-parts.js'

/**
 * Claims dead letters for a discard or a copy. The metadata decides, because a job is deleted with its group. Below
 * feature level 10, every claim succeeds.
 * @returns the dead letters for which the other has come first, or that have been deleted
 */
export async function claimLetters(
  parts: RedriveParts,
  letters: readonly Letter[],
  { isDiscard }: { readonly isDiscard: boolean },
): Promise<ReadonlySet<Letter>> {
  const lost = new Set<Letter>()
  if (!hasFeature(parts.metadata.state.settings.featureLevel, 'recordedDiscards')) return lost
  for (const partition of new Set(letters.map((letter) => letter.partition))) {
    const own = letters.filter((letter) => letter.partition === partition)
    const offsets = own.map(({ record }) => record.offset)
    const lostOffsets = await claimOffsets(parts, partition, offsets, isDiscard)
    for (const letter of own) if (lostOffsets.has(letter.record.offset)) lost.add(letter)
  }
  return lost
}

async function claimOffsets(
  parts: RedriveParts,
  { groupId }: PartitionInfo,
  offsets: readonly number[],
  isDiscard: boolean,
): Promise<ReadonlySet<number>> {
  const { metadata, partitions, clock, timeoutMs } = parts
  const { logStart } = await partitions.offsets(groupId, 0, parts)
  const result = await metadata.propose(
    { kind: 'claim-letters', at: clock.now(), groupId, offsets, logStart, isDiscard },
    { timeoutMs, retriable: true },
  )
  return new Set(result['lost'] as readonly number[])
}
