/* Released versions have stored these values, so they must never change. See `docs/internals/versioning.md`. */
import { expect, test } from '@jest/globals'
import { encodeRecordBatch, scheduleRecord, withArrivalTime } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { DoubtedLeases } from '../src/replica/doubted-leases.js'
import type { PartitionLeader } from '../src/replica/partition-replica.js'
import { StoredMarks } from '../src/retention/stored-marks.js'
import { DoubtedDelays } from '../src/scheduling/doubted-delays.js'
import type { SchedulingParts } from '../src/scheduling/scheduling-parts.js'

/** A multiple of 4,096. */
const NOW = 1_800_000_000_000
const clock: Clock = { now: () => NOW, monotonic: () => 0 }

test('a lease deadline is a multiple of 64 ms if it may need a correction, and other deadlines avoid those', () => {
  const leader = { isCurrent: false, replica: { appendTime: NOW } } as unknown as PartitionLeader
  const stamped = (jumps: Partial<Clock>, leftMs: number) =>
    new DoubtedLeases(leader, { ...clock, ...jumps }).stamp({
      kind: 'extend',
      consumerId: 1,
      messages: [],
      until: NOW + leftMs,
    })
  const jump = { sizeMs: 3_600_000, isOwn: false, since: 0, onEnd: () => undefined }
  const acceptedJumps = [{ from: 0, to: 1, sizeMs: 3_600_000 }]

  expect([
    stamped({ jump }, 1025),
    stamped({ acceptedJumps }, 1088),
    stamped({ acceptedJumps }, 1056),
  ]).toMatchObject([{ until: NOW + 1088 }, { until: NOW + 1089 }, { until: NOW + 1056 }])
})

test.each([
  [-1, false],
  [0, false],
  [1, true],
])('a delayed record with a timestamp %i ms after its arrival needs a check: %s', (afterMs, needsCheck) => {
  const message = { dueAt: NOW + 5000, name: undefined, key: null, value: Buffer.from('m'), details: {} }
  const record = scheduleRecord({ kind: 'add', message }, NOW + afterMs)
  const delays = new DoubtedDelays({ clock } as SchedulingParts)
  delays.note(encodeRecordBatch({ records: withArrivalTime([record], NOW) }), [{ ...record, offset: 0 }])
  expect(delays.needsCorrection).toBe(needsCheck)
})

test('the finish marks of retention are the token of the source scheduled:finished', async () => {
  const saved: object[] = []
  const sources = new Map([['scheduled:finished', { position: 3, token: '[[5,0],[9,1799999940000]]' }]])
  const leader = {
    replica: { committed: { sources } },
    appends: { advanceSource: (source: object) => Promise.resolve(saved.push(source)) },
  }
  const stored = new StoredMarks(leader as unknown as PartitionLeader, clock)
  expect(stored.marks.marks).toEqual([
    { offset: 5, sinceMs: -Infinity },
    { offset: 9, sinceMs: -60_000 },
  ])

  stored.marks.sample(12, 0, 120_000)
  await stored.save()
  expect(saved).toEqual([
    { id: 'scheduled:finished', position: 4, token: '[[5,0],[9,1799999940000],[12,1800000000000]]' },
  ])
})
