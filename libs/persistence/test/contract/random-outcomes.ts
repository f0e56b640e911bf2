import type { OutcomeSequence } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { encodeLease, FINAL_STATES, PartitionState } from '@sluice/partition'
import type { Stores } from '@sluice/persistence'
import { pick } from './random-entries.js'

const PARTITION = { groupId: 9, topic: 'jobs', number: 1 }
const { groupId } = PARTITION
const consumerId = 1
const ROUNDS = 10

/** Stores, removes, expires and replaces the outcomes of one consumer, and reads them after each change. */
export async function changeOutcomes(stores: Stores, random: Random): Promise<void> {
  const state = new PartitionState()
  const apply = (operation: Parameters<typeof encodeLease>[0]): unknown =>
    state.apply(state.appliedIndex + 1, 1, encodeLease(operation))
  const read = async (from: number, to: number, states = FINAL_STATES.slice(random.below(3))) => {
    const query = { groupId, consumerId, from, to, states, bytesMax: 2 ** 30 }
    await stores.outcomes.read({ ...query, isBrief: true })
    return stores.outcomes.read(query)
  }
  const cursor = (): number => state.cursorRow(consumerId)!.cursor
  const summary = () => state.consumer(consumerId)!.table!.outcomeLog!.summary
  apply({ kind: 'open-outcome-log', consumerId })
  for (let round = 0; round < ROUNDS; round++) {
    const at = 1000 * round
    const requestId = String(round).padStart(32, '0')
    for (let left = 1 + random.below(40); left > 0; left--) {
      const offset = cursor()
      const leased = { requestId, from: offset, to: offset + 1 }
      const kind = pick(random, ['completed', 'completed', 'failed', 'cancelled'])
      const jobs = [{ offset, timestamp: at, isError: false, text: '1'.repeat(pick(random, [1, 1, 3000])) }]
      if (kind === 'cancelled') apply({ kind: 'cancel', consumerId, offset, at, timestamp: at })
      else {
        const dead = kind === 'failed' && { isDead: true as const }
        apply({ ...leased, ...dead, kind: 'lease', consumerId, attempt: 1, at, until: at + 1 })
        apply({ kind: 'acknowledge', consumerId, messages: [leased], finished: { at, jobs } })
      }
    }
    for (const mark of ['discarded', 'dropped', 'claimed'] as const)
      apply({ kind: 'mark-failure', consumerId, offset: random.below(cursor()), mark })
    const offset = random.below(cursor())
    apply(
      pick<Parameters<typeof encodeLease>[0]>(random, [
        { kind: 'drop-outcome', consumerId, offset },
        { kind: 'set', consumerId, requestId, offset, forwardOnly: false },
        {
          kind: 'expire-outcomes',
          consumerId,
          state: pick(random, FINAL_STATES),
          before: offset as OutcomeSequence,
        },
      ]),
    )
    await stores.partitions.flush([state.drain(PARTITION)!])
    await read(0, Infinity, [...FINAL_STATES])
    await read(offset, offset + 1 + random.below(40))
  }
  const from = random.below(cursor() + 1)
  const range = { groupId, consumerId, from, to: from + 1 + random.below(50) }
  await stores.outcomes.unstage(groupId)
  await stores.outcomes.stage(0, range, (await read(range.from, range.to)).outcomes)
  await stores.snapshots.restore(
    { ...PARTITION, state: state.snapshot(), configuration: Uint8Array.of(1) },
    {
      keepTo: undefined,
      batches: stores.copied.read({ groupId, from: 0, to: 0 }),
      outcomes: { kept: new Map([[consumerId, summary()]]), stagedCount: 1 },
    },
  )
  await read(0, Infinity, [...FINAL_STATES])
}
