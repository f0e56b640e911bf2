import { beforeEach, describe, expect, test } from '@jest/globals'
import {
  type AttemptStats,
  type BrokerStats,
  type ClockReport,
  decodeJson,
  encodeJson,
  type PositionStats,
  RpcMethod,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { Metrics } from '@sluice/service'
import { pino } from 'pino'
import { ClusterStats } from '../src/stats/cluster-stats.js'
import { describeHealth } from '../src/stats/describe-health.js'
import type { Health } from '../src/stats/problems/verdict.js'

const NOW = 1_800_000_000_000
const HOUR_MS = 3_600_000
const GIB = 2 ** 30
const DISK = { user: 'database', freeBytes: 50 * GIB, totalBytes: 100 * GIB, freeBytesMin: GIB / 4 }
const IDLE: BrokerStats = {
  partitions: [],
  kafkaGroups: [],
  groupLogs: [],
  disk: DISK,
  limits: [],
  version: '1.0.0',
}
const STALLS = { id: 'a', count: 3, windowMs: 300_000, longestMs: 1400, activity: 'job search' }
const SLOW = { latencyMs: 300, peersMs: 2 }
const logger = pino({ level: 'silent' })

let state: MetadataState
let groupId: number
let positions: PositionStats[]

const apply = (command: MetadataCommand) => state.apply(state.version + 1, command)

function createCluster(brokerIds: readonly number[], hosts: readonly number[] = []): void {
  state = new MetadataState()
  const brokers = brokerIds.map((id) => ({
    id,
    host: `127.0.0.${hosts[id - 1] ?? 1}`,
    port: 7000 + id,
    uuid: '',
  }))
  apply({ kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  apply({ kind: 'create-topic', at: 1, topic: 'jobs', partitions: 1 })
  groupId = state.partition('jobs', 1)!.groupId
  positions = []
}

function addGroup(
  groupName: string,
  position: Partial<PositionStats>,
  { silentMs = 0, leaseMs = 30_000 } = {},
): void {
  const id = positions.length + 1
  const consumer = { at: NOW - silentMs, topic: 'jobs' }
  const leases = { leaseMs, deadLetterTopic: 'jobs.dead' } as never
  apply({
    kind: 'register-consumer',
    ...consumer,
    start: 'earliest',
    ack: 'each',
    autoOffsetReset: 'earliest',
    leases,
  })
  apply({ kind: 'name-consumer', ...consumer, id, groupName })
  positions.push({ consumerId: id, lag: 0, first: 0, ...position })
}

interface Conditions {
  /** The statistics of the brokers that do not lead the partition. */
  readonly others?: BrokerStats | BrokerError
  readonly leaderClock?: Partial<ClockReport> | BrokerError
  readonly expectsFaultTolerance?: boolean
  readonly messageAgeMs?: number
  readonly refresh?: () => Promise<void>
}

function health(leader: Partial<BrokerStats> = {}, conditions: Conditions = {}): Promise<Health> {
  const { others = IDLE, messageAgeMs = 0, refresh = () => Promise.resolve() } = conditions
  let elapsedMs = 0
  const led = { ...IDLE, partitions: [{ groupId, start: 0, end: 9000, positions }], ...leader }
  const respond = (id: number, method: number, payload: Uint8Array): Promise<Uint8Array> => {
    if (method === RpcMethod.MESSAGE_TIMES)
      return Promise.resolve(encodeJson((decodeJson(payload) as unknown[]).map(() => NOW - messageAgeMs)))
    const clock = (id === 1 ? conditions.leaderClock : undefined) ?? { now: NOW }
    const stats = id === 1 ? led : others
    const report = method === RpcMethod.CLOCK ? clock : stats
    return report instanceof BrokerError
      ? Promise.reject(report)
      : Promise.resolve(encodeJson({ isCompared: true, ...report }))
  }
  return new ClusterStats({
    metadata: {
      state,
      refresh,
      callBroker: async (id, rpc, request) =>
        rpc.response.decode(await respond(id, rpc.method, rpc.request.encode(request))),
    },
    partitions: { read: () => Promise.reject(new Error('there are no dead letters')) },
    activity: { lastSeen: () => undefined },
    clock: { now: () => NOW, monotonic: () => elapsedMs },
    delay: (ms) => Promise.resolve(void (elapsedMs += ms)),
    logger,
    expectsFaultTolerance: conditions.expectsFaultTolerance ?? false,
  }).health()
}

/** Returns the verdict, followed by the kind of each row. */
async function judged(...args: Parameters<typeof health>): Promise<string> {
  const { verdict, problems } = await health(...args)
  return [verdict, ...problems.map(({ kind }) => kind)].join(' ')
}

const limit = (used: number, name = 'partitions') => ({ limits: [{ name, used, max: 100 }] })

function certificate(leftMs: number, isNeeded = true): Partial<BrokerStats> {
  const expiry = { file: 'f', kind: 'ca', subject: 's', fingerprint: '0A', expiresAt: NOW + leftMs, isNeeded }
  return { certificates: [{ process: 'broker 1', expiring: [expiry] }] }
}

beforeEach(() => createCluster([1, 2, 3]))

test.each<[string, Partial<BrokerStats>, string]>([
  ['no fault', {}, 'healthy'],
  ['9% of its disk free', { disk: { ...DISK, freeBytes: 9 * GIB } }, 'warning disk_space'],
  [
    '40% of a small disk free',
    { disk: { ...DISK, freeBytes: 0.4 * GIB, totalBytes: GIB } },
    'warning disk_space',
  ],
  ['a full disk', { disk: { ...DISK, shortage: 'full' }, rejection: 'full' }, 'error disk_space'],
  ['the only nearly full disk', { disk: { ...DISK, freeBytes: GIB / 8 } }, 'error disk_space'],
  ['a full backlog', { rejection: 'backlog' }, 'error publishing_rejected'],
  ['no database', { databaseFailure: 'ECONNREFUSED' }, 'error database_failing'],
  ['an expiring certificate', certificate(HOUR_MS), 'warning certificate_expiry'],
  ['an expired certificate', certificate(-1), 'error certificate_expiry'],
  ['an expired CA that it does not need', certificate(-1, false), 'warning certificate_expiry'],
  [
    'repeated stalls, which all services of its process report',
    {
      certificates: ['broker 1', 'read manager'].map((process) => ({
        process,
        expiring: [],
        stalls: STALLS,
      })),
    },
    'warning process_stalling',
  ],
  ['a slow disk under its database', { slowDisk: SLOW, slowDatabase: SLOW }, 'warning disk_slow'],
  ['a rolled-back database', { databaseRollback: { ageMs: 5000 } }, 'warning database_rolled_back'],
  ['a rolled-back log', { lostLog: 'the data was rolled back' }, 'warning broker_recovering'],
  ['a hung disk', { diskStalledMs: 6000 }, 'error disk_slow'],
  ['a slow database', { slowDatabase: SLOW }, 'warning database_slow'],
  ['a limit at 80%', limit(80), 'healthy'],
  ['a limit at 81%', limit(81), 'warning limit_usage'],
  ['a limit at 100%', limit(100), 'error limit_usage'],
  ['an evicting limit at 100%', limit(100, 'kafka_groups_per_coordinator'), 'warning limit_usage'],
  ['a flush backlog at 51%', limit(51, 'unflushed_bytes'), 'warning limit_usage'],
  ['a schedule 10 s late', { lateSchedules: [{ topic: 'jobs', latenessMs: 10_000 }] }, 'healthy'],
  [
    'a schedule 11 s late',
    { lateSchedules: [{ topic: 'jobs', latenessMs: 11_000 }] },
    'warning schedules_late',
  ],
  ['another version', { version: '9.0.0' }, 'warning versions_differ'],
  ['omitted idle groups', { kafkaGroupsOmitted: { idle: 80_000, live: 0 } }, 'warning idle_groups'],
  ['omitted live groups', { groupsOmitted: { idle: 0, live: 1 } }, 'unknown'],
])('the verdict on a broker with %s', async (_name, report, expected) => {
  expect(await judged(report)).toBe(expected)
})

test.each([
  [{ expiresAt: NOW + 1 }, 'healthy'],
  [{ expiresAt: NOW }, 'warning schedules_orphaned'],
  [{ limit: { perSecond: 3, burst: 3 } }, 'healthy'],
  [{ limit: { perSecond: 2, burst: 3 } }, 'warning schedules_over_rate'],
])('a key with %j, and one tick per second on each broker, is %s', async (terms, expected) => {
  apply({ kind: 'create-access-key', at: 1, id: 'k', hash: '', scopes: ['publish:*'], ...terms })
  const scheduleKeys = [{ keyId: 'k', topic: 'jobs', count: 1, hourlyTicks: 3600 }]
  expect(await judged({ scheduleKeys }, { others: { ...IDLE, scheduleKeys } })).toBe(expected)
})

test('a limit that several brokers report is one problem, with the highest usage', async () => {
  const { problems } = await health(limit(85), { others: { ...IDLE, ...limit(90) } })
  expect(problems).toMatchObject([{ summary: 'The limit partitions is 90% used' }])
})

test.each([
  [60_000, 60_000, [], 'warning group_uncommitted'],
  [59_000, 60_000, [], 'healthy'],
  [60_000, 59_000, [], 'healthy'],
  [60_000, 60_000, [9000], 'healthy'],
])(
  'a Kafka group of age %d, with a message of age %d and the offsets %j, is %s',
  async (ageMs, messageAgeMs, committed, expected) => {
    const offsets = committed.map((offset) => [groupId, offset] as const)
    const group = { group: 'g', state: 'Stable', memberCount: 1, topics: ['jobs'], offsets, ageMs }
    expect(await judged({ kafkaGroups: [group] }, { messageAgeMs })).toBe(expected)
  },
)

test.each<[string, NonNullable<Conditions['leaderClock']>, string]>([
  ['is within the thresholds', { now: NOW + 1000, offsetMs: 500 }, 'healthy'],
  ['is fast', { now: NOW + 1001 }, 'warning clock_skew'],
  ['is slow', { now: NOW - 1001 }, 'warning clock_skew'],
  ['differs from NTP', { now: NOW, offsetMs: -501 }, 'warning clock_skew'],
  ['is not reported', new BrokerError('BROKER_UNREACHABLE', 'timed out'), 'unknown'],
])('the verdict on a clock that %s', async (_name, leaderClock, expected) => {
  expect(await judged({}, { leaderClock })).toBe(expected)
})

test('differing replicas are an error until they are repaired or deleted, and a warning for an hour', async () => {
  const old = { groupId, from: 0, to: 50, brokers: [2], isRepaired: false, ageMs: HOUR_MS }
  const repaired = { ...old, isRepaired: true, ageMs: 0 }
  expect(await judged({ differences: [old, repaired] })).toBe('error replicas_differ')
  expect(await judged({ differences: [repaired] })).toBe('warning replicas_differ')
  expect(await judged({ differences: [{ ...old, isRepaired: true }] })).toBe('healthy')
  expect(await judged({ differences: [old], partitions: [{ groupId, start: 50, end: 60 }] })).toBe('healthy')
})

test('damage is an error if it is lost or its repair is overdue, and a warning for an hour after the repair', async () => {
  const verdictOn = (state: 'lost' | 'repairing' | 'repaired', ageMs: number) =>
    judged({ damage: [{ groupId, from: 0, to: 50, state, ageMs }] })
  expect(await verdictOn('lost', 0)).toBe('error storage_damaged')
  expect(await verdictOn('repairing', HOUR_MS)).toBe('error storage_damaged')
  expect(await verdictOn('repairing', 0)).toBe('warning storage_damaged')
  expect(await verdictOn('repaired', 0)).toBe('warning storage_damaged')
  expect(await verdictOn('repaired', HOUR_MS)).toBe('healthy')
})

test('lost audit events are not reported as repaired, also after a later repair', async () => {
  const { problems } = await health({
    damage: [
      { table: 'topics', state: 'repaired', ageMs: 0 },
      { table: 'audit_events', state: 'skipped', ageMs: 1000 },
    ],
  })
  expect(problems).toMatchObject([{ detail: expect.stringContaining('older ones may be missing') }])
})

test('the replication lag of a broker is summed over the leaders', async () => {
  const report: BrokerStats = { ...IDLE, replicationLags: [[3, 1]] }
  const leader: Partial<BrokerStats> = { replicationLags: [[3, 10_000]] }
  expect(await judged(leader)).toBe('healthy')
  expect(await judged(leader, { others: report })).toBe('warning replica_lagging')
})

test('a broker needs a Kafka listener if other brokers have one', async () => {
  const kafka = [{ name: 'default', host: '127.0.0.1', port: 9092 }]
  const listen = (id: number) =>
    apply({
      kind: 'update-broker',
      at: 1,
      id,
      host: '127.0.0.1',
      port: 7000 + id,
      uuid: String(id).repeat(32),
      kafka,
    })
  listen(1)
  listen(2)
  expect((await health()).problems).toMatchObject([{ kind: 'kafka_listener_missing', broker_id: 3 }])
  listen(3)
  expect(await judged()).toBe('healthy')
})

describe('fault tolerance', () => {
  const metadataGroup = { voters: [1, 2, 3], missing: [] }
  const reasons = async (leader: Partial<BrokerStats> = { metadataGroup }, conditions: Conditions = {}) =>
    (await health(leader, { ...conditions, expectsFaultTolerance: true })).problems.find(
      ({ kind }) => kind === 'not_fault_tolerant',
    )?.detail

  beforeEach(() => createCluster([1, 2, 3], [1, 2, 3]))

  test('needs three hosts', async () => {
    expect(await reasons()).toBeUndefined()
    createCluster([1, 2, 3], [1, 2, 2])
    expect(await reasons()).toContain('on 2 machines')
  })

  test('needs a quorum without any one PostgreSQL server', async () => {
    const on = (databaseServer: string | null, others: string) =>
      reasons({ metadataGroup, databaseServer }, { others: { ...IDLE, databaseServer: others } })
    expect(await on('a', 'a')).toContain('Brokers 1, 2, 3 share one PostgreSQL server')
    expect(await on('a', 'b')).toContain('Brokers 2, 3 share one PostgreSQL server')
    expect(await reasons({ metadataGroup, databaseServer: 'a' })).toBeUndefined()
    expect(await reasons({ metadataGroup, databaseServer: null })).toContain('Broker 1 has not identified')
  })

  test('needs three in-sync metadata voters on different hosts', async () => {
    createCluster([1, 2, 3, 4], [1, 2, 3, 3])
    for (const change of [{ voters: [1, 2] }, { voters: [1, 3, 4] }, { missing: [3] }])
      expect(await reasons({ metadataGroup: { ...metadataGroup, ...change } })).toContain(
        'too few in-sync voters',
      )
    expect(await reasons({})).toContain('unknown')
    expect(await reasons(undefined, { refresh: () => Promise.reject(new Error('no leader')) })).toContain(
      'unknown',
    )
  })

  test('needs three in-sync replicas of every partition, also after its move', async () => {
    for (const partitions of [[], [{ groupId, start: 0, end: 1, missing: [2] }]])
      expect(await reasons({ metadataGroup, partitions })).toContain('jobs.1')
    apply({ kind: 'move-replicas', at: 1, groupId, target: [1, 2] })
    expect(await reasons()).toContain('too few in-sync replicas')
    apply({ kind: 'alter-topic', at: 1, topic: 'jobs', replicationFactor: 2 })
    expect(await reasons()).toContain('a replication factor below 3')
  })
})

test('two brokers lack a third replica, but a single broker is healthy', async () => {
  createCluster([1, 2])
  expect(await judged()).toBe('warning missing_replicas')
  createCluster([1])
  expect(await judged()).toBe('healthy')
})

describe('the verdict is unknown', () => {
  test.each<[string, Conditions]>([
    ['a broker responds with an error', { others: new BrokerError('OVERLOADED', 'busy') }],
    ['a broker reports no disk space', { others: { partitions: [], kafkaGroups: [], groupLogs: [] } }],
    ['the metadata has no leader', { refresh: () => Promise.reject(new Error('no leader')) }],
  ])('if %s, unless there is an error', async (_name, conditions) => {
    expect(await judged({}, conditions)).toBe('unknown')
    expect(await judged(limit(90), conditions)).toBe('unknown limit_usage')
    expect(await judged(limit(100), conditions)).toBe('error limit_usage')
  })

  test('while the history is too short to judge an old backlog', async () => {
    addGroup('billing', { lag: 5 })
    expect(await judged()).toBe('healthy')
    expect(await judged({}, { messageAgeMs: HOUR_MS })).toBe('unknown')
  })

  test('in the metrics if the evaluation fails', async () => {
    const metrics = new Metrics({ component: 'read-manager', logger })
    describeHealth(metrics, () => Promise.reject(new Error('failed')))
    expect(await metrics.text()).toMatch(/^sluice_health\{.*verdict="unknown".*\} 1$/m)
  })
})

const FAILURES = { firstAgeMs: 20_000, lastAgeMs: 1000, deliveryAgesMs: [21_000, 22_000, 23_000] }

test.each<[string, Partial<typeof FAILURES>, Partial<AttemptStats>, string]>([
  ['only failures', {}, {}, 'error group_failing'],
  ['an earlier success at another broker', {}, { successAgeMs: 30_000 }, 'error group_failing'],
  ['a later success at another broker', {}, { successAgeMs: 15_000 }, 'healthy'],
  ['one poison message', { deliveryAgesMs: [21_000] }, {}, 'healthy'],
  ['failures that have just begun', { firstAgeMs: 2000 }, {}, 'healthy'],
  ['failures that ended long ago', { lastAgeMs: HOUR_MS }, {}, 'healthy'],
])('the verdict on a group with %s', async (_name, failures, elsewhere, expected) => {
  addGroup('billing', {})
  const attempts = [{ consumerId: 1, failures: { ...FAILURES, ...failures } }]
  const others = { ...IDLE, attempts: [{ consumerId: 1, ...elsewhere }] }
  expect(await judged({ attempts }, { others })).toBe(expected)
})

test.each([
  [59_000, 1000, 'healthy'],
  [60_000, 30_000, 'warning handler_hung'],
  [HOUR_MS, HOUR_MS, 'healthy'],
])('a message in flight for %i ms with a lease of %i ms is %s', async (inFlightMs, leaseMs, expected) => {
  addGroup('billing', { lag: 1, inFlight: 1, inFlightMs }, { leaseMs })
  expect(await judged()).toBe(expected)
})

test('what holds back deletion is named after an hour', async () => {
  const deletionHolds = [{ groupId, offset: 7, holder: 'group billing' }]
  expect(await judged({ deletionHolds }, { messageAgeMs: HOUR_MS - 1 })).toBe('healthy')
  expect((await health({ deletionHolds }, { messageAgeMs: HOUR_MS })).problems).toMatchObject([
    { kind: 'deletion_held', topic: 'jobs', summary: expect.stringContaining('group billing') },
  ])
})

test('a group that keeps a topic above a default limit is named at once', async () => {
  const deletionHolds = [{ groupId, offset: 7, holder: 'group billing', exceedsDefault: true }]
  expect((await health({ deletionHolds }, { messageAgeMs: 1000 })).problems).toMatchObject([
    {
      kind: 'deletion_held',
      summary: 'Deletion in jobs is held back by group billing',
      detail: expect.stringContaining('default retention'),
    },
  ])
})

test.each([
  [100_000, 1, 120_000, 0, 'warning deletion_held'],
  [1000, GIB / 4, 120_000, 0, 'warning deletion_held'],
  [99_999, GIB / 4 - 1, HOUR_MS - 1, 0, 'healthy'],
  [100_000, GIB, 119_999, 0, 'healthy'],
  [100_000, GIB, 1_199_999, 600_000, 'healthy'],
])(
  'under a retention of a minute, a job that retains %i messages with %i bytes at the age of %i ms, on a broker that keeps them for %i ms, is %s',
  async (finishedCount, estimatedBytes, messageAgeMs, periodMsMin, expected) => {
    apply({
      kind: 'create-topic',
      at: 1,
      topic: 'mail',
      partitions: 1,
      settings: { retentionAckedMs: 60_000 },
    })
    const held = state.partition('mail', 1)!.groupId
    const partitions = [groupId, held].map((id) => ({ groupId: id, start: 0, end: 200_000 }))
    const job = { timestamp: 5, finishedCount, estimatedBytes, periodMsMin }
    const deletionHolds = [{ groupId: held, offset: 7, holder: 'group billing', job }]
    expect(await judged({ partitions, deletionHolds }, { messageAgeMs })).toBe(expected)
  },
)

test('a group whose results were evicted early is named for an hour', async () => {
  addGroup('billing', {})
  const evicted = (ageMs: number) => ({
    evictedResults: [{ consumerId: 1, keptMs: 5000, isDiskFull: false, ageMs }],
  })
  expect((await health(evicted(0))).problems).toMatchObject([
    { kind: 'results_evicted', detail: expect.stringMatching(/group billing.*BROKER_JOB_RESULT_DISK_BYTES/) },
  ])
  expect(await judged(evicted(HOUR_MS))).toBe('healthy')
})

test('a full priority index is a warning that names the partition and the effect', async () => {
  const limits = [{ name: 'prioritised_jobs_per_partition', used: 100, max: 100, subject: 'jobs.1' }]
  expect((await health({ limits })).problems).toMatchObject([
    {
      kind: 'limit_usage',
      severity: 'warning',
      detail: expect.stringMatching(/jobs\.1.*delivery continues, but newer jobs cannot overtake/),
    },
  ])
})

test('a dead consumer that blocks shrinking is named', async () => {
  expect((await health({ shrinkBlocks: [{ groupId, count: 3000, consumerId: 7 }] })).problems).toMatchObject([
    { kind: 'shrink_blocked', topic: 'jobs', detail: expect.stringContaining('consumer 7') },
  ])
})

describe('an open transaction', () => {
  const holding = (ageMs: number) => ({
    transactionHolds: [{ groupId, offset: 8000, transactionalId: 'pay-1', ageMs, timeoutMs: 120_000 }],
  })

  test.each([
    [9999, 'healthy'],
    [10_000, 'warning'],
    [150_000, 'warning'],
    [150_001, 'error'],
  ])('of age %i ms makes the verdict %s', async (ageMs, verdict) => {
    expect(await health(holding(ageMs))).toMatchObject({ verdict })
  })

  test('is reported with its access key', async () => {
    const transactionHolds = holding(90_000).transactionHolds.map((hold) => ({ ...hold, keyId: 'k3y' }))
    expect((await health({ transactionHolds })).problems).toMatchObject([
      { summary: 'Transaction "pay-1" of access key k3y has been open for 90 s' },
    ])
  })

  test('is ignored if a deposed leader reports it', async () => {
    expect(await health({}, { others: { ...IDLE, ...holding(90_000) } })).toMatchObject({
      verdict: 'healthy',
    })
  })

  test.each([
    [8000, 'warning'],
    [7999, 'unknown'],
  ])('explains a stall only at the stable offset: at %i, the verdict is %s', async (first, verdict) => {
    addGroup('billing', { first, lag: 9000 - first })
    expect(await health(holding(90_000), { messageAgeMs: 90_000 })).toMatchObject({
      verdict,
      problems: [
        {
          summary: 'Transaction "pay-1" has been open for 90 s',
          detail: expect.stringMatching(
            /1,000 messages in jobs.1.*sluice transaction abort.*Flink has already checkpointed/,
          ),
        },
      ],
    })
  })
})

test('abandoned groups are combined, and come after live groups and a group that has just stopped', async () => {
  addGroup('billing', { lag: 3 })
  for (let i = 0; i < 1000; i++) {
    addGroup(`yesterday-${i}`, { lag: 9000 }, { silentMs: 24 * HOUR_MS })
    addGroup(`last-month-${i}`, { lag: 9000 }, { silentMs: 720 * HOUR_MS })
  }
  addGroup('stopped', { lag: 1 }, { silentMs: 60_000 })
  const found = await health({ attempts: [{ consumerId: 1, failures: FAILURES }] })
  expect(found.problems[1]!.instances).toHaveLength(20)
  expect(found.problems[1]!.instances![0]).toMatchObject({ group: 'stopped', topic: 'jobs' })
  expect(found).toMatchObject({
    problem_count: 2002,
    problems: [
      { kind: 'group_failing', group: 'billing' },
      {
        severity: 'error',
        summary: '1,001 groups have no live member',
        detail: expect.stringContaining('Group stopped'),
      },
      { severity: 'warning', count: 1000 },
    ],
  })
})

test('a problem lists up to 100 affected topics, and names ten in its text', async () => {
  const names = Array.from({ length: 101 }, (_, i) => `t${i}`)
  for (const topic of names) apply({ kind: 'create-topic', at: 1, topic, partitions: 2 })
  const lost = { from: 0, to: 50, state: 'lost', ageMs: 0 } as const
  const { problems } = await health({
    damage: ['t1', 't2'].map((topic) => ({ ...lost, groupId: state.partition(topic, 1)!.groupId })),
    lateSchedules: names.slice(0, 30).map((topic) => ({ topic, latenessMs: HOUR_MS })),
    scheduleKeys: ['t3', 't4'].map((topic) => ({ keyId: 'revoked', topic, count: 1, hourlyTicks: 1 })),
  })
  expect(problems).toMatchObject([
    { kind: 'no_leader', topics: names.slice(0, 100), topic_count: 101 },
    { kind: 'storage_damaged', topics: ['t1', 't2'] },
    { kind: 'schedules_late', topics: names.slice(0, 30) },
    { kind: 'schedules_orphaned', topics: ['t4', 't3'] },
  ])
  expect(problems[0]!.detail).toMatch(/Affected topics: t0, .* t9 and 91 more\.$/)
})

test('a summary names a group together with its topic', async () => {
  addGroup('workers', { lag: 1 }, { silentMs: HOUR_MS })
  expect((await health()).problems).toMatchObject([{ summary: 'Group workers in jobs has no live member' }])
})
