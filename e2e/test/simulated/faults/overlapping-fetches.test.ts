import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { cluster, connect, sluice, topic, useCluster } from '../fixture.js'

type Halfway = (restart: () => Promise<void>) => unknown

const JOB_COUNT = 1000

useCluster({
  client: { timeoutMs: 120_000, onRetry: () => undefined },
  topics: { prefix: 'overlap', partitions: 1 },
})

/**
 * Publishes 500 jobs a second to one worker, and calls `halfway`. Returns the delivery counts, and how long after its
 * confirmation each job started, in virtual milliseconds.
 */
async function flow(halfway?: Halfway, name = topic) {
  const started: { readonly job: number; readonly deliveryCount: number; readonly at: number }[] = []
  const work = () =>
    connect().work(name, { concurrency: 64, leaseMs: 3_600_000 }, ({ text, deliveryCount }) => {
      started.push({ job: Number(text), deliveryCount, at: performance.now() })
    })
  const worker = work()
  await delay(1000)
  const publishes: Promise<number>[] = []
  for (let job = 0; job < JOB_COUNT; job++) {
    publishes.push(sluice.publish(name, String(job)).then(() => performance.now()))
    if (job === JOB_COUNT / 2) void halfway?.(() => worker.close().then(() => void work()))
    await delay(2)
  }
  const confirmedAt = await Promise.all(publishes)
  await until(() => started.length >= JOB_COUNT, 120_000)
  await delay(1000)
  expect(started.map(({ job }) => job).sort((a, b) => a - b)).toEqual(publishes.map((_, job) => job))
  return {
    deliveryCounts: new Set(started.map(({ deliveryCount }) => deliveryCount)),
    lags: started.map(({ job, at }) => at - confirmedAt[job]!),
  }
}

test('most jobs share the commit of their publish', async () => {
  // A few of the simulation's latency spikes can delay a quarter of one flow.
  const lags: number[] = []
  for (const name of ['a', 'b', 'c', 'd'].map((suffix) => `${topic}-${suffix}`)) {
    await sluice.createTopic(name, { partitions: 1 })
    lags.push(...(await flow(undefined, name)).lags)
  }
  expect(lags.sort((a, b) => a - b)[lags.length * 0.75]).toBeLessThan(1)
})

test.each<[string, Halfway]>([
  ['the worker restarts', (restart) => restart()],
  ['the leader is killed', async () => cluster.kill(await cluster.leaderOf(`${topic}.1`))],
])('if %s, each job runs once and loses no attempt', async (_, halfway) => {
  expect((await flow(halfway)).deliveryCounts).toEqual(new Set([1]))
})
