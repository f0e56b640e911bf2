import { once } from 'node:events'
import { beforeAll, expect, test } from '@jest/globals'
import { DATABASE_SCHEMA, type InboxOptions, type Message, type SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { BlockingSession } from '../../../src/simulation/postgres/blocking-session.js'
import { SimulatedPool } from '../../../src/simulation/postgres/simulated-pool.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'

const WAIT_MS = 120_000
let session: BlockingSession

useCluster({
  clientPerTest: true,
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'inbox', partitions: 1 },
})
beforeAll(() => {
  session = BlockingSession.withEmptyDatabase()
  session.query(DATABASE_SCHEMA)
  session.query('CREATE TABLE refunds (topic text, value text)')
})

const refunds = () =>
  session.query('SELECT value FROM refunds WHERE topic = $1 ORDER BY 1', [topic]).map(({ value }) => value)

/** Starts a worker that inserts a row for each message, and then calls `proceed`. */
function work(
  proceed: (messages: readonly Message[]) => Promise<unknown>,
  options: Partial<InboxOptions> = {},
) {
  const errors: string[] = []
  const database = new SimulatedPool(session, () => undefined)
  const onError = (error: unknown): void => {
    const { code } = error as SluiceError
    // The inbox's background work waits for the pool's only connection during a long handler.
    if (code !== 'POOL_EXHAUSTED') errors.push(code)
  }
  const worker = sluice.workBatch(
    topic,
    { leaseMs: 120_000, ...options, database, onError },
    async (messages, transaction) => {
      for (const { text } of messages)
        await transaction.query('INSERT INTO refunds VALUES ($1, $2)', [topic, text])
      await proceed(messages)
    },
  )
  return { worker, errors }
}

test.each([false, true])(
  'a job that is cancelled with force: %s just before its handler returns does not commit',
  async (force) => {
    const job = sluice.job(await sluice.publish(topic, 'refund'))
    const { worker, errors } = work(() => job.cancel({ force }))

    await expect(job.result()).rejects.toMatchObject({ code: 'JOB_CANCELLED' })
    await worker.close()
    expect([refunds(), errors, (await job.status()).state]).toEqual([[], [], 'cancelled'])
  },
)

test.each([
  [false, 0],
  [true, 0],
  [true, 25_000],
])('a cancellation with force: %s after %i ms aborts the signal at once', async (force, runMs) => {
  const job = sluice.job(await sluice.publish(topic, 'refund'))
  const started = Promise.withResolvers<AbortSignal>()
  const { worker, errors } = work(async ([message]) => {
    started.resolve(message!.signal)
    await once(message!.signal, 'abort')
    message!.signal.throwIfAborted()
  })
  const signal = await started.promise
  await delay(runMs)

  await job.cancel({ force })
  await delay(runMs === 0 ? 400 : 100)

  expect(signal.reason).toMatchObject({ code: 'JOB_CANCELLED' })
  await worker.close()
  expect([refunds(), errors, (await job.status()).state]).toEqual([[], [], 'cancelled'])
})

test('the rest of a batch commits without its cancelled job, and uses no further attempt', async () => {
  const messages = ['a', 'b', 'c'].map((value) => ({ value }))
  const ids = await sluice.publishAll(topic, messages, { jobIds: true })
  const jobs = ids.map((id) => sluice.job({ topic, id }))
  const attempts = new Set<number>()
  const { errors } = work((batch) => {
    for (const { deliveryCount } of batch) attempts.add(deliveryCount)
    return jobs[1]!.cancel({ force: true })
  })

  await Promise.allSettled(jobs.map((job) => job.result()))
  const states = await Promise.all(jobs.map(async (job) => (await job.status()).state))
  expect(states).toEqual(['completed', 'cancelled', 'completed'])
  expect([refunds(), errors, [...attempts]]).toEqual([['a', 'c'], [], [1]])
})

test('a transaction is rolled back if the cluster does not confirm its lease, which uses no attempt', async () => {
  const job = sluice.job(await sluice.publish(topic, 'refund'))
  const { brokers } = cluster.simulated
  const attempts: number[] = []
  const { errors } = work(
    async ([message]) => {
      if (attempts.push(message!.deliveryCount) === 1) for (const broker of brokers) broker.pause()
      await delay(1)
    },
    { handlerTimeoutMs: 1000 },
  )

  await eventually(() => expect(errors).not.toEqual([]), WAIT_MS)
  await delay(100)
  expect(refunds()).toEqual([])
  for (const broker of brokers) broker.resume()

  await job.result()
  expect([refunds(), attempts]).toEqual([['refund'], [1, 1]])
  expect(errors).not.toContain('HANDLER_TIMEOUT')
})
