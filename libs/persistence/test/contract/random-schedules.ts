import { expect } from '@jest/globals'
import { type ScheduleEntry, scheduledName } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { ScheduleChanges, scheduledKeyOf } from '@sluice/partition'
import { StaleIndexError, type Stores } from '@sluice/persistence'
import { pick } from './random-entries.js'

const IDS = ['a', 'B', '\uff21', '😀']
const KEY_IDS = ['first', 'second']
const HEADERS = { trace: 'a\0b', cancelledFor: '"cancelledFor":{"1":2}' }
const NAMES = IDS.flatMap((id) => [scheduledName('delayed', id), scheduledName('recurring', id)])

/** Indexes random entries of a schedule log, and queries the index. */
export async function changeSchedules(
  { scheduleIndexes: indexes, scheduledMessages: messages }: Stores,
  random: Random,
): Promise<void> {
  const groupId = pick(random, [20, 21])
  const before = (await indexes.load(groupId)) ?? (await indexes.create(groupId, 'orders', random.below(9)))
  const due = await messages.waiting(before, {
    from: [random.below(4), random.below(20)],
    until: random.below(12),
    countMax: 1 + random.below(5),
  })
  const keys = due.map(scheduledKeyOf)
  const changes = new ScheduleChanges(before.round)
  let indexedTo = before.indexedTo
  if (random.below(2) === 0)
    changes.apply({ kind: 'round', round: { position: indexedTo, token: 'token', at: 1, keys } }, indexedTo++)
  const [rewritten] = changes.round === before.round ? due : []
  if (rewritten !== undefined) {
    const message = { ...rewritten, details: { ...rewritten.details, cancelledFor: { 5: indexedTo } } }
    changes.apply({ kind: 'remove', key: scheduledKeyOf(rewritten) }, indexedTo++)
    changes.apply({ kind: 'add', message, sequence: rewritten.sequence }, indexedTo++)
  }
  for (let left = 1 + random.below(8); left > 0; left--) changes.apply(randomEntry(random), indexedTo++)
  const position = { indexedTo, leaderEpoch: random.below(3) }
  const state = await indexes.apply(before, changes, position)
  await messages.withKeys(state, keys.toReversed())
  await messages.atKeys(state, [[99, keys[0]?.[1] ?? 0], ...keys.toReversed(), ...keys])
  await messages.named(
    state,
    NAMES.filter(() => random.below(2) === 0),
  )
  await messages.recurring(state, {
    after: pick(random, ['', ...IDS]),
    countMax: 1 + random.below(3),
    keyId: pick(random, [undefined, ...KEY_IDS]),
  })
  await messages.usageByKey(state)
  await messages.partlyCancelled(state, { from: [random.below(4), 0], countMax: 1 + random.below(8) })
  if (random.below(8) > 0) return
  await expect(indexes.apply(before, changes, position)).rejects.toThrow(StaleIndexError)
  await indexes.abandon(groupId)
  await expect(messages.named(state, NAMES)).rejects.toThrow(StaleIndexError)
  await indexes.deleteObsolete(new AbortController().signal)
  await indexes.groupIds()
}

function randomEntry(random: Random): ScheduleEntry {
  if (random.below(5) === 0) return { kind: 'cancel', name: pick(random, NAMES) }
  const kind = pick(random, [undefined, 'delayed', 'recurring'] as const)
  const setBy = { name: 'ü', keyId: pick(random, KEY_IDS), hourlyTicks: random.below(3) }
  const message = {
    dueAt: random.below(10),
    name: kind && scheduledName(kind, pick(random, IDS)),
    key: pick(random, [null, new Uint8Array(0), Uint8Array.of(0, 255)]),
    value: new Uint8Array(random.below(4)),
    details:
      kind === 'recurring'
        ? { setBy }
        : { headers: HEADERS, cancelledFor: pick(random, [undefined, { 3: 7, 12: 9 }]) },
  }
  return { kind: 'add', message }
}
