import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { PAGE_OFFSETS, PartitionState } from '@sluice/partition'
import { MARK_KEPT_MS, MARKED_PAGES_MAX } from '../../src/jobs/mark-retention.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, JobQueue } from './job-queue.js'

let partition: SingleReplica
let queue: JobQueue
beforeEach(async () => {
  partition = await SingleReplica.start()
  queue = new JobQueue(partition)
})
afterEach(() => partition.destroy())

const logOf = () => partition.replica.consumers.leases(queue.consumerId).outcomeLog!

/** Publishes a job for each letter, and then completes it (c), fails it (f), or parks it (p). */
async function finish(endings: string): Promise<void> {
  for (const ending of endings) {
    await queue.publish('-')
    const held = await queue.lease()
    if (ending === 'c') await queue.settle(ACK, held)
    else {
      await queue.settle({ kind: 'reject', error: 'no', stack: '' }, held)
      await queue.settle(ending === 'p' ? { kind: 'park' } : ACK, await queue.leaseDead())
    }
  }
}

test('of a concurrent discard and a redrive or a claim, exactly one wins', async () => {
  await finish('fpfpfpfp')
  const race = async (offset: number, ...actions: ('discard' | 'redrive' | 'claim')[]) =>
    (await Promise.all(actions.map((action) => queue.resolve(action, offset)))).flat().sort().join()
  for (const offset of [0, 1]) {
    expect(['discarded,done', 'done,stale']).toContain(await race(offset, 'discard', 'redrive'))
    expect(['discarded,done', 'done,stale']).toContain(await race(offset + 2, 'redrive', 'discard'))
    expect(['discarded,done', 'claimed,done']).toContain(await race(offset + 4, 'discard', 'claim'))
    expect(await queue.resolve('claim', offset + 6)).toEqual(['done'])
    expect(await queue.resolve('discard', offset + 6)).toEqual(['claimed'])
  }
  expect(await queue.states()).toMatch(/failed failed$/)
})

test('PostgreSQL keeps the marks beside the cancellations of their page, until a seek replays their jobs', async () => {
  await partition.usePostgres()
  await finish('cpff')
  await queue.publish('-')
  await queue.cancel(4)
  await queue.resolve('discard', 1)
  await queue.resolve('drop', 2)
  await queue.resolve('claim', 3)
  await queue.store()
  const stored = () =>
    partition.database
      .selectFrom('job_outcomes')
      .select(['outcomes', 'discarded', 'dropped', 'claimed'])
      .execute()
  expect(await stored()).toEqual([{ outcomes: '16', discarded: 2, dropped: 4, claimed: 8 }])
  await queue.restart()
  expect(await queue.states()).toBe('completed unknown unknown failed cancelled')
  expect(await queue.resolve('discard', 1, 3)).toEqual(['discarded', 'claimed'])
  await queue.seek(2, true)
  await queue.store()
  expect(await stored()).toEqual([{ outcomes: '0', discarded: 2, dropped: 0, claimed: 0 }])
  await queue.seek(0)
  await queue.store()
  expect([await stored(), partition.stale]).toEqual([[], []])
})

test('PostgreSQL keeps a run of discarded jobs in one row, which a seek shortens', async () => {
  await partition.usePostgres()
  await queue.publish('-'.repeat(10 * PAGE_OFFSETS))
  await queue.settle({ ...ACK, discardsCompleted: true }, await queue.lease(10 * PAGE_OFFSETS))
  const stored = async () => {
    await queue.store()
    await queue.restart()
    const rows = partition.database.selectFrom('job_outcomes').select(['discarded', 'run_end'])
    return [await rows.orderBy('first_offset').execute(), logOf().marks!.nextUnended(0)]
  }
  expect(await stored()).toEqual([[{ discarded: -1, run_end: 320 }], 320])
  await queue.seek(97)
  expect(await stored()).toEqual([
    [
      { discarded: -1, run_end: 96 },
      { discarded: 1, run_end: 0 },
    ],
    97,
  ])
  expect(partition.stale).toEqual([])
})

test('of a concurrent discard of a completed job and a seek, the job is replayed', async () => {
  await finish('cc')
  for (const offset of [1, 0]) {
    const calls = [() => queue.discardCompleted(offset), () => queue.seek(offset)]
    await Promise.all((offset === 0 ? calls : calls.toReversed()).map((call) => call()))
  }
  await queue.settle(ACK, await queue.lease(2))
  expect(await queue.states()).toBe('completed completed')
})

test('replicas that differ only in a mark have different hashes', async () => {
  await finish('f')
  await queue.resolve('discard', 0)
  const snapshot = partition.replica.committed.consumerSnapshot()
  const hashesWith = (marks: object) => {
    const outcomes = [{ from: 0, text: '0', marks: { discarded: 0, dropped: 0, claimed: 0, ...marks } }]
    const cursors = snapshot.cursors.map((row) => ({ ...row, outcomes }))
    return [...new PartitionState({ ...snapshot, cursors }).capture(0)['cursors']!]
  }
  expect(hashesWith({ discarded: 1 })).toEqual([...partition.replica.committed.capture(0)['cursors']!])
  expect(hashesWith({ dropped: 1 })).not.toEqual(hashesWith({ discarded: 1 }))
})

test('a mark outlasts its message, and is kept until its dead letter is known to be gone', async () => {
  await finish('fffc')
  await queue.resolve('discard', 0, 2)
  let isChecked = false
  const retention = queue.retention({
    liveFailuresFrom: () => (isChecked ? logOf().summary.keptFrom.failed : undefined),
  })
  const firstAfter = async (ms: number): Promise<number> => {
    partition.clock.advance(ms)
    await queue.enforce(retention)
    return logOf().marks!.first
  }
  await partition.replica.leader().trim(2)
  expect([await firstAfter(0), await firstAfter(MARK_KEPT_MS)]).toEqual([0, 0])
  await queue.resolve('discard', 1)
  isChecked = true
  expect([await firstAfter(0), await firstAfter(0), await firstAfter(MARK_KEPT_MS - 1)]).toEqual([1, 1, 1])
  expect([await firstAfter(1), await firstAfter(MARK_KEPT_MS)]).toEqual([2, 2])
  expect(await queue.states()).toBe('unknown unknown unknown completed')
})

test('beyond the limit, the oldest marks are forgotten, and their jobs do not look completed', async () => {
  await finish('f')
  await queue.resolve('discard', 0)
  const { consumerId } = queue
  const leader = partition.replica.leader()
  const pages = Array.from({ length: MARKED_PAGES_MAX }, (_, i) => ({
    from: (i + 1) * PAGE_OFFSETS,
    discarded: 1,
    dropped: 0,
    claimed: 0,
  }))
  await leader.updateConsumer({ kind: 'inherit-marks', consumerId, pages })
  await queue.enforceRetention()
  expect([logOf().marks!.pageCount, await queue.states()]).toEqual([MARKED_PAGES_MAX, 'unknown'])
})
