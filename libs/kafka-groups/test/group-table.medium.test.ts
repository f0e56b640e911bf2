import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { ErrorCode } from '@sluice/kafka-protocol'
import { ClassicGroup } from '../src/classic-group.js'
import {
  ANONYMOUS,
  type CommittedOffset,
  GROUP_LIMITS,
  type GroupLimits,
  type GroupRecord,
  GroupTable,
  type JoinResult,
  type MemberClaim,
  type MemberRecord,
  type Principal,
  StoredGroups,
  type SyncResult,
} from '../src/index.js'

const GROUP = 'billing'
const NO_MEMBER: MemberClaim = { memberId: '', instanceId: null, generation: -1 }

let now: number
let log: [GroupRecord, number][]
let removed: string[]
let connected: Map<string, number>
let queueIds: Map<string, string>
let partitionCount: number
let revoked: string[]
let table: GroupTable
let idCount = 0

beforeEach(() => {
  now = 0
  log = []
  removed = []
  revoked = []
  partitionCount = 0
  connected = new Map()
  queueIds = new Map()
  load()
})

afterEach(() => table.checkConsistency())

function load(limits: Partial<GroupLimits> = {}): void {
  const stored = new StoredGroups()
  for (const [record, at] of log) stored.apply(record, at)
  table = new GroupTable(stored, {
    limits: { ...GROUP_LIMITS, ...limits },
    now: () => now,
    uniqueId: () => String(++idCount),
    append: (record, at) => log.push([record, at]),
    date: () => 1_700_000_000_000 + now,
    expiryDate: () => 1_700_000_000_000 + now,
    connected,
    queueIdOf: (topic) => queueIds.get(topic),
    topicIdOf: () => undefined,
    isDeleted: () => false,
    partitionCountOf: () => partitionCount,
    isRevoked: (id) => revoked.includes(id),
    onRemoved: (cause, groups) => removed.push(...groups.map((group) => `${cause} ${group}`)),
  })
}

function advance(ms: number): void {
  now += ms
  table.tick()
}

function protocols(...names: string[]): MemberRecord['protocols'] {
  return names.map((name) => ({ name, metadata: `${name} metadata` }))
}

/** Returns the list to which the response is added. */
function join(
  fields: Partial<MemberRecord> = {},
  {
    group = GROUP,
    protocolType = 'consumer',
    canRetryWithId = false,
    canSkipAssignment = false,
    principal = ANONYMOUS,
  } = {},
): JoinResult[] {
  const results: JoinResult[] = []
  const member = {
    memberId: '',
    instanceId: null,
    clientId: 'app',
    clientHost: '127.0.0.1',
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 5000,
    topics: ['orders'],
    protocols: protocols('range'),
    ...fields,
  }
  table.join(group, { member, protocolType, canRetryWithId, canSkipAssignment, principal }, (result) =>
    results.push(result),
  )
  return results
}

function sync(claim: MemberClaim, assignments: [string, string][] = [], protocol = 'range'): SyncResult[] {
  const results: SyncResult[] = []
  const request = { ...claim, protocolType: null, protocol, assignments: new Map(assignments) }
  table.sync(GROUP, request, (result) => results.push(result))
  return results
}

function claimOf([result]: JoinResult[], instanceId: string | null = null): MemberClaim {
  return { memberId: result!.memberId, generation: result!.generation, instanceId }
}

/** Forms a group of a leader and a follower, whose assignments are `first` and `second`. */
function formGroup(instanceIds: (string | null)[] = [null, null]): [MemberClaim, MemberClaim] {
  const joins = instanceIds.map((instanceId) => join({ instanceId }))
  advance(GROUP_LIMITS.initialRebalanceDelayMs)
  const [a, b] = joins.map((results, i) => claimOf(results, instanceIds[i])) as [MemberClaim, MemberClaim]
  sync(a, [
    [a.memberId, 'first'],
    [b.memberId, 'second'],
  ])
  return [a, b]
}

function offset(fields: Partial<CommittedOffset> = {}): CommittedOffset {
  return { topicId: 'id', topic: 'orders', partition: 0, offset: 7, leaderEpoch: 2, metadata: '', ...fields }
}

describe('joining', () => {
  test('a client that can retry receives its id first, and the id expires with the session timeout', () => {
    const [first] = join({}, { canRetryWithId: true })
    const [second] = join({}, { canRetryWithId: true })
    expect(first!.errorCode).toBe(ErrorCode.MEMBER_ID_REQUIRED)
    const joined = join({ memberId: first!.memberId }, { canRetryWithId: true })
    advance(10_000)
    expect(joined).toMatchObject([{ errorCode: ErrorCode.NONE, memberId: first!.memberId, generation: 1 }])
    expect(join({ memberId: second!.memberId })).toMatchObject([{ errorCode: ErrorCode.UNKNOWN_MEMBER_ID }])
  })

  test('each new member extends the initial delay, and only the leader receives the members', () => {
    const a = join({ protocols: protocols('range', 'sticky') })
    advance(200)
    const b = join({ protocols: protocols('own', 'sticky', 'range') })
    const c = join({ protocols: protocols('sticky', 'range') })
    advance(200)
    expect(a).toEqual([])
    advance(100)
    expect(a[0]).toMatchObject({ generation: 1, protocol: 'sticky', leader: a[0]!.memberId })
    expect(a[0]!.members.map(({ metadata }) => metadata)).toEqual(Array(3).fill('sticky metadata'))
    expect([...b, ...c].map(({ members }) => members)).toEqual([[], []])
  })

  test.each([
    ['INCONSISTENT_GROUP_PROTOCOL', { protocols: protocols('sticky') }, {}],
    ['INCONSISTENT_GROUP_PROTOCOL', { protocols: [] }, { group: 'new' }],
    ['INCONSISTENT_GROUP_PROTOCOL', {}, { protocolType: 'connect' }],
    ['INVALID_SESSION_TIMEOUT', { sessionTimeoutMs: 1 }, {}],
    ['INVALID_SESSION_TIMEOUT', { sessionTimeoutMs: 2 ** 31 - 1 }, {}],
    ['INVALID_GROUP_ID', {}, { group: '' }],
    ['UNKNOWN_MEMBER_ID', { memberId: 'stranger' }, { group: 'new' }],
    ['GROUP_MAX_SIZE_REACHED', { clientId: 'x'.repeat(GROUP_LIMITS.groupBytesMax) }, {}],
  ] as const)('a join that fails with %s changes nothing (case %#)', (name, fields, options) => {
    formGroup()
    const before = table.describe(GROUP)
    expect(join(fields, options)).toMatchObject([{ errorCode: ErrorCode[name] }])
    expect(table.describe(GROUP)).toEqual(before)
    expect(table.names()).toEqual([GROUP])
  })

  test('a full table rejects new groups and members, but lets members rejoin', () => {
    const [a] = formGroup()
    load({ groupsMax: 1, membersMax: 2 })
    expect(join()).toMatchObject([{ errorCode: ErrorCode.GROUP_MAX_SIZE_REACHED }])
    expect(join({}, { group: 'new' })).toMatchObject([{ errorCode: ErrorCode.GROUP_MAX_SIZE_REACHED }])
    expect(table.offsets.commit('new', NO_MEMBER, [offset()])).toEqual([ErrorCode.INVALID_COMMIT_OFFSET_SIZE])
    expect(join({ memberId: a.memberId })).toEqual([])
  })

  test("a follower's rejoin causes a rebalance only if its metadata has changed", () => {
    const [a, b] = formGroup()
    expect(join({ memberId: b.memberId })).toMatchObject([{ generation: 1 }])
    expect(table.heartbeat(GROUP, a)).toBe(ErrorCode.NONE)
    join({ memberId: b.memberId, protocols: [{ name: 'range', metadata: 'revoked' }] })
    expect(table.heartbeat(GROUP, a)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
  })

  test('a member that sends heartbeats but does not rejoin is removed at the rebalance timeout', () => {
    const [a, b] = formGroup()
    const rejoined = join({ memberId: a.memberId })
    advance(4999)
    expect(table.heartbeat(GROUP, b)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
    advance(1)
    expect(rejoined).toMatchObject([{ generation: 2, members: [{ memberId: a.memberId }] }])
    expect(table.heartbeat(GROUP, b)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  })

  test('a leader that sends no assignments is removed at the rebalance timeout', () => {
    const [a, b] = [join(), join()]
    advance(300)
    const synced = sync(claimOf(b))
    advance(5000)
    expect(synced).toMatchObject([{ errorCode: ErrorCode.REBALANCE_IN_PROGRESS }])
    expect(table.heartbeat(GROUP, claimOf(a))).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  })

  test('a sync with another protocol or with oversized assignments is rejected', () => {
    const joined = join()
    advance(300)
    const a = claimOf(joined)
    expect(sync(a, [], 'sticky')).toMatchObject([{ errorCode: ErrorCode.INCONSISTENT_GROUP_PROTOCOL }])
    const huge = 'x'.repeat(GROUP_LIMITS.groupBytesMax + 1)
    expect(sync(a, [[a.memberId, huge]])).toMatchObject([{ errorCode: ErrorCode.MESSAGE_TOO_LARGE }])
    expect(log).toEqual([])
  })

  test('closing the table ends parked requests with NOT_COORDINATOR', () => {
    const joined = join()
    table.close()
    expect(joined).toMatchObject([{ errorCode: ErrorCode.NOT_COORDINATOR }])
  })
})

describe('static members', () => {
  test('a restarted leader takes over its assignment without a rebalance, and fences its predecessor', () => {
    const [a, b] = formGroup(['a', 'b'])
    const restarted = join({ instanceId: 'a' })
    expect(restarted).toMatchObject([{ generation: 1, leader: a.memberId, members: [] }])
    load()
    expect(sync(claimOf(restarted, 'a'))).toMatchObject([{ assignment: 'first' }])
    expect(table.heartbeat(GROUP, b)).toBe(ErrorCode.NONE)
    expect(table.offsets.commit(GROUP, a, [offset()])).toEqual([ErrorCode.FENCED_INSTANCE_ID])
    expect(join({ memberId: a.memberId, instanceId: 'a' })).toMatchObject([
      { errorCode: ErrorCode.FENCED_INSTANCE_ID },
    ])
  })

  test('a member that restarts during a rebalance is not fenced by the next coordinator', () => {
    const [a] = formGroup(['a', 'b'])
    join({ memberId: a.memberId, instanceId: 'a' })
    const restarted = claimOf(join({ instanceId: 'b' }), 'b')
    load()
    expect(table.heartbeat(GROUP, restarted)).toBe(ErrorCode.ILLEGAL_GENERATION)
  })

  test('a member that commits without its member id is told to rejoin, and is not fenced', () => {
    const [a] = formGroup(['a', 'b'])
    expect(table.offsets.commit(GROUP, { ...a, memberId: '' }, [offset()])).toEqual([
      ErrorCode.UNKNOWN_MEMBER_ID,
    ])
  })

  test('a restart with other topics causes a rebalance', () => {
    const [a] = formGroup(['a', 'b'])
    join({ instanceId: 'b', topics: ['refunds'] })
    expect(table.heartbeat(GROUP, a)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
  })

  test('a member that misses a rebalance stays, until it is removed by its instance id', () => {
    const [, b] = formGroup(['a', 'b'])
    const rejoined = join({ memberId: b.memberId, instanceId: 'b', protocols: protocols('range', 'new') })
    advance(5000)
    expect(rejoined).toMatchObject([
      { leader: b.memberId, members: [{ instanceId: 'a' }, { instanceId: 'b' }] },
    ])
    expect(table.leave(GROUP, [{ memberId: '', instanceId: 'a' }])).toEqual([ErrorCode.NONE])
    expect(table.leave(GROUP, [{ memberId: '', instanceId: 'a' }])).toEqual([ErrorCode.UNKNOWN_MEMBER_ID])
  })
})

describe('offsets', () => {
  test('a member commits while a rebalance is prepared, but not once the next generation has begun', () => {
    const [a, b] = formGroup()
    const rejoined = join({ memberId: a.memberId })
    expect(table.offsets.commit(GROUP, b, [offset()])).toEqual([ErrorCode.NONE])
    join({ memberId: b.memberId })
    const late = [offset({ offset: 9 })]
    expect(table.offsets.commit(GROUP, b, late)).toEqual([ErrorCode.ILLEGAL_GENERATION])
    expect(table.offsets.commit(GROUP, claimOf(rejoined), late)).toEqual([ErrorCode.REBALANCE_IN_PROGRESS])
    expect(table.stored.offsets(GROUP)).toEqual([offset()])
  })

  test('a client without membership commits only while the group is empty', () => {
    expect(table.offsets.commit(GROUP, NO_MEMBER, [offset()])).toEqual([ErrorCode.NONE])
    formGroup()
    expect(table.offsets.commit(GROUP, NO_MEMBER, [offset()])).toEqual([ErrorCode.UNKNOWN_MEMBER_ID])
  })

  test('an oversized offset is rejected alone, and a full table still accepts newer offsets', () => {
    const oversized = offset({ partition: 1, metadata: 'x'.repeat(4097) })
    expect(table.offsets.commit(GROUP, NO_MEMBER, [oversized, offset()])).toEqual([
      ErrorCode.OFFSET_METADATA_TOO_LARGE,
      ErrorCode.NONE,
    ])
    load({ stateBytesMax: table.stored.sizeBytes })
    expect(table.offsets.commit(GROUP, NO_MEMBER, [offset({ partition: 1 }), offset({ offset: 9 })])).toEqual(
      [ErrorCode.INVALID_COMMIT_OFFSET_SIZE, ErrorCode.NONE],
    )
  })

  test('starting offsets create no group, and never replace a commit', () => {
    const seeds = [offset({ offset: 1 }), offset({ partition: 1, offset: 1 })]
    table.offsets.seed(GROUP, seeds)
    expect(table.stored.offsets(GROUP)).toEqual([])
    table.offsets.commit(GROUP, NO_MEMBER, [offset()])
    table.offsets.seed(GROUP, seeds)
    expect(table.stored.offsets(GROUP)).toEqual([offset(), seeds[1]])
  })

  test('offsets are deleted only for topics that no member subscribes to', () => {
    const [a] = formGroup()
    const offsets = [offset(), offset({ topicId: 'other', topic: 'refunds' })]
    table.offsets.commit(GROUP, a, offsets)
    expect(table.offsets.delete(GROUP, offsets).errorCodes).toEqual([
      ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC,
      ErrorCode.NONE,
    ])
    load()
    expect(table.stored.offsets(GROUP)).toEqual([offset()])
    expect(table.offsets.delete('unknown', offsets).errorCode).toBe(ErrorCode.GROUP_ID_NOT_FOUND)
  })

  test('a group can be deleted as soon as its last session has expired', () => {
    formGroup()
    now += 10_000
    expect(table.deleteGroup(GROUP)).toBe(ErrorCode.NONE)
  })

  test('a group is deleted only when it is empty', () => {
    const [a] = formGroup()
    table.offsets.commit(GROUP, a, [offset()])
    expect(table.deleteGroup(GROUP)).toBe(ErrorCode.NON_EMPTY_GROUP)
    advance(10_000)
    expect(table.deleteGroup(GROUP)).toBe(ErrorCode.NONE)
    load()
    expect(table.deleteGroup(GROUP)).toBe(ErrorCode.GROUP_ID_NOT_FOUND)
    expect(table.stored.sizeBytes).toBe(0)
  })

  test('an empty group keeps its offsets permanently, and is dropped once their topic is deleted', () => {
    const [a, b] = formGroup()
    table.offsets.commit(GROUP, a, [offset()])
    table.leave(GROUP, [a])
    table.leave(GROUP, [b])
    advance(365 * 24 * 3_600_000)
    expect(table.describe(GROUP)).toMatchObject({ state: 'Empty', protocolType: 'consumer' })
    table.offsets.dropTopics((topicId) => topicId === 'id')
    advance(1)
    load()
    expect(table.names()).toEqual([])
  })
})

describe('idle groups', () => {
  function commitEach(...groups: string[]): number[] {
    return groups.flatMap((group) => {
      advance(1)
      return table.offsets.commit(group, NO_MEMBER, [offset()])
    })
  }

  test('a tick does not visit them', () => {
    commitEach('a', 'b')
    table.leave('b', [claimOf(join({}, { group: 'b', canRetryWithId: true }))])
    formGroup()
    const tick = jest.spyOn(ClassicGroup.prototype, 'tick')
    advance(1)
    expect(tick).toHaveBeenCalledTimes(1)
    tick.mockRestore()
  })

  test('a commit or a join evicts the longest-idle one, also after a failover', () => {
    commitEach('a', 'b', 'c', 'a')
    advance(GROUP_LIMITS.inUseMs)
    load({ groupsMax: 3 })
    expect(commitEach('d')).toEqual([ErrorCode.NONE])
    formGroup()
    expect(removed).toEqual(['evicted b', 'evicted c'])
    load()
    expect(table.names()).toEqual(['a', 'd', GROUP])
  })

  test('growth evicts only as many as it needs, and none if that would not be enough', () => {
    commitEach('a', 'b', 'c', 'd')
    load({ stateBytesMax: table.shares.peakLoad.sizeBytes })
    expect(table.offsets.commit('a', NO_MEMBER, [offset({ metadata: 'x'.repeat(4000) })])).toEqual([
      ErrorCode.INVALID_COMMIT_OFFSET_SIZE,
    ])
    expect(removed).toEqual([])
    table.offsets.commit(
      'a',
      NO_MEMBER,
      [1, 2, 2].map((partition) => offset({ partition })),
    )
    expect(removed).toEqual(['evicted b', 'evicted c'])
    expect(table.stored.offsets('a')).toHaveLength(3)
  })

  test('a rejected request evicts none', () => {
    commitEach('a')
    load({ groupsMax: 1 })
    table.offsets.commit('b', { ...NO_MEMBER, generation: 3 }, [offset()])
    table.offsets.commit('b', NO_MEMBER, [offset({ metadata: 'x'.repeat(4097) })])
    join({ memberId: 'unknown' })
    join({ protocols: [] })
    expect(table.names()).toEqual(['a'])
  })

  test('a group with members, a connected client or repeated commits is not evicted', () => {
    table.offsets.commit(GROUP, formGroup()[0], [offset()])
    commitEach('quiet', 'busy', 'busy')
    connected.set('quiet', 1)
    load({ groupsMax: 3 })
    expect(commitEach('new')).toEqual([ErrorCode.INVALID_COMMIT_OFFSET_SIZE])
    advance(GROUP_LIMITS.inUseMs)
    commitEach('new')
    expect(removed).toEqual(['evicted busy'])
  })

  test('they expire after their last commit or member, and a failover does not restart that time', () => {
    const limits = { offsetsRetentionMs: 5000, inUseMs: 100 }
    table.offsets.commit(GROUP, formGroup()[0], [offset()])
    commitEach('gone', 'renewed')
    advance(4000)
    load(limits)
    commitEach('renewed')
    advance(1000)
    expect(removed).toEqual(['expired gone'])
    advance(9000)
    load(limits)
    advance(4999)
    expect(table.names()).toEqual([GROUP])
    advance(1)
    expect(table.names()).toEqual([])
  })

  test('after a long outage, a client has time to commit before its group expires', () => {
    commitEach('gone', 'back')
    now += 10_000_000
    load({ offsetsRetentionMs: 1_000_000 })
    commitEach('back')
    advance(GROUP_LIMITS.inUseMs)
    expect(removed).toEqual(['expired gone'])
  })

  test('newer ones do not displace the groups in use from reports', () => {
    formGroup()
    commitEach('busy', 'busy', 'a', 'b', 'c')
    expect(table.recent(2)).toEqual({ inUse: [GROUP, 'busy'], unused: ['c', 'b'] })
  })
})

test('the lowest offset follows every change, and is 0 where a consuming group has no offset', () => {
  const lowest = (partition = 0) => table.lowestOffsets([offset({ partition })])[0]
  expect(lowest()).toBeUndefined()
  table.offsets.commit('a', NO_MEMBER, [offset()])
  expect([lowest(), lowest(1)]).toEqual([
    { group: 'a', offset: 7 },
    { group: 'a', offset: 0 },
  ])
  table.offsets.commit('b', NO_MEMBER, [offset({ partition: 1 })])
  expect(lowest()).toEqual({ group: 'b', offset: 0 })
  table.offsets.commit('b', NO_MEMBER, [offset({ offset: 9 })])
  expect(lowest()).toEqual({ group: 'a', offset: 7 })
  table.offsets.move('b', [offset({ offset: 2 })])
  expect(lowest()).toEqual({ group: 'b', offset: 2 })
  table.deleteGroup('b')
  expect(lowest()).toEqual({ group: 'a', offset: 7 })
  join()
  expect(lowest()).toEqual({ group: GROUP, offset: 0 })
})

describe('a work queue', () => {
  const held = () => table.lowestOffsets([offset()])[0]?.offset
  beforeEach(() => void queueIds.set('orders', 'id'))

  test.each<[string, () => unknown, number | undefined]>([
    ['commits', () => table.offsets.commit(GROUP, NO_MEMBER, [offset()]), 7],
    ['inherits offsets', () => table.offsets.seed(GROUP, [offset()]), 7],
    ['is deleted', () => table.deleteTopic(GROUP, 'orders'), undefined],
    ['expires', () => advance(GROUP_LIMITS.emptyRetentionMs), undefined],
  ])('is held by a group that left before its first commit, until it %s', (_, release, expected) => {
    formGroup()
    advance(10_000)
    log = table.stored.recordsOf(GROUP).map((record) => [record, table.stored.usedAt(GROUP)!])
    load({ offsetsRetentionMs: 2 * GROUP_LIMITS.emptyRetentionMs })
    advance(GROUP_LIMITS.emptyRetentionMs)
    expect(held()).toBe(0)
    release()
    expect(held()).toBe(expected)
  })

  test('is held by a group that subscribed while it was an ordinary topic', () => {
    queueIds.clear()
    formGroup()
    expect(table.stored.hasOffsets(GROUP)).toBe(false)
    queueIds.set('orders', 'id')
    table.followTopics()
    advance(10_000)
    expect(held()).toBe(0)
  })

  test('cannot be joined without room to store the subscription', () => {
    join()
    log = []
    load({ stateBytesMax: table.shares.peakLoad.sizeBytes - 1 })
    expect(join()).toMatchObject([{ errorCode: ErrorCode.GROUP_MAX_SIZE_REACHED }])
    expect(log).toEqual([])
  })

  test('has its groups evicted last', () => {
    load({ groupsMax: 2 })
    table.offsets.commit('worker', NO_MEMBER, [offset()])
    table.offsets.commit('tail', NO_MEMBER, [offset({ topicId: 'other', topic: 'logs' })])
    for (const group of ['a', 'b']) table.offsets.commit(group, NO_MEMBER, [offset()])
    expect(removed).toEqual(['evicted tail', 'evicted worker'])
  })
})

describe('a topic that a live group no longer subscribes to', () => {
  const limits = { offsetsRetentionMs: 5000 }
  const old = offset({ topicId: 'other', topic: 'refunds' })
  let members: MemberClaim[]
  beforeEach(() => {
    load(limits)
    table.offsets.commit(GROUP, NO_MEMBER, [offset(), old])
    members = formGroup()
    advance(4000)
  })

  test('can be deleted from the group', () => {
    expect(table.deleteTopic(GROUP, 'orders')).toBe(ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC)
    expect(table.deleteTopic(GROUP, 'refunds')).toBe(ErrorCode.NONE)
    expect(table.stored.offsets(GROUP)).toEqual([offset()])
  })

  test('expires, and a failover does not restart that time', () => {
    expect(removed).toEqual([])
    load(limits)
    advance(1000)
    expect(removed).toEqual(['expired billing in refunds'])
    expect(table.stored.offsets(GROUP)).toEqual([offset()])
  })

  test.each<[string, () => unknown]>([
    ['commit', () => table.offsets.commit(GROUP, members[0]!, [old])],
    ['subscriber', () => join({ topics: ['refunds'] })],
  ])('is renewed by a %s', (_, renew) => {
    renew()
    load(limits)
    advance(1000)
    expect(removed).toEqual([])
    advance(5000)
    expect(removed).toHaveLength(1)
  })
})

describe.each([false, true])('a restarted static leader (can skip assignment: %s)', (canSkipAssignment) => {
  const restart = () => join({ instanceId: 'a' }, { canSkipAssignment })
  const firstPartition = Buffer.from('\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0').toString('base64')
  const assign = (leader: MemberClaim) => sync(leader, [[leader.memberId, firstPartition]])
  beforeEach(() => {
    partitionCount = 1
    const joined = restart()
    advance(GROUP_LIMITS.initialRebalanceDelayMs)
    assign(claimOf(joined))
  })

  test('keeps its assignment, and learns that it leads if it can skip', () => {
    const joined = restart()
    const { leader, memberId, members, skipAssignment = false } = joined[0]!
    expect([leader === memberId, members.length > 0, skipAssignment]).toEqual(
      Array(3).fill(canSkipAssignment),
    )
    table.followTopics()
    expect(sync(claimOf(joined))).toMatchObject([{ assignment: firstPartition }])
  })

  test.each([false, true])('rebalances for a new partition (after a failover: %s)', (failsOver) => {
    const leader = claimOf(restart())
    partitionCount = 2
    if (failsOver) load()
    table.followTopics()
    expect(table.heartbeat(GROUP, leader)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
  })

  test('rebalances once for a partition that was added while it was down, even if it stays unassigned', () => {
    partitionCount = 2
    table.followTopics()
    assign(claimOf(restart()))
    table.followTopics()
    expect(table.describe(GROUP)).toMatchObject({ state: 'Stable', generation: 2 })
  })
})

describe('shares', () => {
  const limits = { groupsMax: 30, stateBytesMax: 60_000 }
  const key = (id: string, mayConsume = true): Principal => ({ id, mayConsume: () => mayConsume })
  const commit = (group: string, principal: Principal, metadata = '') =>
    table.offsets.commit(group, NO_MEMBER, [offset({ metadata })], principal)[0]
  const names = Array.from({ length: 300 }, (_, i) => `run-${i}`)
  const flood = (principal: Principal) => names.map((name) => commit(`${principal.id}-${name}`, principal))
  const principal = key('greedy')
  const narrow = { ...principal, isNarrow: true }
  const large = { clientId: 'x'.repeat(3000) }
  beforeEach(() => load(limits))

  function joinAndSync(assignment: string): void {
    const joins = names.map((group) => join(large, { group, principal }))
    advance(GROUP_LIMITS.initialRebalanceDelayMs)
    for (const [i, joined] of joins.entries()) {
      const claim = claimOf(joined)
      const assignments = new Map([[claim.memberId, assignment]])
      table.sync(
        names[i]!,
        { ...claim, protocolType: null, protocol: null, assignments, principal },
        () => undefined,
      )
    }
  }

  test.each<[string, () => unknown]>([
    ['idle groups', () => flood(principal)],
    ['groups in use', () => names.map((name) => [commit(name, principal), commit(name, principal)])],
    ['offset metadata', () => names.map((name) => commit(name, principal, 'x'.repeat(4000)))],
    ['members', () => names.map(() => join(large, { group: 'big', principal }))],
    ['pending members', () => names.map(() => join({}, { group: 'big', principal, canRetryWithId: true }))],
    ['generations', () => joinAndSync('')],
    ['assignments', () => joinAndSync('x'.repeat(9000))],
  ])("a flood of %s spares other keys' groups and leaves them room, also after a failover", (_, fill) => {
    commit('old', ANONYMOUS)
    commit(GROUP, key('other'))
    for (const fresh of ['first', 'second']) {
      fill()
      expect(table.shares.peakLoad.sizeBytes).toBeLessThan(1.05 * limits.stateBytesMax)
      expect(commit(fresh, key('other'), 'x'.repeat(1000))).toBe(ErrorCode.NONE)
      expect(join({}, { principal: key('other') })).toEqual([])
      log = table.stored
        .names()
        .flatMap((name) =>
          table.stored
            .recordsOf(name)
            .map<[GroupRecord, number]>((record) => [record, table.stored.usedAt(name)!]),
        )
      load(limits)
    }
    expect(table.stored.names()).toEqual(expect.arrayContaining(['old', GROUP, 'first', 'second']))
    expect(table.shares.ownership(GROUP)?.owners).toEqual(['other'])
  })

  test('a single key has the whole limit, and many keys together three times as much', () => {
    expect(new Set(flood(principal))).toEqual(new Set([ErrorCode.NONE]))
    expect(table.groupCount).toBe(30)
    for (const id of 'abcdefgh') flood(key(id))
    expect(table.groupCount).toBe(90)
    for (const name of table.names()) table.deleteGroup(name)
    expect(table.shares.peakLoad).toEqual({ groupCount: 0, sizeBytes: 0 })
  })

  test('a group that two keys use is evicted only once one of them is revoked', () => {
    commit(GROUP, key('other'))
    commit(GROUP, principal)
    advance(GROUP_LIMITS.inUseMs)
    flood(principal)
    expect(table.has(GROUP)).toBe(true)
    revoked.push('other')
    flood(principal)
    expect(table.has(GROUP)).toBe(false)
  })

  test.each([ANONYMOUS, key('rotated')])(
    'in a full coordinator, an orphan is evicted after a week, by a key for its topics (case %#)',
    (owner) => {
      commit(GROUP, owner)
      revoked.push('rotated')
      for (const id of 'abcdefgh') flood(key(id))
      advance(GROUP_LIMITS.staleMs)
      flood(key('a'))
      flood(key('stranger', false))
      expect(table.has(GROUP)).toBe(true)
      flood(principal)
      expect(table.has(GROUP)).toBe(false)
    },
  )

  test.each([
    ['a', ErrorCode.NONE],
    ['abcdefgh', ErrorCode.INVALID_COMMIT_OFFSET_SIZE],
  ])('floods of the keys %s do not make another key evict its groups', (ids, errorCode) => {
    const own = names.slice(0, 29)
    for (const name of own) commit(name, key('other'))
    advance(GROUP_LIMITS.staleMs)
    for (const id of ids) flood(key(id))
    expect(commit('last', key('other'))).toBe(errorCode)
    expect(own.filter((name) => !table.has(name))).toEqual([])
  })

  test('a token does not evict the groups that its subject uses with other scopes', () => {
    table.offsets.commit(GROUP, NO_MEMBER, [offset({ topic: 'payments' })], principal)
    flood({ ...principal, mayConsume: (topic) => topic !== 'payments' })
    expect([table.has(GROUP), table.groupCount]).toEqual([true, 30])
  })

  test('a narrow key at its limit keeps its offsets for a week, and can still update them', () => {
    load({ narrowBytesMax: 9000 })
    const commitLarge = (name: string) => commit(name, narrow, 'x'.repeat(4000))
    expect(['a', 'b', 'c', 'a'].map(commitLarge)).toEqual([0, 0, ErrorCode.INVALID_COMMIT_OFFSET_SIZE, 0])
    advance(GROUP_LIMITS.staleMs)
    expect([commitLarge('c'), removed]).toEqual([ErrorCode.NONE, ['evicted b']])
  })

  test.each<[string, (text: string, i: number) => unknown]>([
    ['names', (text, i) => commit(`${text}${i}`, narrow)],
    ['protocol types', (text, i) => join({}, { group: String(i), protocolType: text, principal: narrow })],
  ])('long %s of a narrow key fill only a part of a ListGroups response', (_, create) => {
    load()
    const text = '€'.repeat(1000)
    for (let i = 0; i < 1000; i++) create(text, i)
    expect(table.groupCount * Buffer.byteLength(text)).toBeLessThan(1_500_000)
  })

  test('inherited offsets are stored even without room, because a consumer could skip messages otherwise', () => {
    commit(GROUP, principal)
    load({ stateBytesMax: table.stored.sizeBytes })
    table.offsets.seed(GROUP, [offset({ partition: 1 })])
    expect(table.stored.offsets(GROUP)).toHaveLength(2)
  })

  test('a rejected request does not make its key an owner', () => {
    commit(GROUP, key('other'))
    commit(GROUP, principal, 'x'.repeat(4097))
    join({ memberId: 'unknown' }, { principal })
    expect(table.shares.ownership(GROUP)?.owners).toEqual(['other'])
  })
})
