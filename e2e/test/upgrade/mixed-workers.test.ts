import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

let cluster: MixedCluster
let sluice: Sluice

afterEach(async () => {
  await sluice.close()
  await cluster.destroy()
})

/** Runs lone jobs, whose acks may be deferred. The worker registers before `change`. */
async function runJobs(topic: string, change?: () => Promise<void>): Promise<readonly string[]> {
  await sluice.createTopic(topic)
  const handled: string[] = []
  const stopping = new AbortController()
  const worker = sluice.work(topic, { concurrency: 8, signal: stopping.signal }, async ({ text }) => {
    handled.push(text)
    // The next long poll begins meanwhile.
    await delay(50)
  })
  for (const text of ['a', 'b', 'c']) {
    const job = sluice.job(await sluice.publish(topic, text))
    while (!handled.includes(text) || (await job.status()).state !== 'completed') await delay(100)
    if (text === 'a') await change?.()
  }
  stopping.abort()
  await worker
  return handled
}

test('a worker runs each job once with brokers or a read manager of 0.6.0', async () => {
  const [previous, current] = [releasedBuild('0.6.0'), currentBuild()]
  cluster = await MixedCluster.start(previous, POSTGRES_URL, 1)
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  const manager = cluster.readManagers[0]!
  expect(await runJobs('old-cluster')).toEqual(['a', 'b', 'c'])
  await cluster.replace(manager, current)
  expect(await runJobs('old-brokers')).toEqual(['a', 'b', 'c'])
  for (const broker of cluster.brokers) await cluster.replace(broker, current)
  expect(await runJobs('old-manager', () => cluster.replace(manager, previous))).toEqual(['a', 'b', 'c'])
}, 240_000)

/** Fails the first attempts of a job, and stops the worker during the next one. */
async function interrupt(topic: string, failures = 0): Promise<void> {
  const worker = sluice.work(topic, { onError: () => undefined }, ({ deliveryCount }) => {
    if (deliveryCount <= failures) throw new Error('Failed.')
    void worker.close({ timeoutMs: 0 })
    return new Promise(() => undefined)
  })
  await worker
}

/** Returns a job's status after a first stop, and after a stop during its third attempt. */
async function stopTwice(topic: string): Promise<readonly object[]> {
  await sluice.queue(topic).create({ maxDeliveries: 5, maxStalls: 1, retryDelayMs: 0, leaseMs: 3_600_000 })
  const job = sluice.job(await sluice.publish(topic, 'long'))
  const statuses: object[] = []
  for (const failures of [0, 2]) {
    await interrupt(topic, failures)
    while ((await job.status()).state === 'active') await delay(100)
    statuses.push(await job.status())
  }
  return statuses
}

test('a stop uses a stall, and fails no job with attempts left, with brokers or a read manager of 0.9.0', async () => {
  const [previous, current] = [releasedBuild('0.9.0'), currentBuild()]
  cluster = await MixedCluster.start(previous, POSTGRES_URL, 1)
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  const manager = cluster.readManagers[0]!
  const retried = [0, 3].map((attempts) => ({ state: 'retrying', attempts, stalls: 1 }))
  expect(await stopTwice('old-cluster')).toMatchObject(retried)

  await sluice.queue('videos').create({ maxDeliveries: 1, maxStalls: 1, leaseMs: 3_600_000 })
  const job = sluice.job(await sluice.publish('videos', 'long'))
  await interrupt('videos')
  const next = sluice.work('videos', { results: true }, (message) => [
    message.deliveryCount,
    message.previousLeaseExpired,
  ])
  expect(await job.result()).toEqual([1, true])
  await next.close()

  await cluster.replace(manager, current)
  expect(await stopTwice('old-brokers')).toMatchObject(retried)
  for (const broker of cluster.brokers) await cluster.replace(broker, current)
  await cluster.replace(manager, previous)
  expect(await stopTwice('old-manager')).toMatchObject(retried)
}, 240_000)
