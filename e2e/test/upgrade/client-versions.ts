import path from 'node:path'
import { expect } from '@jest/globals'
import * as current from '@sluice/client'
import type { Build } from '../../src/harness/mixed/build.js'
import type { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

/** Has a client library publish a job, fail it once, and complete it. Without a build, it uses the current library. */
export async function runsJob(cluster: MixedCluster, topic: string, build?: Build): Promise<void> {
  const { Sluice } =
    build === undefined
      ? current
      : ((await import(path.join(build.root, 'libs/client/dist/index.js'))) as typeof current)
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
