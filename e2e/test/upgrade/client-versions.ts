import { expect } from '@jest/globals'
import { Sluice } from '@sluice/client'
import type { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

/** Publishes a job, fails it once, and completes it. */
export async function runsJob(cluster: MixedCluster, topic: string): Promise<void> {
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  const stopping = new AbortController()
  const attempts: unknown[] = []
  try {
    await sluice.publish(topic, { order: 7 })
    const options = { retryDelayMs: 0, signal: stopping.signal, onError: () => undefined }
    await sluice.work(topic, options, (message) => {
      if (attempts.push([message.json(), message.deliveryCount]) === 1) throw new Error('busy')
      stopping.abort()
    })
  } finally {
    await sluice.close()
  }
  expect(attempts).toEqual([
    [{ order: 7 }, 1],
    [{ order: 7 }, 2],
  ])
}
