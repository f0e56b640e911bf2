import { expect, test } from '@jest/globals'
import { GROUP_CANCELLATIONS_MAX, type ScheduledMessage, type ScheduleEntry } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import { ScheduleChanges } from '@sluice/partition'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { checkHeirs } from '../../src/delivery/groups/inherited-cancellations.js'
import { GroupCancellations } from '../../src/scheduling/group-cancellations.js'

const JOB: ScheduledMessage = { dueAt: 5, name: 'kx', key: null, value: new Uint8Array(), details: {} }
const CANCELLED = { ...JOB, details: { cancelledFor: { 1: 10, 2: 20 } } }

const newTracker = () => new GroupCancellations({ messages: new MemoryDatabase().stores().scheduledMessages })

function changesOf(entries: readonly ScheduleEntry[], firstOffset = 0): ScheduleChanges {
  const changes = new ScheduleChanges(undefined)
  for (const [i, entry] of entries.entries()) changes.apply(entry, firstOffset + i)
  return changes
}

test('a job that has given up its key survives the next job with that key in the same page of the log', () => {
  const { added } = changesOf([
    { kind: 'add', message: JOB },
    { kind: 'remove', key: [5, 0] },
    { kind: 'add', message: { ...CANCELLED, name: 'm0' }, sequence: 0 },
    { kind: 'add', message: JOB },
  ])
  expect([...added.keys()]).toEqual([0, 3])
})

test('a job keeps its cancellations during its release, although its name passes to another', () => {
  const tracker = newTracker()
  tracker.noteApplied(changesOf([{ kind: 'add', message: CANCELLED }]))
  const round = { position: 1, token: 't', at: 5, keys: [[5, 0]] } as const
  tracker.noteApplied(
    changesOf(
      [
        { kind: 'round', round },
        { kind: 'add', message: JOB },
      ],
      1,
    ),
  )
  expect([tracker.of(0), tracker.count]).toEqual([{ 1: 10, 2: 20 }, 2])
  tracker.noteApplied(changesOf([{ kind: 'remove', key: [5, 0] }], 3))
  expect(tracker.count).toBe(0)
})

test('the limit counts a job once for each group, and a replacement makes room', () => {
  const tracker = newTracker()
  tracker.noteApplied(changesOf([{ kind: 'add', message: CANCELLED }]))
  tracker.checkRoom(GROUP_CANCELLATIONS_MAX - 2)
  expect(() => tracker.checkRoom(GROUP_CANCELLATIONS_MAX - 1)).toThrow('cancel them for all groups')
  tracker.noteApplied(changesOf([{ kind: 'add', message: JOB }], 1))
  expect(() => tracker.checkRoom(GROUP_CANCELLATIONS_MAX)).not.toThrow()
})

test.each([
  { consumerIds: [1, 2], isAccepted: true },
  { consumerIds: [1], isAccepted: false },
  { consumerIds: [3], isAccepted: false },
])(
  'after 2 has replaced 1, and 3 was deleted, a release has the result %j',
  ({ consumerIds, isAccepted }) => {
    const state = {
      successorsOf: ({ id }: { readonly id: number }) => (id === 1 ? [{ id: 2 }] : []),
      wasDeregistered: (id: number) => id === 3,
    } as unknown as MetadataState
    const check = (): boolean => {
      try {
        checkHeirs(
          state,
          { topic: 't', name: 't.1' },
          consumerIds.map((id) => [0, id, 10]),
        )
        return true
      } catch {
        return false
      }
    }
    expect(check()).toBe(isAccepted)
  },
)
