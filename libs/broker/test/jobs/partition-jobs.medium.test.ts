import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { JOB_RESULT_BYTES_MAX } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { encodeLease } from '@sluice/partition'
import { sql } from 'kysely'
import { CANCELLABLE_SPAN, cancellationOf, CANCELLED_AHEAD_MAX } from '../../src/jobs/job-cancellation.js'
import { WATCHED_JOBS_MAX } from '../../src/replica/job-watchers.js'
import { INFO, requestId, SingleReplica } from '../single-replica.js'
import { ACK, JobQueue, LEASE_MS } from './job-queue.js'

const REJECT = { kind: 'reject', error: 'broken', stack: '' } as const
const NACK = { kind: 'nack', afterMs: 0, error: 'busy' } as const

let partition: SingleReplica
let queue: JobQueue
beforeEach(async () => {
  partition = await SingleReplica.start()
  queue = new JobQueue(partition)
})
afterEach(() => partition.destroy())

async function rowCount(): Promise<number> {
  await partition.flushed()
  return (
    (await partition.database.selectFrom('job_outcomes').select('first_offset').execute()).length +
    (await sql`SELECT FROM outcome_chunks`.execute(partition.database)).rows.length
  )
}

test('an ordinary ack stores nothing, and a job with another timestamp or no message is unknown', async () => {
  await partition.usePostgres()
  await queue.publish('a')
  await queue.settle(ACK, await queue.lease())
  expect(await queue.status(0)).toMatchObject({ state: 'completed', key: 'a' })
  expect(await rowCount()).toBe(0)
  expect((await queue.status(0, { timestamp: 5 })).state).toBe('unknown')
  expect((await queue.cancel(1)).state).toBe('unknown')
  await queue.publish('a')
  expect(await queue.states()).toBe('completed waiting')
})

test('only the first result of the lease holder is stored, and it outlives its message until it expires', async () => {
  await partition.usePostgres()
  await queue.publish('a')
  const expired = await queue.lease()
  partition.clock.advance(LEASE_MS)
  const held = await queue.lease()
  expect(await queue.complete(expired, '1')).toBe(false)
  await Promise.all([queue.complete(held, '"\ud83d\ude00"'), queue.complete(held, '3')])
  await partition.replica.leader().trim(1)
  await queue.restart()
  partition.clock.advance(5000)
  await queue.enforceRetention({ retentionMs: 5000 })
  expect(await queue.status(0)).toMatchObject({ state: 'completed', attempts: 2, result: '"\ud83d\ude00"' })
  await queue.enforceRetention({ retentionMs: 4999 })
  expect([await queue.states(), await rowCount()]).toEqual(['unknown', 0])
})

test('an oversized result completes its job with an error, and oversized progress changes nothing', async () => {
  await queue.publish('a')
  const held = await queue.lease()
  const text = '1'.repeat(JOB_RESULT_BYTES_MAX + 1)
  await expect(
    queue.settle({ kind: 'extend', forMs: 0, progress: [{ offset: 0, text }] }, held),
  ).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  await queue.complete(held, text)
  expect(await queue.status(0)).toMatchObject({
    state: 'completed',
    progress: undefined,
    resultError: expect.stringContaining('65536 bytes'),
  })
})

test('a cancelling job keeps its key, and a late ack is rejected once it is cancelled', async () => {
  queue = new JobQueue(partition, 'key')
  await queue.publish('aba')
  const [held] = await queue.lease(2)
  expect((await queue.cancel(0)).state).toBe('cancelling')
  expect(await queue.lease()).toEqual([])
  partition.clock.advance(LEASE_MS)
  await queue.enforceRetention()
  expect(await queue.complete([held!], '1')).toBe(false)
  expect(await queue.resolve('redrive', 0)).toEqual(['stale'])
  expect(await queue.states()).toBe('cancelled retrying waiting')
})

test('a parked job stays failed when it is cancelled, discarded or unparked', async () => {
  await partition.usePostgres()
  await queue.publish('ab')
  await queue.settle(REJECT, await queue.lease(2))
  await queue.settle({ kind: 'park' }, await queue.leaseDead())
  expect((await queue.cancel(0)).state).toBe('failed')
  await queue.resolve('unblock', 0)
  await partition.leases.unpark(1)
  expect(await queue.states()).toBe('failed failed')
  await partition.replica.leader().updateConsumer({ kind: 'forget', consumerId: 1 })
  expect(await rowCount()).toBe(0)
})

test('the ack of a dead letter fails while the database is down, and its retry stores the failure', async () => {
  await queue.publish('a')
  await queue.settle(REJECT, await queue.lease())
  const letters = await queue.leaseDead()
  await queue.restart()
  jest.spyOn(partition.stores.batches, 'read').mockRejectedValueOnce(new Error('down'))
  await expect(queue.settle(ACK, letters)).rejects.toThrow('down')
  expect(await queue.settle(ACK, letters)).toBe(true)
  expect(await queue.states()).toBe('failed')
})

test.each(['any', 'key', 'time', 'fair'] as const)(
  'in order %s, a skipped message is unknown on a leader that still has it',
  async (order) => {
    queue = new JobQueue(partition, order)
    await queue.publish('abcd')
    await queue.cancel(1)
    partition.replica.changed({ ...INFO, erased: [0, 1, 2] })
    await queue.settle(ACK, await queue.lease())
    partition.replica.changed(INFO)
    expect(await queue.states()).toBe('unknown cancelled unknown completed')
  },
)

test.each([
  [4, 'unknown unknown completed'],
  [5, 'unknown failed completed'],
])('the dead letters of feature level %i never count as completed', async (level, states) => {
  await queue.publish('abc')
  const [consumerId, at] = [1, partition.clock.now()]
  const held = (n: number, from: number, to: number) => ({ requestId: requestId(100 + n), from, to })
  const lease = { kind: 'lease', consumerId, attempt: 1, at, until: at + LEASE_MS } as const
  await partition.replay([
    ...[0, 1].flatMap((n) => [
      encodeLease({ ...lease, ...held(n, 0, 2) }),
      encodeLease({ kind: 'nack', consumerId, until: at, error: 'busy', messages: [held(n, 0, 2)] }),
    ]),
    encodeLease({ ...lease, ...held(2, 0, 2), ...(level === 5 && { isDead: true }) }),
    encodeLease({ ...lease, ...held(2, 2, 3) }),
    encodeLease({ kind: 'acknowledge', consumerId, messages: [held(2, 0, 1)] }),
  ])
  await queue.settle(ACK, [held(2, 1, 2), held(2, 2, 3)])
  expect(await queue.states()).toBe(states)
})

test('a long poll ends when its job changes, when its lease expires, and when the replica closes', async () => {
  await queue.publish('ab')
  const watch = jest.spyOn(partition.replica.leader().jobWatchers, 'watch')
  const statusAfter = async (change: () => unknown) => {
    const { version } = await queue.status(1)
    watch.mockClear()
    const polled = queue.status(1, { version })
    await eventually(() => expect(watch).toHaveBeenCalled())
    return (await Promise.all([polled, change()]))[0]
  }
  const held = await queue.lease(2)
  const progress = [{ offset: 1, text: '50' }]
  expect(await statusAfter(() => queue.settle({ kind: 'extend', forMs: 0, progress }, held))).toMatchObject({
    state: 'active',
    progress: '50',
  })
  partition.clock.advance(LEASE_MS - 1)
  expect(await statusAfter(() => partition.clock.advance(1))).toMatchObject({ state: 'retrying' })
  await queue.cancel(0)
  expect(await statusAfter(() => queue.lease())).toMatchObject({ attempts: 2, progress: undefined })
  expect(await statusAfter(() => queue.seek(1))).toMatchObject({ state: 'waiting' })
  await expect(statusAfter(() => partition.replica.close())).rejects.toMatchObject({ code: 'NOT_LEADER' })
})

test('long polls for too many jobs are rejected until others have ended', async () => {
  const offsets = new Set(Array.from({ length: WATCHED_JOBS_MAX }).keys())
  const unwatch = partition.replica.leader().jobWatchers.watch(1, offsets, () => undefined)
  await expect(queue.status(0)).rejects.toMatchObject({ code: 'OVERLOADED' })
  unwatch()
  expect((await queue.status(0)).state).toBe('unknown')
})

test('jobs are listed in pages, and a retry ends the backoff of one job', async () => {
  const list = async (state: 'active' | 'retrying' | 'failed') => {
    const jobs = []
    for (let from: number | undefined = 0; from !== undefined;) {
      const page = await partition.jobs().list({ consumerId: 1, states: [state], from, limit: 2 })
      jobs.push(page.jobs.map((job) => `${job.key} ${job.attempts} ${job.worker} ${job.error ?? job.state}`))
      from = page.next
    }
    return jobs
  }
  await queue.publish('abcdefghi')
  const held = await queue.lease(8)
  await queue.settle(REJECT, held.slice(0, 3))
  for (const letter of await queue.leaseDead())
    await queue.settle(letter.from === 1 ? { kind: 'park' } : ACK, [letter])
  await queue.settle({ ...NACK, afterMs: 60_000 }, held.slice(3, 5))
  await queue.cancel(5)
  expect(await list('failed')).toEqual([['a 1 mill broken', 'b 1 mill broken'], ['c 1 mill broken']])
  expect(await list('retrying')).toEqual([['d 1 mill busy', 'e 1 mill busy']])
  expect(await list('active')).toEqual([['f 1 mill cancelling', 'g 1 mill active'], ['h 1 mill active']])
  await queue.retry(4)
  expect(await queue.lease()).toMatchObject([{ from: 4 }])
  expect((await queue.status(3)).retryAt).toBe(partition.clock.now() + 60_000)
})

test('the limit of cancellations applies only far after the cursor', () => {
  const leader = partition.replica.leader()
  const leases = leader.proposedLeases(1)
  Object.defineProperty(leases, 'cancelledAheadCount', { value: CANCELLED_AHEAD_MAX })
  jest.spyOn(leader, 'proposedLeases').mockReturnValue(leases)
  const cancel = (offset: number) =>
    cancellationOf(leader, { consumerId: 1, offset }, { timestamp: 0, keyHash: undefined })
  expect(cancel(CANCELLABLE_SPAN)).toMatchObject({ kind: 'cancel' })
  expect(() => cancel(CANCELLABLE_SPAN + 1)).toThrow('has reached its limit')
})

test('cancellations after the cursor that feature level 6 stored survive their move to the outcome log, and leave no lag', async () => {
  const count = 100
  await partition.usePostgres()
  queue.keepOutcomesResident()
  await queue.publish('-'.repeat(count + 2))
  await Promise.all(Array.from({ length: count }, (_, i) => queue.cancel(1 + i)))
  await queue.restart()
  await queue.enforceRetention({ bytesMax: 0 })
  await queue.restart()
  expect((await partition.leases.counts(1)).undelivered).toBe(2)
  expect(await queue.lease(100)).toMatchObject([{ from: 0 }, { from: count + 1 }])
  await partition.replica.leader().trim(count + 1)
  partition.clock.advance(2)
  await queue.enforceRetention({ retentionMs: 1 })
  expect(await rowCount()).toBe(0)
})
