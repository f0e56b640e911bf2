// The rules for keeping finished jobs.
import { beforeEach, describe, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { type JobsOptions, Queue, setDefaultBackendFactory, Worker, type WorkerOptions } from 'bullmq'
import { onCleanup, sluice, topic, useCluster } from '../fixture.js'

const connection = {}

let queue: Queue

function work(options: Partial<WorkerOptions> = {}): Worker {
  const worker = new Worker(topic, null, { connection, ...options })
  onCleanup(() => worker.close(true))
  return worker
}

async function finishOne(
  worker: Worker,
  state: 'completed' | 'failed',
  jobId: string,
  options: JobsOptions = {},
) {
  await queue.add('print', {}, { jobId, ...options })
  const job = await worker.getNextJob('token')
  expect(job.id).toBe(jobId)
  await (state === 'completed'
    ? job.moveToCompleted(1, 'token', false)
    : job.moveToFailed(new Error('no paper'), 'token'))
}

const idsIn = async (state: 'completed' | 'failed') => (await queue.getJobs(state)).map(({ id }) => id)

describe.each([
  ['completed', 'removeOnComplete'],
  ['failed', 'removeOnFail'],
] as const)('%s jobs', (state, option) => {
  useCluster({ brokers: 1, topics: { prefix: 'keeping' } })
  beforeEach(() => {
    // As in separate processes, no two objects share any state.
    setDefaultBackendFactory((...args) => sluiceBackend(sluice)(...args))
    queue = new Queue(topic, { connection })
    onCleanup(() => queue.close())
  })

  test.each([{ count: 0 }, { age: 0 }])("free their ids at once under a worker's rule %j", async (keep) => {
    const worker = work({ [option]: keep })
    for (let i = 0; i < 3; i++) await finishOne(worker, state, 'a')
    expect(await queue.getJobState('a')).toBe('unknown')
  })

  test("free their ids before a worker's count is applied, and keep them within it", async () => {
    const worker = work({ [option]: { count: 1 } })
    for (const id of ['a', 'b', 'a', 'b']) await finishOne(worker, state, id)
    await queue.add('print', {}, { jobId: 'b' })
    expect(await queue.getJobState('b')).toBe(state)
  })

  test("stay removed when the workers' rule changes", async () => {
    const removing = work({ [option]: { count: 0 } })
    await finishOne(removing, state, 'a')
    await removing.close()
    await finishOne(work(), state, 'b')
    expect(await idsIn(state)).toEqual(['b'])
  })

  test('are not removed by the count of an earlier job', async () => {
    const worker = work()
    for (const id of ['a', 'b', 'c', 'd']) await finishOne(worker, state, id, { [option]: id === 'b' && 1 })
    await worker.close()
    expect(await idsIn(state)).toEqual(['d', 'c', 'b'])
  })

  test('that were removed do not count as kept', async () => {
    const worker = work()
    for (const id of ['a', 'b', 'c', 'd', 'e'])
      await finishOne(worker, state, id, { [option]: id === 'c' || id === 'd' || 2 })
    await worker.close()
    expect(await idsIn(state)).toEqual(['e', 'b'])
  })

  test('are cleaned from the oldest, and leave the count', async () => {
    const worker = work()
    for (const id of ['a', 'b', 'c']) await finishOne(worker, state, id)
    expect(await queue.clean(0, 2, state)).toEqual(['a', 'b'])
    expect([await idsIn(state), await queue.getJobCountByTypes(state)]).toEqual([['c'], 1])
  })
})
