import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError, type KeyOutcome, toGroupId } from '@sluice/domain'
import type { PlacedPart } from './message-partitioner.js'
import { storedEarlier, type StoredPart } from './stored-part.js'

type Outcomes = ReadonlyMap<string, KeyOutcome>

/**
 * Finds messages that earlier attempts of a request stored in other partitions than this attempt would choose. Each of
 * those partitions is queried once for all messages of the request.
 */
export class EarlierTries {
  /** Pending lookups by Raft group id. Undefined if no earlier attempt can have used another partition, as is usual. */
  readonly #outcomes: ReadonlyMap<number, Promise<Outcomes>> | undefined

  constructor(
    parts: readonly PlacedPart[],
    client: Pick<PartitionClient, 'resolveKeys'>,
    { timeoutMs }: { readonly timeoutMs: number },
  ) {
    if (parts.every(({ earlier }) => earlier.length === 0)) return
    const idsOf = new Map<number, string[]>()
    for (const { earlier, identity } of parts)
      for (const { groupId } of earlier) {
        const ids = idsOf.get(groupId)
        if (ids === undefined) idsOf.set(groupId, [identity.id])
        else ids.push(identity.id)
      }
    const ask = async (groupId: number, ids: readonly string[]): Promise<Outcomes> => {
      const outcomes = await client.resolveKeys(toGroupId(groupId), ids, { timeoutMs })
      return new Map(ids.map((id, i) => [id, outcomes[i]!]))
    }
    this.#outcomes = new Map(Array.from(idsOf, ([groupId, ids]) => [groupId, ask(groupId, ids)]))
    // The failure is reported by `find`, and must not become an unhandled rejection here.
    for (const asked of this.#outcomes.values()) asked.catch(() => undefined)
  }

  /**
   * Returns the partition and offset at which an earlier attempt of the request stored these messages. A result of
   * undefined means that none did in the other candidate partitions, which will also reject such an attempt from now
   * on.
   * @throws BrokerError with outcome `unknown` if one of the partitions cannot be queried
   */
  async find({ earlier, identity }: PlacedPart): Promise<StoredPart | undefined> {
    try {
      const responses = await Promise.all(earlier.map(({ groupId }) => this.#outcomes!.get(groupId)!))
      for (const [i, response] of responses.entries()) {
        const outcome = response.get(identity.id)!
        if (outcome.kind === 'stored') return storedEarlier(earlier[i]!, outcome)
      }
      return undefined
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      throw new BrokerError(
        error.code,
        `cannot tell whether an earlier attempt stored the messages: ${error.message}`,
        {
          component: error.component,
          outcome: 'unknown',
          cause: error,
        },
      )
    }
  }
}
