import { Readable } from 'node:stream'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { RPC, RpcMethod } from '@sluice/contracts'
import { JOB_RESULT_BYTES_MAX } from '@sluice/domain'
import { partsOf, RateSpacer, SeededRandom, systemClock } from '@sluice/foundation'
import { FINAL_STATES } from '@sluice/partition'
import type { Stores } from '@sluice/persistence'
import { createTestDatabase, MemoryDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import { pino } from 'pino'
import { RecentRefresh } from '../../src/metadata/recent-refresh.js'
import { readBackupOutcomes, stageBackupOutcomes } from '../../src/backup/backup-outcomes.js'
import { BackupReads } from '../../src/backup/backup-reads.js'
import { OutcomeCalls } from '../../src/copying/outcome-calls.js'
import { stageOutcomes } from '../../src/copying/outcome-catch-up.js'
import { REPLAY_GAPS_MAX } from '../../src/delivery/reading/replay-gaps.js'
import { JobTakeover } from '../../src/jobs/job-takeover.js'
import { LetterVerdicts } from '../../src/dead-letters/letter-verdicts.js'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { SparseDeletion } from '../../src/retention/sparse-deletion.js'
import { OutcomeReads } from '../../src/jobs/outcome-reads.js'
import { Findings } from '../../src/verification/findings.js'
import { OutcomeCheck } from '../../src/verification/outcome-check.js'
import { INFO, LIMITS, SingleReplica } from '../single-replica.js'
import { ACK, JobQueue, LEASE_MS } from './job-queue.js'

const LARGE = `"${'x'.repeat(JOB_RESULT_BYTES_MAX - 2)}"`
const ROOMY = { ...LIMITS, unflushedBytesMax: 100_000_000 }
const { groupId } = INFO

let partition: SingleReplica
let queue: JobQueue
beforeEach(async () => {
  partition = await SingleReplica.start(ROOMY)
  queue = new JobQueue(partition)
})
afterEach(() => partition.destroy())

async function fail(error = 'broken'): Promise<void> {
  await queue.settle({ kind: 'reject', error, stack: '' }, await queue.lease())
  await queue.settle(ACK, await queue.leaseDead())
}

/** Leaves the jobs `completed failed completed cancelled waiting cancelled`. The second completed one has no result. */
async function finishSome(): Promise<void> {
  await queue.publish('abcdef')
  await queue.complete(await queue.lease(), '{"id":9007199254740993,"text":"é\\u0000"}')
  await fail('a\0b\ud83d \\u0000')
  await queue.settle(ACK, await queue.lease())
  await queue.cancel(3)
  await queue.cancel(5)
}

const SOME = 'completed failed completed cancelled waiting cancelled'

async function storedIn(stores: Stores): Promise<string> {
  const query = { groupId, consumerId: 1, from: 0, to: Infinity, states: FINAL_STATES, bytesMax: 2 ** 30 }
  return (await stores.outcomes.read(query)).outcomes.map(({ offset, state }) => `${offset} ${state}`).join()
}

/** Returns the calls of a broker with these stores, whose only peer has `peer`. */
function callsOf(stores: Stores, peer: Stores): OutcomeCalls {
  const remote = new OutcomeCalls(peer, () => ({ request: () => Promise.reject(new Error('no peer')) }))
  return new OutcomeCalls(stores, () => ({
    async request(method, payload) {
      const range = RPC.OUTCOMES_READ.request.decode(Buffer.concat(partsOf(payload)))
      return method === RpcMethod.OUTCOMES_READ
        ? RPC.OUTCOMES_READ.response.encode(await remote.read(range))
        : RPC.OUTCOMES_DIGEST.response.encode(await remote.digest(range))
    },
  }))
}

async function restore(stores: Stores, { state, outcomes }: Awaited<ReturnType<typeof stageBackupOutcomes>>) {
  const restored = { ...INFO, state, configuration: Uint8Array.of(1) }
  const batches = stores.copied.read({ groupId, from: 0, to: 0 })
  await stores.snapshots.restore(restored, { keepTo: undefined, batches, outcomes })
}

/** Returns the number of ranges that were transferred. */
async function copyTo(stores: Stores, afterSnapshot?: () => Promise<unknown>): Promise<number> {
  await partition.flushed()
  const state = (await partition.stores.partitions.load(groupId))!
  await afterSnapshot?.()
  await partition.flushed()
  const parts = {
    store: stores.outcomes,
    calls: callsOf(stores, partition.stores),
    rate: new RateSpacer(1e9, systemClock),
  }
  const outcomes = await stageOutcomes(parts, {
    broker: 2,
    groupId,
    state,
    signal: new AbortController().signal,
  })
  await restore(stores, { state, outcomes })
  return outcomes.stagedCount
}

test('SQL shows the outcomes of feature level 6 before and after their move to the outcome log', async () => {
  await partition.usePostgres()
  queue.keepOutcomesResident()
  await finishSome()
  const rows = async () => {
    await queue.store()
    const query = sql<{ line: string }>`
      SELECT concat_ws(' ', job_id, state, attempts, result, error, key, value, started_at <= finished_at) AS line
      FROM finished_jobs ORDER BY message_offset`
    return (await query.execute(partition.database)).rows.map(({ line }) => line)
  }
  const expected = [
    'orders.1:0:1700000000000 completed 1 {"id":9007199254740993,"text":"é\\\\u0000"} a job',
    'orders.1:1:1700000000001 failed 1 a?b\ufffd \\u0000 b job',
    'orders.1:3:1700000000003 cancelled 0 d job',
    'orders.1:5:1700000000005 cancelled 0 f job',
  ]
  expect(await rows()).toEqual(expected)
  expect(JSON.stringify(await partition.stores.partitions.load(groupId))).not.toContain('outcomeLog')
  await queue.restart()
  await queue.enforceRetention()
  await queue.restart()
  expect(await queue.states()).toBe(SOME)
  expect(JSON.stringify(partition.replica.committed.consumerSnapshot())).not.toContain('9007199254740993')
  await queue.complete(await queue.lease(9), '1')
  expect(await rows()).toEqual(expected.toSpliced(3, 0, 'orders.1:4:1700000000004 completed 1 1 e job t'))
})

test('a seek keeps cancellations beyond their retention, and the outcomes of the jobs that it does not replay', async () => {
  await partition.usePostgres()
  await finishSome()
  await queue.store()
  await queue.seek(6)
  expect(await queue.states()).toBe('completed failed completed cancelled unknown cancelled')
  await queue.seek(1)
  await queue.store()
  expect(await storedIn(partition.stores)).toBe('0 completed,3 cancelled,5 cancelled')
  partition.clock.advance(2)
  await queue.enforceRetention({ retentionMs: 1 })
  await queue.restart()
  await queue.seek(0)
  expect((await queue.lease(9)).map(({ from }) => from)).toEqual([0, 1, 2, 4])
  await queue.seek(4, true)
  expect(await queue.states()).toBe('unknown unknown unknown cancelled waiting waiting')
})

test('SQL can look into every result', async () => {
  await partition.usePostgres()
  const texts = ['a\0b', '\ud800😀\udc00', '\\u0000\\\0\\u005c\u0001', 'plain']
  await queue.publish('abcd')
  for (const t of texts) await queue.complete(await queue.lease(), JSON.stringify({ t }))
  await queue.store()
  const query = sql<{ t: string }>`
    SELECT result ->> 't' AS t FROM finished_jobs WHERE result::jsonb IS NOT NULL ORDER BY message_offset`
  expect((await query.execute(partition.database)).rows.map(({ t }) => t)).toEqual([
    'a\\u0000b',
    '\\ud800😀\\udc00',
    '\\u0000\\\\u0000\\u005c\u0001',
    'plain',
  ])
})

test('a seek keeps the results and failures of deleted messages, also beyond the cursor', async () => {
  await partition.usePostgres()
  await queue.publish('-'.repeat(70))
  await queue.complete(await queue.lease(2), '1')
  await fail()
  await queue.complete(await queue.lease(67), '1')
  await queue.store()
  const readBatches = partition.stores.batches.read.bind(partition.stores.batches)
  const deletion = new SparseDeletion(partition.replica.leader(), readBatches)
  await deletion.run(new Set([0, 40, 41, 69]), () => 70, new AbortController().signal)
  await queue.store()
  const check = async (completed: number, failed: number): Promise<void> => {
    const statuses = await queue.statuses()
    const listed = await partition.jobs().list({ consumerId: 1, states: ['completed'], from: 0, limit: 99 })
    expect(statuses.filter(({ result }) => result !== undefined)).toHaveLength(completed)
    expect(listed.jobs).toHaveLength(completed)
    expect(await partition.jobs().count({ consumerId: 1, isSparse: true })).toMatchObject({
      completed: { count: completed },
      failed: { count: failed },
    })
    await queue.store()
    expect((await storedIn(partition.stores)).split(',')).toHaveLength(completed + failed)
  }
  await queue.seek(0)
  await check(65, 1)
  await queue.restart()
  await queue.seek(0, true)
  await check(65, 1)
  const reader = new PartitionReader({ readBatches, offsetAtTime: () => Promise.resolve(undefined) })
  const verdicts = new LetterVerdicts(partition.replica.leader(), reader, 1, {
    order: 'any',
    deliveriesMax: 2,
  })
  const letters = [{ offset: 2, attemptAt: 0 }]
  expect(await verdicts.resolve({ action: 'redrive', letters })).toEqual(['deleted'])
  await verdicts.resolve({ action: 'drop', letters })
  await check(65, 0)
  const replayed = (await queue.lease(9)).filter(({ from }) => [0, 40, 41, 69].includes(from))
  expect(await queue.complete(replayed, '2')).toBe(true)
  await check(69, 0)
})

test('a job that runs although a seek has kept its result gets a new outcome', async () => {
  await partition.usePostgres()
  await queue.publish('a')
  await queue.complete(await queue.lease(), '1')
  const seek = {
    kind: 'set',
    consumerId: 1,
    requestId: 'f'.repeat(32),
    offset: 0,
    forwardOnly: false,
  } as const
  await partition.replica.leader().updateConsumer({ ...seek, gaps: [[0, 1]] })
  expect(await queue.states()).toBe('waiting')
  await queue.store()
  await fail()
  await queue.store()
  expect(await storedIn(partition.stores)).toBe('0 failed')
})

test('a seek keeps a parked failure and a cancellation in progress', async () => {
  await queue.publish('ab')
  await queue.settle({ kind: 'reject', error: 'broken', stack: '' }, await queue.lease())
  await queue.settle({ kind: 'park' }, await queue.leaseDead())
  await queue.lease()
  await queue.cancel(1)
  await queue.seek(1)
  expect([await queue.states(), await queue.lease()]).toEqual(['failed cancelling', []])
})

test('a cancelled job that a seek does not replay keeps its lease and its key, and can still complete', async () => {
  queue = new JobQueue(partition, 'key')
  await queue.publish('aa')
  const running = await queue.lease()
  await queue.cancel(0)
  await queue.seek(1)
  await queue.restart()
  expect(await queue.states()).toBe('cancelling waiting')
  expect(await queue.lease()).toEqual([])
  expect(await queue.complete(running, '1')).toBe(true)
  expect([await queue.states(), (await queue.lease()).length]).toEqual(['completed waiting', 1])
})

test.each(['any', 'key', 'partition', 'time', 'fair'] as const)(
  'in %s order, a cancelled job that a seek replays is cancelling until its handler stops, and is not delivered',
  async (order) => {
    queue = new JobQueue(partition, order)
    await queue.publish('a')
    await queue.complete(await queue.lease(), '0')
    await queue.publish('a')
    const running = await queue.lease()
    await queue.cancel(1)
    await queue.seek(0)
    await queue.restart()
    await queue.publish('a')
    const expectJobs = async (states: string, waiting: number, cancelled: number): Promise<void> => {
      partition.checkConsistency()
      expect(await queue.states()).toBe(states)
      expect(await partition.jobs().count({ consumerId: 1, isSparse: false })).toMatchObject({
        waiting: { count: waiting },
        cancelled: { count: cancelled },
      })
    }
    await expectJobs('waiting cancelling waiting', 2, 0)
    expect(partition.replica.leader().projection.firstUnfinished(1)).toBe(0)
    const extension = {
      consumerId: 1,
      settlement: { kind: 'extend', forMs: LEASE_MS },
      messages: running,
    } as const
    expect(await partition.leases.extend(extension)).toMatchObject({ rejected: [], cancelled: [{ from: 1 }] })
    const beside = await queue.lease(9)
    expect(beside.map(({ from }) => from)).toEqual(['key', 'partition'].includes(order) ? [] : [0, 2])
    await queue.settle({ kind: 'release' }, beside)
    await expectJobs('waiting cancelling waiting', 2, 0)
    await queue.settle({ kind: 'release' }, running)
    await expectJobs('waiting cancelled waiting', 2, 1)
    for (let count = 0; count < 2; count++) await queue.complete(await queue.lease(), '1')
    await expectJobs('completed cancelled completed', 0, 1)
  },
)

test('a job whose message is deleted between a seek and its replay is unknown', async () => {
  await queue.publish('abcd')
  await queue.complete(await queue.lease(4), '1')
  await queue.seek(0)
  await queue.store()
  const readBatches = partition.stores.batches.read.bind(partition.stores.batches)
  await new SparseDeletion(partition.replica.leader(), readBatches).run(
    new Set([0, 1, 3]),
    () => 4,
    new AbortController().signal,
  )
  await partition.replica.leader().trim(1)
  await queue.store()
  expect(await queue.states()).toBe('unknown waiting unknown waiting')
  await queue.settle(ACK, await queue.lease(4))
  expect(await queue.states()).toBe('unknown completed unknown completed')
  const listed = await partition.jobs().list({ consumerId: 1, states: ['completed'], from: 0, limit: 9 })
  expect(listed.jobs.map(({ offset }) => offset)).toEqual([1, 3])
})

test('a seek keeps the results that lie beyond the limit of its search for gaps', async () => {
  const last = 2 * REPLAY_GAPS_MAX + 4
  await queue.publish('-'.repeat(last + 1))
  await queue.complete(await queue.lease(), '0')
  await queue.seek(last - 1)
  await queue.complete(await queue.lease(2), '1')
  await queue.store()
  const readBatches = partition.stores.batches.read.bind(partition.stores.batches)
  const kept = new Set(Array.from({ length: last / 2 + 1 }, (_, i) => 2 * i))
  const deletion = new SparseDeletion(partition.replica.leader(), readBatches)
  await deletion.run(kept, () => last + 1, new AbortController().signal)
  await queue.store()
  await queue.seek(0)
  await queue.store()
  const statuses = () => Promise.all([0, last - 1, last].map((offset) => queue.status(offset)))
  expect(await statuses()).toMatchObject([{ state: 'waiting' }, { result: '1' }, { state: 'waiting' }])
  await queue.seek(last)
  await queue.complete(await queue.lease(), '2')
  expect(await statuses()).toMatchObject([{ state: 'unknown' }, { result: '1' }, { result: '2' }])
})

test('a seek to forgotten cancellations is rejected unless it clears them', async () => {
  await finishSome()
  await partition.replica.leader().updateConsumer({ kind: 'forget-cancelled', consumerId: 1, before: 4 })
  await expect(queue.seek(3)).rejects.toMatchObject({ code: 'JOB_LIMIT' })
  await queue.seek(3, true)
  expect(await queue.states()).toBe('completed failed unknown waiting waiting waiting')
})

test('while the database is down, recent outcomes are served, older ones fail, and new ones are held back', async () => {
  await queue.restart({ ...ROOMY, outcomeBytesMax: 400_000 })
  await queue.publish('-'.repeat(12))
  await queue.complete(await queue.lease(), '0')
  await queue.store()
  partition.databaseFault = new Error('down')
  const read = jest.spyOn(partition.stores.outcomes, 'read').mockRejectedValue(partition.databaseFault)
  const held = await queue.lease(9)
  await queue.complete(held.slice(0, 8), LARGE)
  expect((await queue.status(1)).result).toBe(LARGE)
  await expect(queue.status(0)).rejects.toThrow('down')
  const takeover = { consumerId: 1, predecessorId: 3, order: 'any', deliveriesMax: 1 } as const
  const requests = [
    queue.lease(),
    queue.complete(held.slice(8), '9'),
    queue.cancel(11),
    partition.jobs().cancelKey({ consumerId: 1, key: 'k', from: 0 }),
    new JobTakeover(partition.replica.leader(), partition.reader, takeover).step(),
  ]
  expect(await Promise.allSettled(requests)).toMatchObject(
    requests.map(() => ({ reason: { code: 'OVERLOADED' } })),
  )
  expect(await new JobQueue(partition, 'any', 2).lease()).toHaveLength(1)
  partition.databaseFault = undefined
  read.mockRestore()
  await partition.flushed()
  expect([await queue.complete(held.slice(8), '9'), (await queue.status(0)).result]).toEqual([true, '0'])
})

test('a read that a retry overtakes does not report the old failure, and concurrent retries run a job once', async () => {
  await queue.publish('ab')
  await fail()
  await fail()
  await queue.store()
  const { outcomes } = partition.stores
  const { read } = outcomes
  jest.spyOn(outcomes, 'read').mockImplementationOnce(async (query) => {
    const stale = await read(query)
    expect(await Promise.all([queue.retry(0), queue.retry(0)])).toEqual([true, false])
    await queue.settle(ACK, await queue.lease())
    await queue.store()
    return stale
  })
  expect((await queue.status(0)).state).toBe('completed')
})

test('outcomes are read in bounded pages from memory and the database, and are removed singly', async () => {
  await partition.usePostgres()
  await queue.publish('-'.repeat(43))
  await fail()
  await fail()
  await queue.complete(await queue.lease(40), LARGE)
  await queue.store()
  await fail()
  await partition.replica.leader().updateConsumer({ kind: 'drop-outcome', consumerId: 1, offset: 1 })
  const reads = new OutcomeReads(partition.replica.leader(), 1)
  const sizes: number[] = []
  for (let from = 0; from < Infinity;) {
    const { outcomes, next } = await reads.page({ from })
    sizes.push(outcomes.length)
    from = next
  }
  expect(sizes).toEqual([16, 15, 11])
  await queue.store()
  expect(await reads.page({ from: 0, states: ['failed'] })).toMatchObject({
    outcomes: [{ offset: 0 }, { offset: 42 }],
  })
  expect((await queue.status(1)).state).toBe('unknown')
})

test('at the byte limit, the largest group loses its oldest results but no failure, and that is reported', async () => {
  const quiet = new JobQueue(partition, 'any', 2)
  await queue.publish('-'.repeat(41))
  await quiet.complete(await quiet.lease(), LARGE)
  await fail()
  await queue.complete(await queue.lease(40), LARGE)
  const { evictions } = await queue.enforceRetention({ bytesMax: 1_000_000 })
  await queue.store()
  expect(evictions).toMatchObject([{ consumerId: 1 }])
  expect(await queue.states()).toMatch(/^failed (unknown ){28}(completed ?){12}$/)
  expect((await quiet.status(0)).result).toBe(LARGE)
})

test('on a full disk, results stop growing, and that is reported', async () => {
  let isDiskFull = true
  const retention = queue.retention({ memoryBytesMax: 0, isDiskFull: () => isDiskFull })
  const keptAfter = async (count: number): Promise<number> => {
    await queue.publish('-'.repeat(count))
    await queue.complete(await queue.lease(count), LARGE)
    await queue.enforce(retention)
    return (await queue.states()).split(' ').filter((state) => state === 'completed').length
  }
  expect([await keptAfter(8), retention.evictions]).toEqual([8, []])
  expect(await keptAfter(4)).toBeLessThanOrEqual(8)
  expect(await queue.states()).toMatch(/^(unknown ){4,}(completed ?){4,}$/)
  expect(retention.evictions).toMatchObject([{ consumerId: 1, isDiskFull: true }])
  isDiskFull = false
  expect(await keptAfter(6)).toBeGreaterThanOrEqual(10)
})

test('a copy has exactly the outcomes of its snapshot, transfers only what differs, and is verified', async () => {
  const database = await createTestDatabase()
  const { stores, db } = database
  const differing = async () => {
    const calls = callsOf(partition.stores, stores)
    const parts = {
      brokerId: 1,
      calls,
      replicas: () => [],
      random: new SeededRandom(1),
      state: { replace: () => Promise.resolve(true) },
      findings: new Findings({ clock: partition.clock, logger: pino({ level: 'silent' }) }),
    }
    partition.replica.changed({ ...INFO, replicas: [1, 2] as never })
    return new OutcomeCheck(parts).check(
      partition.replica,
      { consumerId: 0, offset: 0 },
      { awaitReplicas: false },
    )
  }
  try {
    await finishSome()
    expect(await copyTo(stores, async () => queue.complete(await queue.lease(), '4'))).toBe(1)
    expect(await storedIn(stores)).toBe('0 completed,1 failed,3 cancelled,5 cancelled')
    expect(await differing()).toMatchObject({ different: [], unchecked: [{ broker: 2 }] })
    await queue.retry(1)
    expect([await copyTo(stores), await copyTo(stores)]).toEqual([1, 0])
    expect(await storedIn(stores)).toBe('0 completed,3 cancelled,4 completed,5 cancelled')
    expect(await differing()).toMatchObject({ different: [], unchecked: [] })
    await sql`UPDATE outcome_chunks SET outcomes = replace(outcomes, '993', '992')`.execute(db)
    expect(await differing()).toMatchObject({ same: [], different: [1, 2], repaired: [] })
    await stores.removals.remove([groupId])
    expect((await sql`SELECT FROM outcome_chunks`.execute(db)).rows).toEqual([])
  } finally {
    await database.drop()
  }
})

test.each([
  ['nothing', () => Promise.resolve(), '0 completed,1 failed,3 cancelled,5 cancelled', 0],
  ['a retry', () => queue.retry(1), '0 completed,3 cancelled,5 cancelled', 2],
])(
  'a backup that %s overtakes restores no failure as an ordinary ack',
  async (_, change, stored, knownFrom) => {
    await finishSome()
    const saved = partition.replica.committed.consumerSnapshot()
    await queue.complete(await queue.lease(), '4')
    await change()
    const { bytes } = await readBackupOutcomes(partition.replica, {
      place: { consumerId: 0, offset: 0 },
      end: 6,
    })
    const stores = new MemoryDatabase().stores()
    const lines = Readable.from(Buffer.from(bytes).toString().trimEnd().split('\n'))
    const staged = await stageBackupOutcomes(stores.outcomes, { groupId, state: saved }, lines)
    await restore(stores, staged)
    expect([await storedIn(stores), staged.state.cursors[0]!.knownFrom]).toEqual([stored, knownFrom])
  },
)

test('a discard between two pages of a backup does not mark a job whose outcome the backup has', async () => {
  await finishSome()
  const saved = partition.replica.committed.consumerSnapshot()
  const read = async (offset: number, end: number): Promise<readonly string[]> => {
    const { bytes } = await readBackupOutcomes(partition.replica, {
      place: { consumerId: queue.consumerId, offset },
      end,
    })
    return Buffer.from(bytes).toString().trimEnd().split('\n')
  }
  const first = await read(0, 2)
  await queue.resolve('discard', 1)
  const lines = Readable.from([...first, ...(await read(2, 6))])

  const { outcomes } = new MemoryDatabase().stores()
  const staged = await stageBackupOutcomes(outcomes, { groupId, state: saved }, lines)

  expect(staged.state.cursors[0]!.outcomes!.filter(({ marks }) => marks !== undefined)).toEqual([])
})

test('a backup that would not read the outcomes fails, unless the snapshot has them all', async () => {
  const reads = new BackupReads({
    storedBatchesAt: (_replica, _from, _bounds, use) => Promise.resolve(use([])),
  })
  const call = { part: 'consumers', position: 0 } as const
  queue.keepOutcomesResident()
  await finishSome()
  expect((await reads.state(partition.replica, call)).head.hasOutcomes).toBeUndefined()
  await queue.restart()
  await queue.enforceRetention()
  await expect(reads.state(partition.replica, call)).rejects.toThrow('would lack the job results')
  expect((await reads.state(partition.replica, { ...call, readsOutcomes: true })).head.hasOutcomes).toBe(true)
})

test('results expire only after the metadata has been refreshed', async () => {
  let hasQuorum = false
  const recent = new RecentRefresh(
    () => (hasQuorum ? Promise.resolve() : Promise.reject(new Error('no quorum'))),
    partition.clock,
  )
  const retention = queue.retention({ retentionMsOf: () => 1000, isMetadataRecent: () => recent.check() })
  const statesAfterTwoRounds = async (): Promise<string> => {
    await queue.enforce(retention)
    await queue.enforce(retention)
    return queue.states()
  }
  await queue.publish('-')
  await queue.complete(await queue.lease(), LARGE)
  partition.clock.advance(60_000)
  expect(await statesAfterTwoRounds()).toBe('completed')
  hasQuorum = true
  expect(await statesAfterTwoRounds()).toBe('unknown')
  partition.clock.advance(60_000)
  expect(recent.check()).toBe(false)
})

test('a seek searches a partition with erased messages for gaps, also if it was never compacted', async () => {
  const reader = new PartitionReader({
    readBatches: () => Promise.resolve([]),
    offsetAtTime: () => Promise.resolve(undefined),
    wasCompacted: () => Promise.resolve(false),
  })
  expect(await reader.mayHaveGaps(partition.replica)).toBe(false)
  partition.replica.changed({ ...INFO, erasedRuns: [[0, 32, 2]] })
  expect(await reader.mayHaveGaps(partition.replica)).toBe(true)
})
