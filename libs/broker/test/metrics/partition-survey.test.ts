import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import type { MetadataState } from '@sluice/metadata'
import { PartitionSurveys } from '../../src/metrics/partition-survey.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'

interface Peer {
  readonly match: number
  readonly state?: 'probe' | 'replicate' | 'snapshot'
  readonly isLost?: boolean
}

/** A replica on broker 1. @param peers the other brokers that have one; absent when another broker leads */
function replica(
  leader: number,
  peers?: Readonly<Record<number, Peer>>,
  countUnread = (): number => 0,
): PartitionReplica {
  return {
    info: { topic: 'orders', replicas: [1, 2, 3] },
    group: {
      isLeader: peers !== undefined,
      state: { leader },
      commit: 100,
      progress: (id: number) => ({ state: 'replicate', isLost: false, ...peers?.[id] }),
    },
    consumers: { countUnread, countLeased: () => 1 },
  } as unknown as PartitionReplica
}

const whole = { 2: { match: 100 }, 3: { match: 100 } }

function surveys(
  replicas: readonly PartitionReplica[],
  consumers: readonly number[] = [],
  clock = new ManualClock(),
): PartitionSurveys {
  const state = {
    groupConsumers: () => consumers.map((id) => ({ id, topic: 'orders' })),
    recentlyDeadConsumers: [],
    aliveIds: () => new Set(),
  } as unknown as MetadataState
  return new PartitionSurveys({
    replicas: () => replicas,
    state: () => state,
    filters: { scanAhead: () => undefined, skippedAhead: () => undefined },
    clock,
  })
}

test('replicas are counted by their role', async () => {
  const survey = await surveys([replica(1, whole), replica(2), replica(2), replica(0)]).read()
  expect(survey).toMatchObject({ leading: 1, following: 2, leaderless: 1, underReplicated: 0 })
})

test.each<readonly [string, Peer, number]>([
  ['has not answered this leader yet', { match: 0, state: 'probe' }, 0],
  ['is lost', { match: 70, isLost: true }, 30],
  ['needs a snapshot', { match: 10, state: 'snapshot' }, 90],
])('a partition is under-replicated when a replica %s', async (_case, peer, behind) => {
  const survey = await surveys([replica(1, { ...whole, 3: peer }), replica(1, whole)]).read()
  expect(survey.underReplicated).toBe(1)
  expect(survey.behind).toEqual(
    new Map([
      [2, 0],
      [3, behind],
    ]),
  )
})

test('an idle replica that has every entry is not missing after a reconnect', async () => {
  const survey = await surveys([replica(1, { ...whole, 3: { match: 100, state: 'probe' } })]).read()
  expect(survey.underReplicated).toBe(0)
})

test('consumer lag covers all partitions that the broker leads, including unread ones', async () => {
  const survey = await surveys(
    [replica(1, whole, () => 5), replica(1, whole, () => 7), replica(2)],
    [8, 9],
  ).read()
  const lag = { unread: 12, leased: 2 }
  expect(survey.consumers).toEqual(
    new Map([
      [8, lag],
      [9, lag],
    ]),
  )
})

test('concurrent callers share a survey, and its result is cached', async () => {
  const clock = new ManualClock()
  const slow = replica(1, whole, () => {
    clock.advance(10)
    return 1
  })
  const surveyed = surveys([slow, slow], [1], clock)
  const [one, other] = await Promise.all([surveyed.read(), surveyed.read()])
  expect(other).toBe(one)
  // The scan took 20 ms and may use 2% of the time, so the next one is due after a second.
  clock.advance(900)
  expect(await surveyed.read()).toBe(one)
  clock.advance(200)
  expect(await surveyed.read()).not.toBe(one)
})

test('a long survey yields to the event loop', async () => {
  const replicas = Array.from({ length: 5000 }, () => replica(1, whole, () => 1))
  let hasYielded = false
  setImmediate(() => (hasYielded = true))
  await surveys(replicas, [1], new ManualClock()).read()
  expect(hasYielded).toBe(true)
})
