import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError, type KeyOutcome, toGroupId } from '@sluice/domain'
import type { PlacedPart } from './message-partitioner.js'
import type { StoredPart } from './stored-part.js'

type Outcomes = ReadonlyMap<string, KeyOutcome>

/**
 * Finds out what earlier tries of a call have stored in partitions where it would not be put now. Each of those is asked
 * once for all messages of the call.
 */
export class EarlierTries {
  /** Absent when no other partition is in question, as for most calls. */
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
    // Whoever wants the answer hears of the failure.
    for (const asked of this.#outcomes.values()) asked.catch(() => undefined)
  }

  /**
   * Where an earlier try has put the messages; after `undefined` it never puts them there.
   * @throws BrokerError with outcome `unknown`, as long as one of the places cannot be asked
   */
  async find({ earlier, identity }: PlacedPart): Promise<StoredPart | undefined> {
    try {
      const answers = await Promise.all(earlier.map(({ groupId }) => this.#outcomes!.get(groupId)!))
      for (const [i, answer] of answers.entries()) {
        const outcome = answer.get(identity.id)!
        if (outcome.kind === 'stored')
          return {
            partition: earlier[i]!,
            stored: { baseOffset: outcome.baseOffset, durability: 'quorum', earlierAt: outcome.at },
          }
      }
      return undefined
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      throw new BrokerError(error.code, `whether an earlier try is stored cannot be told: ${error.message}`, {
        component: error.component,
        outcome: 'unknown',
        cause: error,
      })
    }
  }
}
