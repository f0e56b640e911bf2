import type { Letter } from './dead-letter-log.js'
import type { RedriveParts } from './redrive-parts.js'

/**
 * The reasons for which a claim is denied. `lost`: the dead letter has been deleted or discarded, or, for a discard, a
 * redrive has claimed it first. `contested`: one redrive would republish the dead letter, and another would append it
 * to the dead-letter topic again.
 */
const DENIALS = ['lost', 'contested'] as const
type Denial = (typeof DENIALS)[number]

/**
 * Claims dead letters for a discard, for a copy in their source topic, or for a copy at the end of their own topic. The
 * claims are stored in the metadata, because a claim on the job would be deleted with its group.
 * @returns the dead letters that were not claimed
 */
export async function claimLetters(
  parts: RedriveParts,
  letters: readonly Letter[],
  purpose: 'discard' | 'republish' | 'requeue',
): Promise<ReadonlyMap<Letter, Denial>> {
  const { metadata, partitions, clock, timeoutMs } = parts
  const denials = new Map<Letter, Denial>()
  for (const groupId of new Set(letters.map(({ partition }) => partition.groupId))) {
    const own = letters.filter(({ partition }) => partition.groupId === groupId)
    const byOffset = new Map<number, Letter>(own.map((letter) => [letter.record.offset, letter]))
    const { logStart } = await partitions.offsets(groupId, 0, parts)
    const result = await metadata.propose(
      {
        kind: 'claim-letters',
        at: clock.now(),
        groupId,
        offsets: [...byOffset.keys()],
        logStart,
        isDiscard: purpose === 'discard',
        ...(purpose === 'requeue' && { isRequeue: true }),
      },
      { timeoutMs, retriable: true },
    )
    for (const denial of DENIALS)
      for (const offset of result[denial] as readonly number[]) denials.set(byOffset.get(offset)!, denial)
  }
  return denials
}
