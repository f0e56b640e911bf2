import { describe, expect, test } from '@jest/globals'
import type { BrokerStats, KafkaGroupStats, PositionStats } from '@sluice/contracts'
import { runAtOnce } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, MetadataState } from '@sluice/metadata'
import { type GroupFacts, type GroupStats, groupStats } from '../src/stats/group-stats.js'
import { History, SAMPLE_MS } from '../src/stats/history.js'
import { brokerProblems } from '../src/stats/problems/broker-problems.js'
import { deadLetterProblem } from '../src/stats/problems/dead-letter-problems.js'
import { groupProblem } from '../src/stats/problems/group-problems.js'
import { outOfSyncProblems } from '../src/stats/problems/out-of-sync-brokers.js'
import { replicaProblems } from '../src/stats/problems/partition-problems.js'
import { type BrokerReport, type Snapshot, snapshotOf } from '../src/stats/snapshot.js'
import { topicStats } from '../src/stats/topic-stats.js'

const NOW = 1_800_000_000_000
const HOUR_MS = 3_600_000

/** Three brokers, and the topic `jobs` with one partition and the group `billing`. */
const state = new MetadataState()
const brokers = [1, 2, 3].map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))
state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
state.apply(2, { kind: 'create-topic', at: NOW - HOUR_MS, topic: 'jobs', partitions: 1 })
const consumer = { topic: 'jobs', start: 'earliest', ack: 'manual', autoOffsetReset: 'earliest' } as const
state.apply(3, { kind: 'register-consumer', at: 1, ...consumer })
state.apply(4, { kind: 'name-consumer', at: 1, id: 1, topic: 'jobs', groupName: 'billing' })
const { groupId } = state.partition('jobs', 1)!

const IDLE: BrokerStats = { partitions: [], kafkaGroups: [], groupLogs: [] }

function leading(
  { start = 0, end = 0, missing = [] as number[] } = {},
  position: Partial<PositionStats> = {},
): BrokerStats {
  const positions = [{ consumerId: 1, lag: 0, first: end - (position.lag ?? 0), ...position }]
  return { ...IDLE, partitions: [{ groupId, start, end, missing, positions }] }
}

/** Builds a snapshot from the reports of the brokers 1, 2 and 3. */
function snapshot(reports: readonly BrokerReport[], at = NOW): Snapshot {
  return snapshotOf(state, new Map([1, 2, 3].map((id) => [id, reports[id - 1] ?? IDLE])), at)
}

describe('brokers and partitions', () => {
  const clusterProblems = (taken: Snapshot) => [...brokerProblems(taken), ...replicaProblems(taken, state)]
  const flushStall = { durationMs: 45_000, reason: 'disk full' }

  test.each<[string, readonly BrokerReport[], readonly string[]]>([
    ['a healthy cluster', [leading()], []],
    ['a stopped follower', [leading(), 'down'], ['broker_down', 'under_replicated']],
    ['a follower that is catching up', [leading({ missing: [3] })], ['under_replicated']],
    ['a stopped leader', ['down'], ['broker_down', 'no_leader']],
    ['a leader without a quorum', [leading(), 'down', 'down'], ['broker_down', 'broker_down', 'no_leader']],
    ['a leader that responds with an error', ['unreported'], []],
    ['a stalled flush', [{ ...leading(), flushStall }], ['flush_stalled']],
  ])('%s', (_name, reports, kinds) => {
    expect(clusterProblems(snapshot(reports)).map(({ kind }) => kind)).toEqual(kinds)
  })

  test('a running broker that stays out of most partitions is an error, unless another error names it', () => {
    const history = new History()
    const taken = snapshot([leading({ missing: [3] })])
    expect(outOfSyncProblems(taken, history.outOfSync, [])).toEqual([])
    runAtOnce(history.record(taken))
    expect(outOfSyncProblems(taken, history.outOfSync, [])).toEqual([])
    runAtOnce(history.record(taken))
    const problems = outOfSyncProblems(taken, history.outOfSync, [])
    expect(problems).toMatchObject([{ kind: 'broker_out_of_sync', severity: 'error', broker_id: 3 }])
    expect(outOfSyncProblems(taken, history.outOfSync, problems)).toEqual([])
    expect(outOfSyncProblems(snapshot([leading()]), history.outOfSync, [])).toEqual([])
    expect(outOfSyncProblems(snapshot([leading(), IDLE, 'down']), history.outOfSync, [])).toEqual([])
  })

  test('a new partition has time to elect its leader', () => {
    expect(clusterProblems(snapshot([], NOW - HOUR_MS + 1000))).toEqual([])
  })

  test('the numbers of a topic without a leader are unknown, not 0', () => {
    const taken = snapshot(['down'])
    expect(topicStats(taken, runAtOnce(new History().trends(taken)), new Map())).toMatchObject([
      {
        topic: 'jobs',
        leaderless: 1,
        messages: null,
        size_bytes: null,
        publish_rate: null,
        groups: 1,
        lag: null,
      },
    ])
  })
})

describe('the state of a group', () => {
  const facts: GroupFacts = {
    now: NOW,
    lastSeenAt: NOW,
    oldestAt: undefined,
    consumeRate: 0,
    deadLetters: null,
  }
  const silent = { lastSeenAt: NOW - 60_000 }

  test.each<[string, Partial<PositionStats>, Partial<GroupFacts>, Partial<GroupStats>]>([
    ['in a long poll', {}, { lastSeenAt: NOW - 30_000 }, { state: 'active', members: null }],
    ['with named members', { members: 2 }, {}, { state: 'active', members: 2 }],
    ['after a minute of silence', {}, silent, { state: 'inactive', members: 0 }],
    ['with a silent worker whose lease is valid', { inFlight: 1 }, silent, { state: 'active' }],
    ['with a parked dead letter', { parked: 1 }, {}, { state: 'blocked' }],
  ])('%s', (_name, position, more, expected) => {
    const [group] = snapshot([leading({}, position)]).groups
    expect(groupStats(group!, { ...facts, ...more })).toMatchObject(expected)
  })

  test.each<[Partial<KafkaGroupStats>, number, Partial<GroupStats>]>([
    [{}, 0, { state: 'inactive', members: 0, lag: 6 }],
    [{}, 5, { state: 'active', members: null }],
    [{ state: 'PreparingRebalance', memberCount: 2 }, 0, { state: 'rebalancing', members: 2 }],
    [{ offsets: [[groupId, 99]] }, 0, { lag: 0 }],
    [{ offsets: [] }, 0, { lag: null }],
  ])('of Kafka clients with %j and %i msg/s', (more, consumeRate, expected) => {
    const offsets = [[groupId, 4]] as const
    const kafkaGroups = [{ group: 'k', state: 'Empty', memberCount: 0, topics: ['jobs'], offsets, ...more }]
    const [, group] = snapshot([leading({ end: 10 }), { ...IDLE, kafkaGroups }]).groups
    expect(groupStats(group!, { ...facts, lastSeenAt: undefined, consumeRate })).toMatchObject(expected)
  })
})

describe('the problem of a group', () => {
  const [group] = snapshot([leading({ end: 70 }, { lag: 70 })]).groups
  const facts = { now: NOW, lastSeenAt: NOW, oldestAt: NOW - 90_000, consumeRate: 1, deadLetters: null }
  const rising = { consumed: 60, lags: [10, 20, 30, 40, 50, 60, 70] }
  const flat = { consumed: 0, lags: [70, 70, 70, 70, 70, 70, 70] }
  const seen = (agoMs: number) => new Date(NOW - agoMs).toISOString()

  test.each<[string, Partial<GroupStats>, typeof rising | undefined, string | undefined]>([
    [
      'no member and a lag',
      { state: 'inactive', last_seen_at: seen(9 * HOUR_MS) },
      undefined,
      'error group_inactive',
    ],
    ['a member that has just left', { state: 'inactive', lag: 0 }, undefined, 'warning group_inactive'],
    ['unused for an hour', { state: 'inactive', lag: 0, last_seen_at: seen(HOUR_MS) }, undefined, undefined],
    ['a partition that has no leader', { state: 'inactive', lag: null }, undefined, undefined],
    ['a blocking dead letter', { state: 'blocked' }, flat, 'error group_blocked'],
    ['no progress', {}, flat, 'error group_stalled'],
    ['no progress and an unknown age', { oldest_age_ms: null }, flat, 'error group_stalled'],
    ['no progress while paused', { state: 'paused' }, flat, undefined],
    ['a slow handler', { in_flight: 1 }, flat, undefined],
    ['only messages that back off', { backing_off: 70 }, flat, undefined],
    ['an old backlog that it has just started on', {}, { ...flat, lags: [0, 0, 0, 0, 0, 70, 70] }, undefined],
    ['a rising lag', {}, rising, 'warning lag_growing'],
    ['a rising lag while paused', { state: 'paused' }, rising, 'warning lag_growing'],
    ['a rising lag of young messages', { oldest_age_ms: 500 }, rising, undefined],
    ['a burst', {}, { ...rising, lags: [1, 1, 900, 800, 700, 600, 500] }, undefined],
    ['a fluctuating lag', {}, { ...rising, lags: [10, 90, 20, 80, 10, 95, 99] }, undefined],
    ['less than a minute of history', {}, undefined, undefined],
  ])('with %s', (_name, more, lastMinute, expected) => {
    const problem = groupProblem(group!, { ...groupStats(group!, facts), ...more }, lastMinute, NOW)
    expect(problem && `${problem.severity} ${problem.kind}`).toBe(expected)
  })
})

test('dead letters are a problem for an hour, or until they are removed', () => {
  const letters = {
    topic: 'jobs.dead',
    count: 1200,
    newestAgeMs: 5000,
    groups: [{ topic: 'jobs', group: 'billing' }],
  }
  expect(deadLetterProblem(letters)).toMatchObject({
    summary: 'jobs.dead has 1,200 dead letters',
    detail: expect.stringContaining('Group billing'),
  })
  expect(deadLetterProblem({ ...letters, newestAgeMs: HOUR_MS })).toBeUndefined()
  expect(deadLetterProblem({ ...letters, count: 0 })).toBeUndefined()
})

describe('the history', () => {
  function recorded(steps: readonly (readonly BrokerReport[])[]): History {
    const history = new History()
    for (const [i, reports] of steps.entries())
      runAtOnce(history.record(snapshot(reports, NOW + i * SAMPLE_MS)))
    return history
  }

  test('has no spike and no dip in the lag when a leadership moves', () => {
    const { samples } = recorded([
      [leading({ end: 1000 }, { lag: 10 })],
      [leading({ end: 1100 }, { lag: 60 })],
      ['down'],
      ['down', leading({ end: 1120 }, { lag: 60 })],
    ])
    expect(samples).toMatchObject([
      { publishRate: 10, consumeRate: 5, lag: 60 },
      { publishRate: 0, consumeRate: 0, lag: 60 },
      { publishRate: 2, consumeRate: 2, lag: 60 },
    ])
  })

  test('does not count messages that retention deletes as consumed', () => {
    const { samples } = recorded([
      [leading({ end: 100 }, { lag: 100 })],
      [leading({ start: 50, end: 100 }, { lag: 50 })],
    ])
    expect(samples).toMatchObject([{ consumeRate: 0, lag: 50 }])
  })

  test('keeps one hour of totals and one minute of each group', () => {
    const history = recorded(Array.from({ length: 500 }, (_, i) => [leading({ end: 10 * i }, { lag: i })]))
    expect(history.samples).toHaveLength(360)
    expect(history.samples.at(-1)!.lag).toBe(499)
    const trends = runAtOnce(
      history.trends(snapshot([leading({ end: 5000 }, { lag: 500 })], NOW + 500 * SAMPLE_MS)),
    )
    expect(trends.publishRate('jobs')).toBe(1)
    expect(trends.lastMinute('1')).toEqual({ consumed: 63, lags: [494, 495, 496, 497, 498, 499, 500] })
  })

  test('forgets a deleted topic and its groups within a minute', () => {
    const history = recorded([[leading()], [leading({ end: 100 }, { lag: 50 })]])
    const deleted = (i: number) => snapshotOf(new MetadataState(), new Map(), NOW + i * SAMPLE_MS)
    for (let i = 2; i < 8; i++) runAtOnce(history.record(deleted(i)))
    const trends = runAtOnce(history.trends(deleted(8)))
    expect(trends.publishRate('jobs')).toBe(0)
    expect(trends.lastMinute('1')).toEqual({ consumed: 0, lags: [0, 0, 0, 0, 0, 0, 0] })
  })

  test('stays in order when the clock is set back', () => {
    const history = recorded([[leading()], [leading()], [leading()]])
    for (const at of [NOW - 5000, NOW + 5000]) runAtOnce(history.record(snapshot([leading()], at)))
    expect(history.samples.map(({ at }) => at)).toEqual([NOW + 5000])
  })
})
