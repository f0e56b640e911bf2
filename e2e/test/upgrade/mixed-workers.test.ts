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

test('a stop uses a stall on a cluster of 0.9.0', async () => {
  cluster = await MixedCluster.start(releasedBuild('0.9.0'), POSTGRES_URL, 1)
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  await sluice.queue('videos').create({ maxDeliveries: 1, maxStalls: 1, leaseMs: 3_600_000 })
  const job = sluice.job(await sluice.publish('videos', 'long'))
  const stopped = sluice.work('videos', () => new Promise(() => void stopped.close({ timeoutMs: 0 })))
  await stopped
  void sluice.work('videos', { results: true }, (message) => [
    message.deliveryCount,
    message.previousLeaseExpired,
  ])
  expect(await job.result()).toEqual([1, true])
}, 240_000)
