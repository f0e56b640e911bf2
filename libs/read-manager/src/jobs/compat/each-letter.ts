import type { PartitionClient } from '@sluice/broker-client'
import type { FindLettersRequest, FoundLetter } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'

/** The number of concurrent lookups. A leader before version 0.8.0 spends milliseconds on each. */
const LETTERS_AT_ONCE = 32

/** Finds dead letters with one request each, for a leader before version 0.8.0, which lacks FIND_LETTERS. */
export async function findEachLetter(
  parts: { readonly partitions: Pick<PartitionClient, 'findLetter'>; readonly timeoutMs: number },
  raftGroupId: GroupId,
  { consumerId, offsets }: FindLettersRequest,
): Promise<readonly (FoundLetter | null)[]> {
  const find = async (offset: number): Promise<FoundLetter | null> =>
    (await parts.partitions.findLetter(raftGroupId, { consumerId, offset }, parts)).letter ?? null
  const letters: (FoundLetter | null)[] = []
  for (const left = [...offsets]; left.length > 0;)
    letters.push(...(await Promise.all(left.splice(0, LETTERS_AT_ONCE).map(find))))
  return letters
}
