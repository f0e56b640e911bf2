import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { GROUP_LIMITS, TRANSACTION_LIMITS } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { pino } from 'pino'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { Coordinator, type CoordinatorParts } from '../../src/kafka/groups/coordinator.js'
import { GroupLog } from '../../src/kafka/groups/group-log.js'
import { LIMITS, SingleReplica } from '../single-replica.js'

const IDS_MAX = 100
const ROOMY = { ...LIMITS, unflushedBytesMax: 100_000_000 }

let single: SingleReplica
beforeEach(async () => {
  single = await SingleReplica.start(ROOMY)
})
afterEach(() => single.destroy())

async function load(): Promise<{ readonly log: GroupLog; readonly coordinator: Coordinator }> {
  const parts: CoordinatorParts = {
    reader: new PartitionReader({
      readBatches: (groupId, offset, bytesMax) => single.stores.batches.read(groupId, offset, bytesMax),
      offsetAtTime: () => Promise.resolve(undefined),
    }),
    source: {
      state: { recoveries: () => [], topicsVersion: 1, wasRemoved: () => false },
    } as unknown as CoordinatorParts['source'],
    clock: single.clock,
    topics: { queueIdOf: () => undefined, named: () => undefined, idOf: () => '' },
    limits: GROUP_LIMITS,
    transactionLimits: { ...TRANSACTION_LIMITS, idsMax: IDS_MAX },
    participants: () => ({ begin: () => Promise.resolve(), end: () => Promise.resolve() }),
    endedTransactions: { committed: 0, aborted: 0, timedOut: 0 },
    standalone: { groups: new Map() },
    audit: { add: () => undefined },
    logger: pino({ level: 'silent' }),
  }
  const log = new GroupLog(single.replica.leader(), parts)
  return { log, coordinator: new Coordinator(log, await log.load(), parts) }
}

function commit(coordinator: Coordinator, group: string, offset: number): Promise<number[]> {
  const fields = { topicId: 'id', topic: 'orders', offset, leaderEpoch: 1, metadata: 'x'.repeat(4000) }
  const offsets = Array.from({ length: 50 }, (_, partition) => ({ ...fields, partition }))
  const claim = { memberId: '', instanceId: null, generation: -1 }
  return coordinator.change((table) => table.offsets.commit(group, claim, offsets))
}

/** Returns each group's distinct offsets. */
function offsetsOf(coordinator: Coordinator): Promise<Record<string, number[]>> {
  return coordinator.read(({ stored }) =>
    Object.fromEntries(
      stored.names().map((name) => [name, [...new Set(stored.offsets(name).map(({ offset }) => offset))]]),
    ),
  )
}

async function restart(): Promise<Coordinator> {
  await single.close()
  await single.open(ROOMY)
  return (await load()).coordinator
}

test('an offset whose append fails is never returned, and nothing is appended after it', async () => {
  const { coordinator, log } = await load()
  await commit(coordinator, 'a', 1)
  const append = Promise.withResolvers<never>()
  const produce = jest.spyOn(single.replica.leader().appends, 'produce').mockReturnValueOnce(append.promise)
  const first = commit(coordinator, 'a', 2)
  await eventually(() => expect(produce).toHaveBeenCalled())
  const results = Promise.allSettled([first, commit(coordinator, 'b', 3), offsetsOf(coordinator)])
  await single.replica.leader().barrier()
  append.reject(new BrokerError('OVERLOADED', 'too much data is waiting for replication'))

  expect((await results).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected'])
  expect(log.isWritable).toBe(false)
  await expect(offsetsOf(coordinator)).rejects.toMatchObject({ code: ErrorCode.NOT_COORDINATOR })
  expect(await offsetsOf((await load()).coordinator)).toEqual({ a: [1] })
})

test('a rewrite loses nothing, whichever of its appends is the last', async () => {
  const expected = { a: [1], b: [1], c: [1], d: [1], e: [1] }
  let loaded = await load()
  for (const group of Object.keys(expected)) await commit(loaded.coordinator, group, 1)
  const { appends } = single.replica.leader()
  const produce = appends.produce.bind(appends)
  let attemptCount = 0
  for (let isDone = false; !isDone; attemptCount++) {
    expect(single.replica.logStart).toBe(0)
    let appendsLeft = attemptCount
    appends.produce = (batch) => (appendsLeft-- > 0 ? produce(batch) : Promise.reject(new Error('crashed')))
    isDone = await loaded.log.rewrite(loaded.coordinator.table.stored).then(
      () => true,
      () => false,
    )
    loaded = await load()
    expect(await offsetsOf(loaded.coordinator)).toEqual(expected)
  }
  expect(attemptCount).toBeGreaterThan(2)
  expect(single.replica.logStart).toBeGreaterThan(0)
  expect(await offsetsOf(await restart())).toEqual(expected)
})

test('a log that has outgrown its state is trimmed, while commits and deletions continue', async () => {
  const { coordinator } = await load()
  await commit(coordinator, 'idle', 7)
  await commit(coordinator, 'deleted', 7)
  for (let offset = 1; offset <= 15; offset++) {
    coordinator.tick()
    await commit(coordinator, 'busy', offset)
    if (offset === 11) await coordinator.change((table) => table.deleteGroup('deleted'))
  }
  await eventually(() => expect(single.replica.logStart).toBeGreaterThan(10))
  expect(await offsetsOf(await restart())).toEqual({ idle: [7], busy: [15] })
})

test('a rewrite keeps idle times, and is not due again if long names make up most of the log', async () => {
  const { coordinator, log } = await load()
  const { stored } = coordinator.table
  const names = Array.from({ length: 1000 }, (_, i) => String(i).padEnd(1024, 'x'))
  const offset = { topicId: 'id', topic: 'orders', partition: 0, offset: 1, leaderEpoch: 1, metadata: '' }
  const claim = { memberId: '', instanceId: null, generation: -1 }
  await coordinator.change((table) => names.map((name) => table.offsets.commit(name, claim, [offset])))
  const later = single.clock.now() + 3_600_000
  const now = jest.spyOn(single.clock, 'now').mockReturnValue(later)
  await log.rewrite(stored)
  const { table } = await restart()
  now.mockRestore()
  expect(log.needsRewrite(stored.sizeBytes)).toBe(false)
  expect(log.needsRewrite(0)).toBe(true)
  expect(table.idleMs(names[0]!)).toBeGreaterThanOrEqual(3_600_000)
})

test('a rewrite also trims the deletions that are still uncommitted when it starts', async () => {
  const { coordinator, log } = await load()
  await commit(coordinator, 'a', 1)
  coordinator.table.offsets.dropTopics(() => true)
  await log.rewrite(coordinator.table.stored)
  expect(single.replica.logStart).toBe(single.replica.nextOffset)
  await commit(await restart(), 'b', 2)
  expect(await offsetsOf(await restart())).toEqual({ b: [2] })
})

test('transactional ids cause a rewrite, which keeps a full share of them and an open transaction', async () => {
  const { coordinator } = await load()
  const { signal } = new AbortController()
  const access = { claimant: { principal: '' }, mayUse: () => true, mayAdd: () => true }
  const as = (transactionalId: string) => ({ transactionalId, signal, access })
  const request = { principal: '', timeoutMs: 600_000, current: undefined }
  const producer = { ...(await coordinator.transactions.init(as('open'), request)), connectedAt: Infinity }
  const added = { partitions: [1], topics: ['orders'], groups: [], principal: '', retriesEnd: true }
  await coordinator.transactions.add(as('open'), { ...producer, ...added })
  const ids = Array.from({ length: 1000 }, (_, i) => String(i % (IDS_MAX - 1)).padEnd(1024, 'x'))
  await Promise.all(ids.map((id) => coordinator.transactions.init(as(id), request)))
  coordinator.tick()
  await eventually(() => expect(single.replica.logStart).toBeGreaterThan(1000))

  const { transactions } = await restart()
  await expect(transactions.init(as('new'), request)).rejects.toMatchObject({
    code: ErrorCode.POLICY_VIOLATION,
  })
  expect(await transactions.end(as('open'), { ...producer, outcome: 'commit' })).toBe('decided')
})
