import { randomBytes } from 'node:crypto'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals'
import {
  BrokerError,
  CANCELLED_FROM,
  dedupKeyHash,
  delayedTicket,
  encodeRecordBatch,
  encodeSourceBatch,
  type Recurrence,
  type ScheduledMessage,
  scheduledName,
  scheduleLogOf,
  scheduleRecord,
  receiptIdOf,
  wasDelayedBefore,
  withAppendTime,
  withArrivalTime,
} from '@sluice/domain'
import { nextTurn, randomId, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { createTestDatabase, MemoryDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { pino } from 'pino'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { intactRuns } from '../../src/repair/intact-batches.js'
import { copyIntactIndex, readIndexPage } from '../../src/scheduling/index-copy.js'
import { planTick } from '../../src/scheduling/schedule-transitions.js'
import { ScheduleIndex } from '../../src/scheduling/schedule-index.js'
import { Scheduler } from '../../src/scheduling/scheduler.js'
import { Schedulers } from '../../src/scheduling/schedulers.js'
import type { SchedulingParts } from '../../src/scheduling/scheduling-parts.js'
import { TestCluster } from '../../src/testing/index.js'
import type { MemoryPartition } from '../../src/testing/memory-partitions.js'

const HOUR_MS = 3_600_000
const WAIT_MS = 30_000

let database: TestDatabase
let cluster: TestCluster
let log: MemoryPartition
let parts: SchedulingParts
let scheduler: Scheduler
let now: number
let isClockWrong: boolean
/** Runs each request that sends released messages to a partition. */
let onSend: (send: () => Promise<unknown>) => Promise<unknown>

beforeAll(async () => void (database = await createTestDatabase()))
afterAll(() => database.drop())

beforeEach(async () => {
  cluster = await TestCluster.start(1)
  now = Date.now()
  isClockWrong = false
  onSend = (send) => send()
  cluster.metadata.propose({ kind: 'create-topic', at: now, topic: 'A', partitions: 2 })
  cluster.metadata.propose({ kind: 'create-schedule-log', at: now, topic: 'A', createsTopic: false })
  log = cluster.partition(scheduleLogOf('A'))
  const { state } = cluster.metadata
  const produce = (groupId: number, batch: Uint8Array) =>
    onSend(() => cluster.partition('A', state.partitionByGroup(groupId)!.number).produce(batch))
  const read = async (
    groupId: number,
    request: { offset: number; messagesMax: number; bytesMax: number },
  ) => {
    const { replica } = cluster.partition('A', state.partitionByGroup(groupId)!.number)
    return {
      batches: (await parts.reader.batchesAt(replica, request.offset, request))!.map(({ bytes }) => bytes),
    }
  }
  parts = {
    indexes: database.stores.scheduleIndexes,
    messages: database.stores.scheduledMessages,
    reader: new PartitionReader({
      readBatches: () => Promise.resolve([]),
      offsetAtTime: () => Promise.resolve(undefined),
    }),
    readPeerIndex: () => Promise.resolve({}),
    intactRuns: (range) => intactRuns(database.stores, range),
    client: { produce, read } as unknown as SchedulingParts['client'],
    metadata: () => state,
    waitingMax: 1000,
    clock: {
      now: () => now,
      monotonic: () => systemClock.monotonic(),
      expiryLagMs: () => (isClockWrong ? undefined : 0),
    },
    logger: pino({ level: 'silent' }),
  }
  await parts.indexes.abandon(log.replica.info.groupId)
  scheduler = new Scheduler((await log.leader()).replica, parts)
})

afterEach(async () => {
  await scheduler.close()
  await cluster.close()
  jest.restoreAllMocks()
})

const messageOf = (
  text: string,
  dueAt: number,
  name?: string,
  details: ScheduledMessage['details'] = { partition: 1 },
): ScheduledMessage => ({
  dueAt,
  name,
  key: null,
  value: Buffer.from(text),
  details,
})
const add = (...messages: ScheduledMessage[]) =>
  log.produce(
    encodeRecordBatch({
      records: withAppendTime(messages.map((message) => scheduleRecord({ kind: 'add', message }, now))),
    }),
  )
const textOf = ({ value }: { value: Uint8Array | null }) => Buffer.from(value!).toString()
const published = () => [1, 2].flatMap((number) => cluster.partition('A', number).records().map(textOf))
const waiting = async () =>
  (await scheduler.delayed.list({ kind: 'waiting', from: [0, 0], countMax: 1000 })).messages.map(textOf)
const cancel = (name: string, requestId = randomBytes(16).toString('hex')) =>
  scheduler.cancel({ name, requestId })

/** Lets the scheduler work until the check passes. */
const until = (check: () => unknown) =>
  eventually(() => {
    scheduler.wake()
    return check()
  }, WAIT_MS)

/** Replaces the scheduler, as a new leader would. */
async function failOver({ losesIndex = false } = {}): Promise<void> {
  await scheduler.close()
  if (losesIndex) await parts.indexes.abandon(log.replica.info.groupId)
  scheduler = new Scheduler(log.replica, parts)
}

test('the cancellation of a message without a name survives the loss of the index', async () => {
  await add(messageOf('a', now + HOUR_MS))
  const call = { from: [now + HOUR_MS, 0], isDryRun: false } as const
  expect(await scheduler.delayed.cancel(call)).toEqual({ count: 1 })
  await failOver({ losesIndex: true })
  expect(await waiting()).toEqual([])
})

test('a new leader marks the jobs that a bulk operation must find', async () => {
  await add(messageOf('a', now + HOUR_MS))
  const end = await scheduler.sequenceEnd()
  expect(end).toBe(2)
  await failOver({ losesIndex: true })
  now += HOUR_MS
  await until(() => expect(published()).toEqual(['a']))
  expect(wasDelayedBefore(cluster.partition('A', 1).records()[0]!, end)).toBe(true)
})

test("a copy of another replica's index has all its pages, its open round and later changes", async () => {
  await add(
    messageOf('due', now),
    ...Array.from({ length: 1001 }, (_, i) => messageOf('old', now + 1, `d:${i}`)),
  )
  const round = { position: now, token: 'ab'.repeat(8), at: now, keys: [[now, 0] as const] }
  await log.produce(encodeRecordBatch({ records: [scheduleRecord({ kind: 'round', round }, now)] }))
  const { scheduleIndexes: indexes, scheduledMessages: messages } = new MemoryDatabase().stores()
  const peer = { ...parts, indexes, messages }
  const index = new ScheduleIndex(log.replica, peer)
  await copyIntactIndex(scheduler, {
    ...parts,
    async readPeerIndex(_broker, { from }) {
      if (from !== undefined) await add(messageOf('new', now + 2, 'd:0'))
      return readIndexPage(index, peer, from)
    },
  })
  const copy = (await parts.indexes.load(log.replica.info.groupId))!
  expect(copy).toMatchObject({ indexedTo: 1003, messageCount: 1002, round })
  now += 2
  await until(() => expect(published()).toEqual(['due', ...Array<string>(1000).fill('old'), 'new']))
  expect(scheduler.index.state!.id).toBe(copy.id)
})

test('messages are released by due time, then in publishing order, and not a millisecond early', async () => {
  await add(
    messageOf('c', now + 20),
    messageOf('a', now + 10),
    messageOf('b', now + 10),
    messageOf('late', now + 21),
  )
  now += 20
  await until(() => expect(published()).toEqual(['a', 'b', 'c']))
  expect(await waiting()).toEqual(['late'])
  expect(cluster.partition('A').records()[0]!.timestamp).toBe(now)
})

test.each([false, true])(
  'a new leader completes a round that was partly sent (index lost: %s)',
  async (losesIndex) => {
    let sendCount = 0
    onSend = (send) => (sendCount++ === 0 ? send() : Promise.reject(new BrokerError('NO_QUORUM', 'down')))
    await add(messageOf('one', now, 'd1'), messageOf('two', now, 'd2', { partition: 2 }))
    await until(() => expect(published()).toEqual(['one']))
    now += 5000
    expect(scheduler.latenessMs).toBe(5000)
    expect(await cancel('d2')).toBe(false)
    await add(messageOf('two again', now + HOUR_MS, 'd2'))
    await failOver({ losesIndex })
    onSend = (send) => send()
    await until(() => expect(published()).toEqual(['one', 'two']))
    expect(await waiting()).toEqual(['two again'])
    expect(receiptIdOf(cluster.partition('A', 2).records()[0]!)).toBe(`ticket:1.${now - 5000}:2`)
  },
)

test('a round that began at level 8 has no receipt ids, because it lacks the schedule ids', async () => {
  const message = messageOf('one', now, 'd1')
  const round = { position: now, token: 'ab'.repeat(8), at: now, keys: [[now, 0]] } as const
  const records = [
    scheduleRecord({ kind: 'add', message }, now),
    scheduleRecord({ kind: 'round', round }, now),
  ]
  await log.produce(encodeRecordBatch({ records: withAppendTime(records) }))
  await failOver()
  await until(() => expect(published()).toEqual(['one']))
  expect(receiptIdOf(cluster.partition('A', 1).records()[0]!)).toBeUndefined()
})

test('a new leader releases a keyed message even if the topic has its key, and only then frees the key in the log', async () => {
  const keyHash = dedupKeyHash('k')
  const source = { id: 's', position: 1, token: 't' }
  const details = { partition: 1, dedupKey: 'k', dedupGroup: 'workers' }
  const record = scheduleRecord({ kind: 'add', message: messageOf('job', now, `k${keyHash}`, details) }, now)
  const topic = cluster.partition('A')
  await topic.produce(encodeSourceBatch([{ ...record, value: Buffer.from('rival'), keyHash }], source, now))
  await log.produce(encodeSourceBatch([{ ...record, keyHash, hold: { dueAt: now } }], source, now))
  onSend = () => Promise.reject(new BrokerError('NO_QUORUM', 'down'))
  await until(async () => expect(await waiting()).toEqual([]))
  expect([await cancel(`k${keyHash}`), log.replica.heldKeys.size]).toEqual([false, 1])
  await failOver({ losesIndex: true })
  onSend = (send) => send()
  await until(() => scheduler.awaitPublished([keyHash]))
  expect([published(), log.replica.heldKeys.size]).toEqual([['rival', 'job'], 0])
  expect(topic.replica.leader().holds.holderOf({ hash: keyHash, until: 'finished' })).toMatchObject({
    baseOffset: 1,
  })
})

test('ticks keep their schedule id through a failover, and are skipped while the previous one is unfinished', async () => {
  const recurrence = { cron: '@hourly', timeZone: 'UTC', missed: 'one' } as const
  await add(messageOf('tick', now, 'rsync', { partition: 1, recurrence, dedupGroup: 'workers' }))
  onSend = () => Promise.reject(new BrokerError('NO_QUORUM', 'down'))
  await until(() => expect(scheduler.index.state?.round?.keys).toHaveLength(1))
  await failOver()
  onSend = (send) => send()
  await until(() => expect(published()).toEqual(['tick']))
  const topic = cluster.partition('A')
  expect(textOf(topic.records()[0]!.headers.find(({ key }) => key === 'schedule-id')!)).toBe('sync')
  await add(messageOf('other', now + HOUR_MS))
  now += HOUR_MS
  await until(() => expect(published()).toEqual(['tick', 'other']))
  await topic.trim(2)
  now += HOUR_MS
  await until(() => expect(published()).toEqual(['tick']))
})

test('a message that replaces a due one while the leader reads its index wins', async () => {
  const read = parts.messages.waiting.bind(parts.messages)
  jest.spyOn(parts.messages, 'waiting').mockImplementation(async (...query) => {
    const due = await read(...query)
    if (due.length === 2) await add(messageOf('new', now + HOUR_MS, 'dx'))
    return due
  })
  await add(messageOf('old', now, 'dx'), messageOf('other', now))
  await until(() => expect(published()).toEqual(['other']))
  expect(await waiting()).toEqual(['new'])
})

test('a retried cancellation returns its first result, and leaves a later message alone', async () => {
  const [hit, miss] = ['1'.repeat(32), '2'.repeat(32)]
  expect(await cancel('dx', miss)).toBe(false)
  await add(messageOf('first', now + HOUR_MS, 'dx'))
  expect([await cancel('dx', miss), await cancel('dx', hit)]).toEqual([false, true])
  await add(messageOf('second', now + HOUR_MS, 'dx'))
  expect([await cancel('dx', hit), await waiting()]).toEqual([true, ['second']])
})

test('an index that the database has rolled back or lost is built again', async () => {
  await add(messageOf('a', now + 1, 'da'), messageOf('b', now + 1, 'db'))
  await cancel('da')
  expect(await waiting()).toEqual(['b'])
  await database.db.deleteFrom('schedule_indexes').execute()
  now += 1
  await until(() => expect(published()).toEqual(['b']))
})

test('an index of another history of the log is not used', async () => {
  await add(messageOf('a', now + HOUR_MS))
  await waiting()
  const { id } = scheduler.index.state!
  await failOver()
  await waiting()
  expect(scheduler.index.state!.id).toBe(id)
  await database.db.updateTable('schedule_indexes').set({ leader_epoch: 99 }).execute()
  await failOver()
  expect(await waiting()).toEqual(['a'])
  expect(scheduler.index.state!.id).not.toBe(id)
})

test('a topic that is ahead of the log, as after a forced recovery, still receives the messages', async () => {
  const source = { id: `scheduled:${log.replica.info.groupId}`, position: now + 1000, token: 'lost' }
  await cluster
    .partition('A')
    .produce(
      encodeSourceBatch(
        [{ timestamp: now, key: null, value: Buffer.from('lost'), headers: [] }],
        source,
        now,
      ),
    )
  await add(messageOf('a', now))
  await until(() => {
    now += 100
    expect(published()).toEqual(['lost', 'a'])
  })
})

test('delays that were counted from a wrong time move back once, also if the index is rebuilt', async () => {
  const wrong = now + 1000 * HOUR_MS
  const messages = [
    messageOf('a', wrong + HOUR_MS),
    messageOf('b', wrong + HOUR_MS, scheduledName('delayed', 'b')),
  ]
  const records = messages.map((message) => scheduleRecord({ kind: 'add', message }, wrong))
  await log.produce(encodeRecordBatch({ records: withAppendTime(withArrivalTime(records, now)) }))
  await until(() => expect(scheduler.index.earliestDueAt).toBe(now + HOUR_MS))
  expect(await waiting()).toEqual(['a', 'b'])
  await failOver({ losesIndex: true })
  now += HOUR_MS
  await until(() => expect(published()).toEqual(['a', 'b']))
  expect(await waiting()).toEqual([])
})

test('a leader with a wrong clock releases nothing', async () => {
  isClockWrong = true
  await add(messageOf('a', now))
  await until(() => expect(scheduler.index.waitingCount).toBe(1))
  await failOver()
  expect([published(), log.end]).toEqual([[], 1])
  isClockWrong = false
  await until(() => expect(published()).toEqual(['a']))
})

test('a schedule resumes after a clock that was 30 days ahead is corrected, and a small step back repeats no tick', async () => {
  const recurrence = { cron: '@hourly', timeZone: 'UTC', missed: 'one' } as const
  const nextDueAt = async () =>
    (await scheduler.delayed.list({ kind: 'recurring', after: '', countMax: 1 })).messages[0]!.dueAt
  const tickAt = async (time: number, count: number) => {
    now = time
    await until(() => expect(published()).toHaveLength(count))
  }
  const start = now - (now % HOUR_MS)
  now = start
  await scheduler.setSchedule({
    ...messageOf('tick', start + HOUR_MS),
    name: scheduledName('recurring', 'hourly'),
    details: { recurrence },
  })
  await tickAt(start + 720 * HOUR_MS, 1)
  now = start
  await until(async () => expect(await nextDueAt()).toBe(start + HOUR_MS))
  await tickAt(start + HOUR_MS, 2)
  now = start
  await failOver()
  await add(messageOf('later', now))
  await tickAt(now, 3)
  expect(await nextDueAt()).toBe(start + 2 * HOUR_MS)
})

test('a full log rejects messages and new schedules, but not the change of a schedule', async () => {
  const recurrence = { cron: '@daily', timeZone: 'UTC', missed: 'one' } as const
  const schedule = (name: string, text: string) =>
    scheduler.setSchedule(messageOf(text, now + HOUR_MS, name, { recurrence }))
  await schedule('rx', 'old')
  await add(...Array.from({ length: 999 }, () => messageOf('', now + HOUR_MS)))
  await expect(schedule('ry', '')).rejects.toMatchObject({ code: 'SCHEDULE_LIMIT' })
  const records = [scheduleRecord({ kind: 'add', message: messageOf('', now + HOUR_MS) }, now)]
  await expect(scheduler.admit(encodeRecordBatch({ records }))).rejects.toMatchObject({
    code: 'SCHEDULE_LIMIT',
  })
  expect(await schedule('rx', 'new')).toMatchObject({ isChanged: true })
})

describe('concurrent edits', () => {
  const recurrence = { cron: '@daily', timeZone: 'UTC', missed: 'one' } as const
  const set = async (name: string, text = '') =>
    (await scheduler.setSchedule(messageOf(text, now + HOUR_MS, name, { recurrence }))).isChanged

  test('share commits, fail alone at the limit, and append nothing if unchanged', async () => {
    const produce = jest.spyOn(log.replica.leader().appends, 'produce')
    const setAll = () =>
      Promise.all(
        Array.from({ length: 1001 }, (_, n) =>
          set(`r${n}`).catch((error: unknown) => (error as BrokerError).code),
        ),
      )
    expect(await setAll()).toEqual([...Array<boolean>(1000).fill(true), 'SCHEDULE_LIMIT'])
    expect(await setAll()).toEqual([...Array<boolean>(1000).fill(false), 'SCHEDULE_LIMIT'])
    expect(produce).toHaveBeenCalledTimes(2)
  })

  test('of one name apply in order, and a retried cancellation only once', async () => {
    const [hit, miss] = ['1'.repeat(32), '2'.repeat(32)]
    const edits = [
      set('ry', 'y'),
      cancel('rx', miss),
      set('rx', 'a'),
      cancel('rx', miss),
      set('rx', 'a'),
      cancel('rx', hit),
      cancel('rx'),
      set('rx', 'b'),
      cancel('rx', hit),
    ]
    expect(await Promise.all(edits)).toEqual([true, false, true, false, false, true, false, true, true])
    expect([await cancel('rx', hit), await cancel('rx', miss), await waiting()]).toEqual([
      true,
      false,
      ['y', 'b'],
    ])
  })

  test('find every message although they exceed one page', async () => {
    const names = ['re', 'rd', 'rc', 'rb', 'ra']
    await Promise.all(names.map((name) => set(name, 'x'.repeat(600_000))))
    expect(await Promise.all(names.map((name) => cancel(name)))).toEqual(names.map(() => true))
    expect(await waiting()).toEqual([])
  })

  test('are rejected when the queue is full', async () => {
    const accepted = Array.from({ length: 10_000 }, () => set('rx'))
    await expect(set('rx')).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'no' })
    await Promise.all(accepted)
  })
})

describe('concurrent requests about delayed jobs', () => {
  /** Adds jobs to the empty log, and returns the request with which each one is found. */
  async function addJobs(count: number, text = '') {
    const dueAt = now + HOUR_MS
    const jobs = Array.from({ length: count }, (_, n) => ({
      key: [dueAt, n] as const,
      ticket: delayedTicket(n, dueAt),
      label: n % 2 === 0 ? '' : `id${n}`,
    }))
    const messages = jobs.map(({ label }) =>
      messageOf(text, dueAt, label === '' ? undefined : scheduledName('delayed', label)),
    )
    while (messages.length > 0) await add(...messages.splice(0, text === '' ? count : 1))
    await until(() => expect(scheduler.index.earliestDueAt).toBe(dueAt))
    return jobs
  }
  type Job = Awaited<ReturnType<typeof addJobs>>[number]
  const move = ({ key, ...job }: Job, dueAt: number, requestId = randomId(), signal?: AbortSignal) =>
    scheduler.delayed.move({ key, job, dueAt, requestId }, signal)
  const dueAtOf = async (job: Job) => (await scheduler.delayed.find([job]))[0]?.dueAt
  const cancelJob = ({ key }: Pick<Job, 'key'>) => scheduler.delayed.cancel({ from: key, isDryRun: false })
  const firstOf = (from: readonly [number, number]) => ({ kind: 'waiting', from, countMax: 1 }) as const
  /** Returns a function that counts the queries and commits since its last call. */
  function countWork() {
    const reads = (['atKeys', 'withKeys', 'named', 'waiting'] as const).map((name) =>
      jest.spyOn(parts.messages, name),
    )
    const produce = jest.spyOn(log.replica.leader().appends, 'produce')
    return () => {
      const queries = reads.reduce((sum, { mock }) => sum + mock.calls.length, 0)
      const commits = produce.mock.calls.length
      for (const spy of [...reads, produce]) spy.mockClear()
      return { queries, commits }
    }
  }
  /** Takes the lock of the index, and returns a function that releases it. */
  function holdLock() {
    const end = Promise.withResolvers<undefined>()
    void scheduler.index.upToDate(() => end.promise)
    return () => end.resolve(undefined)
  }

  test('share their queries and commits', async () => {
    const jobs = await addJobs(1000)
    const work = countWork()
    expect(new Set(await Promise.all(jobs.map(dueAtOf)))).toEqual(new Set([now + HOUR_MS]))
    expect(work()).toEqual({ queries: 5, commits: 0 })
    const pages = await Promise.all(jobs.map(({ key }) => scheduler.delayed.list(firstOf(key))))
    expect(pages.map(({ messages }) => messages[0]!.sequence)).toEqual(jobs.map(({ key }) => key[1]))
    expect(work()).toEqual({ queries: 5, commits: 0 })
    const dueAts = jobs.map((_, n) => now + 2 * HOUR_MS + n)
    const moved = await Promise.all(jobs.map((job, n) => move(job, dueAts[n]!)))
    expect(work()).toEqual({ queries: 2, commits: 2 })
    expect(await Promise.all(jobs.map(dueAtOf))).toEqual(dueAts)
    expect(work()).toEqual({ queries: 10, commits: 0 })
    const cancelled = await Promise.all(
      moved.map(({ sequence }, n) => cancelJob({ key: [dueAts[n]!, sequence!] })),
    )
    expect(work()).toEqual({ queries: 2, commits: 2 })
    expect([cancelled, await waiting()]).toEqual([jobs.map(() => ({ count: 1 })), []])
  })

  test('all move one job, and a retry does not move it back', async () => {
    const [job] = await addJobs(1)
    const ids = Array.from({ length: 600 }, () => randomId())
    const moved = await Promise.all(ids.map((id, n) => move(job!, now + HOUR_MS + n, id)))
    expect(moved).toEqual(ids.map((_, n) => ({ sequence: n < 500 ? 2 : 4 })))
    await failOver({ losesIndex: true })
    expect(await move(job!, now + HOUR_MS + 7, ids[7])).toEqual({ sequence: 2 })
    expect([await dueAtOf(job!), await waiting()]).toEqual([now + HOUR_MS + 599, ['']])
  })

  test('cancel a job once, and then move it no more', async () => {
    const [job] = await addJobs(1)
    expect(await Promise.all([cancelJob(job!), cancelJob(job!)])).toEqual([{ count: 1 }, { count: 0 }])
    expect([await move(job!, now), await dueAtOf(job!)]).toEqual([{}, undefined])
  })

  test('report a committed move although another in its batch fails', async () => {
    const [job] = await addJobs(1)
    const full = new BrokerError('OVERLOADED', 'the log is full', { outcome: 'no' })
    jest.spyOn(log.replica.leader().appends, 'resolveKeys').mockRejectedValue(full)
    const missing = { key: [1.5, 0], ticket: 'none', label: '' } as const
    expect(await Promise.allSettled([move(job!, now + 5), move(missing, now + 5)])).toMatchObject([
      { value: { sequence: 2 } },
      { reason: full },
    ])
  })

  test('read large jobs a page at a time, and find all of them', async () => {
    const jobs = (await addJobs(5, 'x'.repeat(600_000))).toReversed()
    const work = countWork()
    await Promise.all(jobs.map((job) => move(job, now + 5)))
    expect(work()).toEqual({ queries: 3, commits: 3 })
    expect(await Promise.all(jobs.map(dueAtOf))).toEqual(jobs.map(() => now + 5))
    const { key, ...job } = jobs[0]!
    const { messages } = await scheduler.delayed.list({ ...firstOf(key), lookup: { job, omitsValue: true } })
    expect(messages.map(({ dueAt, value }) => [dueAt, value.length])).toEqual([[now + 5, 0]])
  })

  test('for one large job are served over many turns of the event loop', async () => {
    const [job] = await addJobs(1, 'x'.repeat(600_000))
    let servedCount = 0
    const reads = Array.from({ length: 100 }, () =>
      scheduler.delayed.list(firstOf(job!.key)).then(() => servedCount++),
    )
    await Promise.race(reads)
    await Promise.resolve()
    expect(servedCount).toBeLessThan(10)
    await Promise.all(reads)
  })

  test('list the large jobs that one group has cancelled, over several turns', async () => {
    for (const at of [2, 5, 1, 4, 3])
      await add(messageOf('x'.repeat(600_000), now + HOUR_MS, undefined, { cancelledFor: { 7: at } }))
    const query = { ...firstOf([CANCELLED_FROM, 0]), countMax: 4, isCancelled: true, lineage: [7] }
    const { messages, groupCancelledCount } = await scheduler.delayed.list(query)
    expect([messages.map(({ details }) => details.cancelled!.at), groupCancelledCount]).toEqual([
      [5, 4, 3, 2],
      5,
    ])
  })

  test('wait for a release that began to wait after them', async () => {
    const jobs = await addJobs(10)
    // The old scheduler would ignore `wake()` while it is still working, and during the pause between its rounds.
    await failOver()
    const unlock = holdLock()
    const moves = Promise.all(jobs.map((job) => move(job, now + 2 * HOUR_MS)))
    await nextTurn()
    now += HOUR_MS
    scheduler.wake()
    unlock()
    expect(await moves).toEqual(jobs.map(() => ({})))
    await until(() => expect(published()).toHaveLength(10))
  })

  test('find no job before its release is in the topic, and wait for that without a turn', async () => {
    const jobs = await addJobs(10)
    const [sending, sent] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
    onSend = (send) => {
      sending.resolve(undefined)
      return sent.promise.then(send)
    }
    now += HOUR_MS
    scheduler.wake()
    await sending.promise
    const decisions = jest.spyOn(scheduler.index, 'upToDate')
    const lookups = Promise.all(jobs.map(async (job) => [await dueAtOf(job), published().length]))
    await eventually(() => expect(decisions).toHaveBeenCalled())
    await decisions.mock.results[0]!.value
    await nextTurn()
    const decisionCount = decisions.mock.calls.length
    sent.resolve(undefined)
    expect([await lookups, decisionCount]).toEqual([jobs.map(() => [undefined, 10]), 1])
  })

  test('are dropped if their caller leaves while they wait for the turn', async () => {
    const [first, second] = await addJobs(2)
    const unlock = holdLock()
    const caller = new AbortController()
    const moves = Promise.allSettled([
      move(first!, now + 5, randomId(), caller.signal),
      move(second!, now + 5),
    ])
    await nextTurn()
    caller.abort()
    unlock()
    expect(await moves).toMatchObject([{ status: 'rejected' }, { status: 'fulfilled' }])
    expect([await dueAtOf(first!), await dueAtOf(second!)]).toEqual([now + HOUR_MS, now + 5])
  })

  test('leave the turn to releases while its queue is full', async () => {
    const unlock = holdLock()
    const accepted = Array.from({ length: 10_000 }, () => scheduler.index.upToDate(() => undefined))
    await expect(waiting()).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'no' })
    accepted.push(scheduler.index.upToDate(() => undefined, 'round'))
    unlock()
    await Promise.all(accepted)
  })

  test('are rejected while the queue of their kind is full', async () => {
    const [job] = await addJobs(1)
    const accepted = Array.from({ length: 10_000 }, () => cancelJob(job!))
    await expect(cancelJob(job!)).rejects.toMatchObject({
      code: 'OVERLOADED',
      outcome: 'no',
      retriable: true,
    })
    await Promise.all([...accepted, dueAtOf(job!)])
  })
})

test('while a release is stalled, a list of jobs has its messages, and a promotion does not succeed', async () => {
  const list = () =>
    scheduler.delayed.list({ kind: 'waiting', from: [0, 0], countMax: 10, includesUnsent: true })
  const call = {
    from: [0, 0],
    sequenceEnd: 1,
    checkedTo: 1,
    owners: [null],
    lineage: [],
    tallyId: 1,
  } as const
  const promote = () => scheduler.delayed.promoteSelected({ ...call, isDryRun: false })
  onSend = () => Promise.reject(new BrokerError('OVERLOADED', 'the partition is full'))
  await add(messageOf('a', now + HOUR_MS, 'da'))
  await expect(promote()).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'unknown' })
  await until(async () => expect(await waiting()).toEqual([]))
  expect(await list()).toMatchObject({ waitingCount: 1, hasUnsent: true, messages: [{ name: 'da' }] })
  onSend = (send) => send()
  expect(await promote()).toMatchObject({ promoted: 0, tally: 1 })
  expect(published()).toEqual(['a'])
  expect(await list()).toEqual({ waitingCount: 0, cancelledCount: 0, messages: [] })
})

test('a release does not wait for log cleaning, which keeps the messages of an unsent round', async () => {
  await add(messageOf('later', now + 2 * HOUR_MS))
  await add(...Array.from({ length: 20 }, (_, n) => messageOf(String(n), now)))
  await until(() => expect(published()).toHaveLength(20))
  const [reading, read] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  const batchesAt = parts.reader.batchesAt.bind(parts.reader)
  jest.spyOn(parts.reader, 'batchesAt').mockImplementation(async (replica, offset, bounds) => {
    if (offset === 0) {
      reading.resolve(undefined)
      await read.promise
    }
    return batchesAt(replica, offset, bounds)
  })
  log.aheadMs = HOUR_MS
  now += HOUR_MS
  scheduler.wake()
  await reading.promise
  let sendCount = 0
  onSend = () => Promise.reject(new BrokerError('NO_QUORUM', `send ${++sendCount} has failed`))
  now += HOUR_MS
  await until(() => expect(sendCount).toBe(1))
  read.resolve(undefined)
  await until(() => expect(sendCount).toBeGreaterThan(2))
  expect(log.replica.logStart).toBe(0)
  onSend = (send) => send()
  await until(() => expect([published().at(-1), log.replica.logStart > 0]).toEqual(['later', true]))
})

test('one message that waits for a year keeps no other entry alive', async () => {
  await add(messageOf('far', now + 8760 * HOUR_MS, 'dfar'))
  await add(...Array.from({ length: 500 }, (_, n) => messageOf(String(n), now)))
  await until(() => expect(published()).toHaveLength(500))
  expect(log.replica.logStart).toBe(0)
  log.aheadMs = HOUR_MS
  now += HOUR_MS
  await until(() => expect(log.end - log.replica.logStart).toBeLessThanOrEqual(4))
  await failOver({ losesIndex: true })
  expect([await waiting(), published().length, await cancel('dfar')]).toEqual([['far'], 500, true])
})

test.each([1, 2, 3])(
  'random changes, releases, cleaning and failovers agree with a list (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed)
    let model: ScheduledMessage[] = []
    const expected: string[] = []
    for (let step = 0; step < 70; step++) {
      const name = `d${random.below(6)}`
      const action = random.below(10)
      if (action < 6) {
        const message = messageOf(
          `m${step}`,
          now + 1 + random.below(4) * HOUR_MS,
          action < 4 ? name : undefined,
        )
        model = [...model.filter((one) => one.name === undefined || one.name !== message.name), message]
        await add(message)
      } else if (action < 8) {
        expect(await cancel(name)).toBe(model.some((one) => one.name === name))
        model = model.filter((one) => one.name !== name)
      } else if (action < 9) await failOver({ losesIndex: random.below(2) === 0 })
      else {
        now += HOUR_MS
        log.aheadMs += HOUR_MS
        expected.push(
          ...model
            .filter(({ dueAt }) => dueAt <= now)
            .sort((a, b) => a.dueAt - b.dueAt)
            .map(textOf),
        )
        model = model.filter(({ dueAt }) => dueAt > now)
        await until(() => expect(published()).toEqual(expected))
      }
      scheduler.wake()
    }
    expect(log.replica.logStart).toBeGreaterThan(0)
    await failOver({ losesIndex: true })
    expect([published(), await waiting()]).toEqual([
      expected,
      model.sort((a, b) => a.dueAt - b.dueAt).map(textOf),
    ])
  },
)

describe('a schedule', () => {
  const hourly = (missed: Recurrence['missed']): Recurrence => ({
    cron: '0 * * * *',
    timeZone: 'UTC',
    missed,
  })
  const plannedHours = (start: number) =>
    cluster
      .partition('A')
      .records()
      .map(
        ({ headers }) =>
          (Date.parse(textOf(headers.find(({ key }) => key === 'scheduled-at')!)) - start) / HOUR_MS,
      )

  test.each([
    ['one', 30, [0]],
    ['all', 30, [0, 1, 2]],
    ['none', 30, []],
    ['none', 1, []],
    ['none', 0.5, [2]],
  ] as const)(
    'with missed: %s, %d minutes after its third tick, sends the ticks %j',
    async (missed, minutes, hours) => {
      const start = Math.ceil(now / HOUR_MS) * HOUR_MS
      const tick = messageOf('tick', start, 'rx', { partition: 1, recurrence: hourly(missed) })
      await scheduler.setSchedule(tick)
      now = start + 2 * HOUR_MS + minutes * 60_000
      // A service that restarts during the outage must not skip the pending tick.
      expect(await scheduler.setSchedule({ ...tick, dueAt: start + 3 * HOUR_MS })).toEqual({
        dueAt: start,
        isChanged: false,
        state: 'active',
      })
      await until(async () => {
        const { messages } = await scheduler.delayed.list({ kind: 'recurring', after: '', countMax: 9 })
        expect([messages.map(({ dueAt }) => dueAt), plannedHours(start)]).toEqual([
          [start + 3 * HOUR_MS],
          hours,
        ])
      })
    },
  )

  test('that is released on time is followed by the next tick', () => {
    for (const missed of ['one', 'all', 'none'] as const)
      expect(
        planTick(messageOf('tick', HOUR_MS, 'rx', { recurrence: hourly(missed) }), HOUR_MS),
      ).toMatchObject({ isSent: true, next: { dueAt: 2 * HOUR_MS } })
  })
})

test('a resent round counts each tick once, and records no run for a tick that was skipped', async () => {
  const recurrence = { cron: '@hourly', timeZone: 'UTC', missed: 'one' } as const
  const set = (name: string, dueAt: number, dedupGroup?: string) =>
    scheduler.setSchedule(
      messageOf(name, dueAt, name, { partition: 1, recurrence, dedupGroup, progress: {} }),
    )
  const progress = async () =>
    (await scheduler.delayed.list({ kind: 'recurring', after: '', countMax: 9 })).messages.map(
      ({ details }) => [details.progress?.tickCount, details.progress?.lastRun?.offset],
    )
  await set('ra', now, 'workers')
  await until(async () => expect(await progress()).toEqual([[1, 0]]))
  await scheduler.close()
  now += HOUR_MS
  await set('rb', now)
  onSend = async (send) => {
    const response = (await send()) as object
    if ('repeated' in response) return response
    throw new BrokerError('BROKER_UNREACHABLE', 'the response was lost')
  }
  await failOver()
  await until(() => expect(published()).toEqual(['ra', 'rb']))
  await failOver({ losesIndex: true })
  onSend = (send) => send()
  await until(async () =>
    expect(await progress()).toEqual([
      [2, 0],
      [1, 1],
    ]),
  )
})

test('deleting a topic deletes its schedule log, and then its index', async () => {
  await add(messageOf('a', now + HOUR_MS))
  await waiting()
  const schedulers = new Schedulers(parts, new Map())
  const indexCount = async () => {
    await schedulers.deleteObsolete(1, new AbortController().signal)
    return (await database.db.selectFrom('schedule_indexes').select('id').execute()).length
  }
  expect(await indexCount()).toBe(1)
  cluster.metadata.propose({ kind: 'delete-topic', at: now, topic: 'A' })
  expect([cluster.metadata.state.topics(), await indexCount()]).toEqual([[], 0])
})

test('a comparison does not read an index that was rebuilt from a later start of the log', async () => {
  await add(messageOf('a', now + HOUR_MS))
  await add(messageOf('b', now + HOUR_MS))
  const index = new ScheduleIndex(log.replica, parts)
  const unlock = Promise.withResolvers<undefined>()
  const locked = index.replace(() => unlock.promise)
  const count = () => index.atCurrentEnd(({ messageCount }) => Promise.resolve(messageCount))
  const counting = count()
  const copy = { kind: 'add', message: messageOf('a', now + HOUR_MS), sequence: 0 } as const
  await log.produce(encodeRecordBatch({ records: withAppendTime([scheduleRecord(copy, now)]) }))
  await (await log.leader()).trim(1)
  unlock.resolve(undefined)
  await locked
  expect([await counting, await count()]).toEqual([undefined, 2])
})
